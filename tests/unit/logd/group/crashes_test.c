/* A model of workers that crash on bad jobs, and restart, runs against the real group: every good
 * job must be done, and exactly the bad ones must fail. A failure prints the seed. */
#include <string.h>

#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "logd/group/keys.h"
#include "tests/unit/logd/group/queue.h"

enum { JOBS = 48, KEYS = 20, MEMBERS = 4, STEPS_MAX = 200000, LONG_MS = 3 * ISOLATE_MS };

#define HOLDS(condition, what)                                                                     \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            ck_abort_msg("seed %llu: %s", (unsigned long long) self->seed, what);                  \
        }                                                                                          \
    } while (0)

struct worker {
    struct group_member member; /* must be first */
    bool is_here;
    bool is_busy;
    uint64_t start_ms;
    uint64_t queue[JOBS];
    size_t queued;
    uint64_t begun[JOBS];
    uint64_t ends_ms[JOBS];
    size_t at_work;
    uint64_t unsent[JOBS]; /* acknowledgements; a crash loses them */
    size_t unsent_count;
};

struct world {
    uint64_t seed;
    struct prng prng;
    struct group *group;
    uint64_t now_ms;
    uint64_t joined;
    size_t members;
    size_t members_of_process;
    size_t threads; /* of each member */
    uint64_t prefetch;
    uint64_t restart_ms;
    bool tells_busy;
    bool has_identity;
    bool has_handlers;
    bool stays_busy; /* its other threads wait for a suspect, as in version 0.4.0 */
    bool is_batch;   /* it begins when it has `threads` jobs, or has waited for LONG_MS */
    bool is_lease;   /* it takes one job at a time, and its crash is the end of that lease */
    uint64_t step_ms;
    uint64_t pause_ms;   /* between two publishes */
    uint64_t held_up_ms; /* so long, a job has waited beside a free place without a crash */
    struct spec spec;
    bool is_watched[JOBS + 1]; /* these two: as its last Deliver has said */
    bool is_suspect[JOBS + 1];
    bool is_bad[JOBS + 1];
    bool is_done[JOBS + 1];
    uint64_t takes_ms[JOBS + 1];
    unsigned crashes;
    struct worker workers[MEMBERS];
};

static uint64_t below(struct world *self, uint64_t bound)
{
    return prng_below(&self->prng, bound);
}

static uint64_t end_of(const struct world *self)
{
    return 1 + (self->pause_ms == 0 ? JOBS : min_u64(JOBS, 8 + self->now_ms / self->pause_ms));
}

static void deliver_all(struct world *self)
{
    struct group_page page;
    struct group_scan scan;
    struct range run;
    while (group_scan_begin(self->group, end_of(self), &scan)) {
        while (group_scan_add(self->group, &scan, 100 + scan.at % KEYS)) {
        }
        group_scan_end(self->group, &scan);
    }
    while (group_next(self->group, end_of(self), &page)) {
        struct worker *worker = (struct worker *) page.member;
        struct group_page part = page;
        for (uint32_t i = 0; i < page.records_max; i++, part.first++) {
            if (page.is_again && !group_ready_from(self->group, &page, part.first, &run)) {
                break;
            }
            part.first = page.is_again ? run.first : part.first;
            worker->queue[worker->queued++] = part.first;
            self->is_watched[part.first] = group_page_is_watched(self->group, &page);
            self->is_suspect[part.first] = group_page_isolate_ms(self->group, &page) != 0;
            self->held_up_ms = self->is_suspect[part.first] ? self->held_up_ms : 0;
            (void) group_delivered(self->group, &part, 1, 1);
        }
    }
}

static void crash(struct world *self, size_t index)
{
    size_t first = index - index % self->members_of_process;
    self->crashes++;
    self->held_up_ms = 0;
    for (size_t i = first; i < first + self->members_of_process && i < self->members; i++) {
        struct worker *worker = &self->workers[i];
        if (self->is_lease) {
            report(self->group, &worker->member, GROUP_EXPIRE, 1, JOBS);
        }
        if (worker->is_here) {
            group_leave(self->group, &worker->member, true);
        }
        *worker = (struct worker){.start_ms = self->now_ms + self->restart_ms};
    }
}

static void acks_send(struct world *self, struct worker *worker)
{
    for (size_t i = 0; i < worker->unsent_count; i++) {
        report(self->group, &worker->member, GROUP_ACK, worker->unsent[i], worker->unsent[i]);
        group_grant(self->group, &worker->member, self->is_lease, 0);
    }
    worker->unsent_count = 0;
}

