/* A model of a stream's replicas and their machines, around the real log_clock and timeline. After
 * each event, the age of each entry by the leader's clocks is compared with its true age.
 *
 * In all runs, steady clocks drift, a minority of the wall clocks jumps, streams are quiet for
 * days, replicas move, and machines are switched off. Nothing may be early. In orderly runs,
 * nothing may be late either. In hostile runs, news is also lost or delayed, followers lag, deposed
 * leaders go on talking, and crashes lose what was saved. */
#include "logd/records/log_clock.h"

#include <string.h>

#include "common/base/rand.h"
#include "logd/records/timeline.h"
#include "tests/lib/test.h"

#define MS  UINT64_C(1000)
#define DAY (86400000 * MS)

enum { NODES_MAX = 5, STEPS = 120, RUNS = 600, DRIFT_PPM = 200, LETTERS = 8 };

struct machine {
    struct own_time now;
    uint64_t wall_us;
};

struct disk {
    struct log_clock clock;
    unsigned applied;
};

struct node {
    bool is_on;
    bool leads; /* or believes so */
    int64_t drift_ppm;
    struct machine machine;
    struct machine clock_file;
    struct disk state;
    struct disk saved;
};

struct entry {
    uint64_t term;
    uint64_t ts_us;
    uint64_t steady_us; /* as a follower converts ts_us */
    uint64_t off_us;
    uint64_t wait_us; /* the start of a delay */
    uint64_t true_us;
    uint64_t excused_us;
};

struct letter {
    struct log_time time;
    uint32_t from; /* 0: none */
    bool leads;
};

struct world {
    struct prng dice;
    unsigned run;
    unsigned size;
    bool is_table;
    bool is_hostile;
    struct node nodes[NODES_MAX];
    struct node *leader;
    uint64_t term;
    uint64_t true_us;
    uint64_t excused_us; /* the time that the rule leaves out of ages */
    struct timeline timeline;
    struct entry log[STEPS + 1];
    unsigned count;
    struct letter delayed[LETTERS];
};

#define NODE_EACH(world, each)                                                                     \
    for (struct node *each = (world)->nodes; each < (world)->nodes + (world)->size; each++)

static uint64_t below(struct world *self, uint64_t bound)
{
    return prng_below(&self->dice, bound);
}

static bool goes_wrong(struct world *self)
{
    return self->is_hostile && below(self, 2) == 0;
}

static uint64_t some_us(struct world *self)
{
    static const uint64_t scales[] = {200 * MS, 60000 * MS, DAY / 24, 10 * DAY};
    return below(self, scales[below(self, 4)]);
}

static void pass(struct world *self, uint64_t us)
{
    self->true_us += us;
    NODE_EACH(self, node)
    {
        int64_t drift_us = (int64_t) us * node->drift_ppm / 1000000;
        node->machine.now.steady_us += us + (uint64_t) drift_us;
        node->machine.wall_us += us + (node->is_on ? (uint64_t) drift_us : 0);
    }
}

/* --- replicas --- */

static struct log_time time_of(const struct node *node)
{
    return log_clock_read(&node->state.clock, node->machine.now);
}

static void save_if(struct world *self, struct node *node, bool has_changed)
{
    if (has_changed && !goes_wrong(self)) {
        node->saved = node->state;
        memset(node->saved.clock.guessers, 0, sizeof(node->saved.clock.guessers));
    }
}

/* With a snapshot, or in recovery, only the last entry is seen. */
static void catch_up(struct world *self, struct node *node)
{
    struct disk *state = &node->state;
    node->leads = false;
    if (state->applied < self->count && below(self, 2) == 0) {
        state->applied = self->count - 1;
    }
    while (state->applied < self->count) {
        const struct entry *entry = &self->log[state->applied++];
        (void) log_clock_apply(&state->clock, node->machine.now, entry->term, entry->steady_us,
                               entry->off_us);
        save_if(self, node, true);
    }
}