/* The two members of a process take turns if one has a suspect. */
static bool has_turn(struct world *self, const struct worker *worker)
{
    struct worker *other = &self->workers[(worker - self->workers) ^ 1];
    if (self->members_of_process == 1) {
        return true;
    }
    acks_send(self, other);
    if (self->is_suspect[worker->queue[0]]) {
        return other->at_work == 0;
    }
    bool is_free = other->queued == 0 || !self->is_suspect[other->queue[0]];
    for (size_t i = 0; i < other->at_work; i++) {
        is_free = is_free && !self->is_suspect[other->begun[i]];
    }
    return is_free;
}

static size_t count_suspects(const struct world *self, const uint64_t *jobs, size_t count)
{
    size_t suspects = 0;
    for (size_t i = 0; i < count; i++) {
        suspects += self->is_suspect[jobs[i]];
    }
    return suspects;
}

/* The program asks for a message, as the libraries do it. */
static bool take(struct world *self, struct worker *worker)
{
    if (worker->is_busy &&
        !(self->stays_busy && count_suspects(self, worker->begun, worker->at_work) != 0)) {
        acks_send(self, worker);
        worker->is_busy = false;
        group_set_busy(self->group, &worker->member, false, 0);
    }
    if (worker->queued == 0 || !has_turn(self, worker)) {
        return false;
    }
    uint64_t job = worker->queue[0];
    memmove(worker->queue, worker->queue + 1, --worker->queued * sizeof job);
    group_grant(self->group, &worker->member, !self->is_lease, 1);
    if (self->is_watched[job] ||
        (self->tells_busy && worker->queued == 0 && tries_of(self->group, job).attempt > 1)) {
        acks_send(self, worker);
        worker->is_busy = true;
        group_set_busy(self->group, &worker->member, true, job);
        group_set_in_handler(self->group, &worker->member, self->has_handlers);
    }
    worker->begun[worker->at_work] = job;
    worker->ends_ms[worker->at_work++] = self->now_ms + self->takes_ms[job];
    for (size_t i = 0; self->is_batch && i < worker->at_work; i++) {
        worker->ends_ms[i] = self->now_ms + (worker->at_work < self->threads ? LONG_MS : 100);
    }
    return true;
}

static void work(struct world *self, size_t index)
{
    struct worker *worker = &self->workers[index];
    acks_send(self, worker);
    do {
        for (size_t i = worker->at_work; i-- > 0;) {
            uint64_t job = worker->begun[i];
            if (worker->ends_ms[i] <= self->now_ms && self->is_bad[job]) {
                crash(self, index);
                return;
            }
            if (worker->ends_ms[i] <= self->now_ms) {
                HOLDS(self->is_batch || tries_of(self->group, job).failed == 0,
                      "a good job has failed");
                self->is_done[job] = true;
                worker->unsent[worker->unsent_count++] = job;
                worker->begun[i] = worker->begun[--worker->at_work];
                worker->ends_ms[i] = worker->ends_ms[worker->at_work];
            }
        }
    } while (worker->at_work < self->threads && take(self, worker));
}

/* Has a job that is no suspect never been delivered, although its order allows that? */
static bool is_job_waiting(struct world *self)
{
    for (uint64_t job = 1; job < end_of(self); job++) {
        if (!group_is_settled(self->group, job) && tries_of(self->group, job).attempt == 0 &&
            (self->spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_SHARED ||
             (job <= KEYS || group_is_settled(self->group, job - KEYS)))) {
            return self->spec.mode != RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE;
        }
    }
    return false;
}

static void check_places(struct world *self)
{
    size_t asking = 0;
    for (const struct worker *each = self->workers; each < self->workers + MEMBERS; each++) {
        size_t suspects = count_suspects(self, each->queue, each->queued) +
                          count_suspects(self, each->begun, each->at_work);
        HOLDS(!self->has_handlers || suspects <= 1, "handlers have two suspects");
        asking += each->is_here && !each->is_busy && each->member.credit_messages != 0;
    }
    if (asking != 0 && self->has_identity && is_job_waiting(self)) {
        self->held_up_ms += self->step_ms;
        HOLDS(asking == 1, "suspects hold up two members");
        HOLDS(self->held_up_ms <= 2 * ISOLATE_MS + LONG_MS, "suspects hold up a job");
    }
}