static void deliver(struct world *self, const struct letter *letter, struct node *to)
{
    if (letter->from != 0 && to != &self->nodes[letter->from - 1] && to->is_on && !to->leads) {
        save_if(self, to,
                log_clock_hear(&to->state.clock, to->machine.now, &letter->time, letter->from,
                               letter->leads));
    }
}

static void tell(struct world *self, const struct node *from, struct node *to)
{
    struct letter letter = {time_of(from), (uint32_t) (from - self->nodes) + 1, from->leads};
    if (!from->is_on || !from->state.clock.is_known) {
        return;
    }
    if (goes_wrong(self)) {
        self->delayed[below(self, LETTERS)] = letter;
    } else {
        deliver(self, &letter, to);
    }
}

/* What the leader sends before the group sleeps. */
static void settle(struct world *self)
{
    NODE_EACH(self, node)
    {
        if (node != self->leader && node->is_on && !goes_wrong(self)) {
            catch_up(self, node);
        }
        tell(self, self->leader, node);
    }
}

static void elect(struct world *self)
{
    if (self->leader != NULL && !goes_wrong(self)) {
        self->leader->leads = false;
    }
    do {
        self->leader = &self->nodes[below(self, self->size)];
    } while (!self->leader->is_on);
    struct node *node = self->leader;
    node->leads = false;
    NODE_EACH(self, voter)
    {
        tell(self, voter, node);
    }
    catch_up(self, node);
    save_if(self, node,
            log_clock_lead(&node->state.clock, node->machine.now, self->size, self->is_table));
    node->leads = true;
    self->term++;
    settle(self);
}

/* The date is the leader's own, even if it is wrong. */
static void append(struct world *self)
{
    struct node *node = self->leader;
    struct log_time time = time_of(node);
    struct timeline_mark mark;
    uint64_t ts_us = self->count != 0 ? self->log[self->count - 1].ts_us : 0;
    if (timeline_stamp(&self->timeline, ts_us, node->machine.wall_us, time.steady_us, &ts_us,
                       &mark)) {
        timeline_add(&self->timeline, &mark);
    }
    self->log[self->count++] = (struct entry){.term = self->term,
                                              .ts_us = ts_us,
                                              .steady_us = timeline_steady(&self->timeline, ts_us),
                                              .off_us = node->state.clock.off_us,
                                              .wait_us = time.wait_us,
                                              .true_us = self->true_us,
                                              .excused_us = self->excused_us};
    node->state.applied = self->count;
    save_if(self, node, log_clock_apply_own(&node->state.clock, self->term));
    settle(self);
}

/* --- machines --- */

static void set_wrong_clock(struct world *self)
{
    if (self->size > 1 || self->is_hostile) {
        struct node *node = &self->nodes[self->size > 1 ? below(self, self->size / 2) : 0];
        node->machine.wall_us = self->true_us + some_us(self);
        node->machine.wall_us -= some_us(self);
    }
}

static void switch_off(struct world *self, struct node *node)
{
    if (node->is_on && !goes_wrong(self)) {
        node->clock_file = node->machine;
    }
    node->is_on = node->leads = false;
}

/* As steady_open does. */
static void switch_on(struct node *node)
{
    struct machine *machine = &node->machine;
    machine->now = node->clock_file.now;
    if (machine->wall_us > node->clock_file.wall_us) {
        machine->now.off_us += machine->wall_us - node->clock_file.wall_us;
    }
    node->clock_file = *machine;
    node->state = node->saved;
    node->is_on = true;
}

static void switch_one(struct world *self, struct node *node)
{
    unsigned running = 0;
    NODE_EACH(self, each)
    {
        running += each->is_on;
    }
    if (!node->is_on) {
        switch_on(node);
        (below(self, 2) == 0 ? elect : settle)(self);
    } else if (running - 1 > self->size / 2) {
        switch_off(self, node);
        (node == self->leader ? elect : settle)(self);
    }
}

static void switch_all(struct world *self)
{
    uint64_t off_us = some_us(self);
    NODE_EACH(self, node)
    {
        if (!node->is_on && !self->is_hostile) { /* or it might not know the last term */
            switch_one(self, node);
        }
    }
    NODE_EACH(self, node)
    {
        switch_off(self, node);
    }
    pass(self, off_us);
    self->excused_us += self->is_table && self->size > 1 ? 0 : off_us;
    set_wrong_clock(self);
    NODE_EACH(self, node)
    {
        switch_on(node);
    }
    elect(self);
}

/* A move, a lost database, or a replica that has seen only the foreign times of a copy. */
static void begin_anew(struct world *self, struct node *node)
{
    if (node != self->leader && node->is_on) {
        node->leads = false;
        node->state = node->saved = (struct disk){0};
        log_clock_assume(&node->state.clock, node->machine.now, node->machine.wall_us, 0);
        (below(self, 2) == 0 ? elect : settle)(self);
    }
}

/* --- runs --- */

static void check_age(const struct world *self, uint64_t age_us, uint64_t true_us,
                      uint64_t excused_us)
{
    int64_t early_us = (int64_t) (age_us - true_us);
    if (early_us > (int64_t) (true_us * DRIFT_PPM / 1000000 + 2 * MS)) {
        ck_abort_msg("run %u: %ld us early after %lu us", self->run, early_us, true_us);
    }
    if (!self->is_hostile && -early_us > (int64_t) (excused_us + true_us / 1000 + 1000 * MS)) {
        ck_abort_msg("run %u: %ld us late after %lu us", self->run, -early_us, true_us);
    }
}

static void check(const struct world *self)
{
    struct log_time time = time_of(self->leader);
    for (const struct entry *entry = self->log; entry < self->log + self->count; entry++) {
        uint64_t true_us = self->true_us - entry->true_us;
        check_age(self, time.steady_us - timeline_steady(&self->timeline, entry->ts_us), true_us,
                  self->excused_us - entry->excused_us);
        if (self->size > 1 || !self->is_hostile) { /* delays believe a single machine */
            check_age(self, time.wait_us - entry->wait_us, true_us, 0);
        }
    }
}

static void step(struct world *self)
{
    struct node *node = &self->nodes[below(self, self->size)];
    uint64_t chance = below(self, 100);
    if (chance < 20) {
        append(self);
    } else if (chance < 45) {
        pass(self, some_us(self));
    } else if (chance < 60) {
        elect(self);
    } else if (chance < 75) {
        switch_one(self, node);
    } else if (chance < 80) {
        switch_all(self);
    } else if (chance < 85) {
        begin_anew(self, node);
    } else if (chance < 92) {
        set_wrong_clock(self);
    } else {
        deliver(self, &self->delayed[below(self, LETTERS)], node);
    }
}

static void run_all(bool is_hostile)
{
    uint64_t seed = test_seed();
    for (unsigned run = 0; run < RUNS; run++) {
        struct world world = {.run = run,
                              .size = 1 + run % 3 * 2,
                              .is_table = run % 2 == 0,
                              .is_hostile = is_hostile,
                              .true_us = 20000 * DAY};
        prng_init(&world.dice, seed * RUNS + run);
        NODE_EACH(&world, node)
        {
            node->drift_ppm = ((int64_t) below(&world, 3) - 1) * DRIFT_PPM;
            node->machine = (struct machine){{world.true_us - some_us(&world), 0}, world.true_us};
            node->clock_file = node->machine;
            node->is_on = true;
        }
        elect(&world);
        append(&world);
        for (unsigned i = 0; i < STEPS; i++) {
            step(&world);
            check(&world);
        }
        timeline_release(&world.timeline);
    }
}

TEST(log_clock_is_never_early_whatever_is_lost)
{
    run_all(true);
}

TEST(log_clock_is_in_time_while_most_clocks_are_right)
{
    run_all(false);
}