static void step(struct world *self)
{
    self->now_ms += self->step_ms;
    group_tick(self->group, self->now_ms, self->now_ms);
    for (size_t i = 0; i < self->members; i++) {
        struct worker *worker = &self->workers[i];
        if (!worker->is_here && worker->start_ms <= self->now_ms) {
            worker->is_here = true;
            group_join(self->group, &worker->member, ++self->joined);
            worker->member.tells_busy = self->tells_busy;
            group_identify(self->group, &worker->member, self->has_identity ? self->joined : 0);
            group_grant(self->group, &worker->member, self->prefetch, 1 << 20);
        }
    }
    (void) group_choose_active(self->group);
    commit(self->group);
    deliver_all(self);
    check_places(self);
    for (size_t i = 0; i < self->members; i++) {
        if (self->workers[i].is_here) {
            work(self, i);
        }
    }
    commit(self->group);
}

static void choose_workers(struct world *self)
{
    bool is_strict = self->spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE;
    self->tells_busy = below(self, 5) != 0;
    self->is_lease = !self->tells_busy && !is_strict && below(self, 2) == 0;
    self->has_identity = self->tells_busy && below(self, 4) != 0;
    self->has_handlers = self->has_identity && below(self, 2) == 0;
    self->is_batch = self->tells_busy && !self->has_handlers && !is_strict && below(self, 4) == 0;
    self->stays_busy =
        self->has_identity && !self->has_handlers && !self->is_batch && below(self, 2) == 0;
    self->members = 1 + below(self, MEMBERS);
    self->members_of_process = self->has_identity && !self->is_batch && below(self, 3) == 0 ? 2 : 1;
    self->threads = is_strict || (!self->is_batch && below(self, 3) == 0) ? 1 : 4;
    self->prefetch = self->is_lease || below(self, 3) == 0 ? 1 : JOBS;
}

/* Returns how many are bad. Long jobs look like a batch unless the program tells them apart. */
static unsigned choose_jobs(struct world *self)
{
    static const uint64_t times_ms[] = {0, 0, 100, 3000, LONG_MS, LONG_MS, LONG_MS};
    bool may_be_long = self->has_handlers || self->stays_busy || self->is_lease ||
                       (self->tells_busy && self->threads == 1);
    uint64_t longest_ms = times_ms[below(self, may_be_long ? 7 : 4)];
    self->step_ms = longest_ms == LONG_MS || self->is_batch ? 1000 : STEP_MS;
    self->restart_ms = below(self, 2) * 30 * self->step_ms;
    self->pause_ms = below(self, 2) * 10 * self->step_ms;
    /* Without dead letters, a bad job blocks all that must come after it. */
    bool is_shared = self->spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_SHARED;
    self->spec.max_failed =
        (uint32_t) (is_shared && !self->is_batch ? below(self, 4) : 1 + below(self, 3));
    unsigned bad = 0;
    for (uint64_t job = 1; job <= JOBS; job++) {
        self->is_bad[job] = below(self, 16) == 0;
        self->takes_ms[job] = below(self, longest_ms + 1);
        bad += self->is_bad[job];
    }
    return bad;
}

static bool is_over(const struct world *self)
{
    for (uint64_t job = JOBS; job >= 1; job--) {
        if (!group_is_settled(self->group, job) &&
            (self->spec.max_failed != 0 || !self->is_bad[job])) {
            return false;
        }
    }
    return true;
}

static void world_run(struct world *self, uint64_t seed)
{
    *self = (struct world){.seed = seed, .now_ms = 1000};
    prng_init(&self->prng, seed);
    self->spec.mode = (Railgun__GroupSpec__Mode[]){
        RAILGUN__GROUP_SPEC__MODE__MODE_SHARED, RAILGUN__GROUP_SPEC__MODE__MODE_KEYED,
        RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE}[below(self, 3)];
    choose_workers(self);
    unsigned bad = choose_jobs(self);
    uint32_t max_failed = self->spec.max_failed;
    self->group = group_make(self->spec);
    for (unsigned i = 0; !is_over(self); i++) {
        HOLDS(i < STEPS_MAX, "it never ends");
        step(self);
        HOLDS(suspects_invariant(self->group), "the turn has no end, or two members");
        HOLDS(max_failed == 0 || self->crashes <= bad * (max_failed + 10),
              "the search takes too many crashes");
    }
    for (uint64_t job = 1; job <= JOBS; job++) {
        bool has_died = is_dead(self->group, job);
        HOLDS(self->is_bad[job] || self->is_batch || !has_died, "a good job is a dead letter");
        HOLDS(has_died || (self->is_bad[job] ? max_failed == 0 : self->is_done[job]),
              "a job is lost");
    }
    group_end(&self->group);
}

TEST_WITHIN(every_good_job_is_done_and_only_bad_ones_are_dead_letters, 120)
{
    static struct world world;
    for (uint64_t seed = test_seed(); seed < test_seed() + 300; seed++) {
        world_run(&world, seed);
    }
}
