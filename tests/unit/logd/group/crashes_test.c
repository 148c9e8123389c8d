/* A model of workers that crash on bad jobs, and restart, runs against real groups. A process may
 * serve several groups. Every bad job must become a dead letter after a bounded number of crashes,
 * and no suspect may hold up another job for longer than isolate_ms, or beside an idle worker. A
 * failure prints the seed. */
#include <string.h>

#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "logd/group/exclusive.h"
#include "logd/group/keys.h"
#include "tests/unit/logd/group/queue.h"

enum { JOBS = 48, KEYS = 20, MEMBERS = 4, GROUPS = 3, STEPS_MAX = 400000 };
enum { LONG_MS = 3 * ISOLATE_MS, CRASHES_TO_FIND = 20 };
enum {
    MOMENT_MS = 500 + 250
}; /* the wait before a dead letter, and the random start of a suspect */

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

/* One group with its workers. The members of all groups with the same index share a process. */
struct world {
    struct world *all;
    size_t groups;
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
    bool is_batch;       /* it begins when it has `threads` jobs, or has waited for LONG_MS */
    bool is_lease;       /* it takes one job at a time, and its crash is the end of that lease */
    uint64_t longest_ms; /* of a job */
    bool varies;         /* a bad job crashes after another time in each attempt */
    uint64_t pause_ms;   /* between two publishes */
    uint64_t held_up_ms; /* so long, a job has waited beside a free place without a crash */
    uint64_t idle_ms;    /* so long, a job has been ready beside a worker without any job */
    struct spec spec;
    bool is_watched[JOBS + 1]; /* as its last Deliver has said */
    bool is_bad[JOBS + 1];
    bool is_done[JOBS + 1];
    uint64_t takes_ms[JOBS + 1];
    unsigned crashes_of[JOBS + 1]; /* that the job has caused */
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
            self->is_watched[part.first] = group_page_is_watched(&page);
            self->idle_ms = 0;
            self->held_up_ms =
                group_page_isolate_ms(self->group, &page) != 0 ? self->held_up_ms : 0;
            (void) group_delivered(self->group, &part, 1, 1);
        }
    }
}

static void lose_process(struct world *self, size_t index)
{
    size_t first = index - index % self->members_of_process;
    self->held_up_ms = self->idle_ms = 0;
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

static void crash(struct world *self, size_t index, uint64_t job)
{
    uint32_t max_failed = self->spec.max_failed;
    HOLDS(max_failed == 0 || ++self->crashes_of[job] <= max_failed + CRASHES_TO_FIND,
          "the search takes too many crashes");
    for (size_t i = 0; i < self->groups; i++) {
        lose_process(&self->all[i], index);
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

/* The program asks for a message, as the libraries do it. */
static bool take(struct world *self, struct worker *worker)
{
    if (worker->is_busy) {
        acks_send(self, worker);
        worker->is_busy = false;
        group_set_busy(self->group, &worker->member, false, 0);
    }
    if (worker->queued == 0) {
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
    uint64_t takes_ms = self->takes_ms[job];
    worker->ends_ms[worker->at_work++] =
        self->now_ms + (self->varies && self->is_bad[job] ? below(self, takes_ms + 1) : takes_ms);
    for (size_t i = 0; self->is_batch && i < worker->at_work; i++) {
        worker->ends_ms[i] = self->now_ms + (worker->at_work < self->threads ? LONG_MS : 100);
    }
    return true;
}

/* Can each suspect be tried alone? Otherwise the blame rests on timing, and may be wrong. */
static bool is_provable(const struct world *self)
{
    return self->groups == 1 && self->members_of_process == 1 && !self->is_batch &&
           (self->threads == 1 || self->is_lease || self->longest_ms < 250);
}

static void work(struct world *self, size_t index)
{
    struct worker *worker = &self->workers[index];
    acks_send(self, worker);
    do {
        for (size_t i = worker->at_work; i-- > 0;) {
            uint64_t job = worker->begun[i];
            if (worker->ends_ms[i] <= self->now_ms && self->is_bad[job]) {
                crash(self, index, job);
                return;
            }
            if (worker->ends_ms[i] <= self->now_ms) {
                HOLDS(!is_provable(self) || tries_of(self->group, job).failed == 0,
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
        asking += each->is_here && !each->is_busy && each->member.credit_messages != 0;
    }
    if (asking != 0 && self->has_identity && is_job_waiting(self)) {
        HOLDS(asking == 1, "suspects hold up a job beside an idle worker");
        HOLDS(self->held_up_ms <= ISOLATE_MS, "suspects hold up a job for too long");
        self->held_up_ms += STEP_MS;
    }
}

/* In a group that keeps an order, other jobs wait behind a suspect. So no suspect may wait there
 * while a worker has nothing to do, except for a moment after a crash. */
static void check_order(struct world *self)
{
    bool is_idle = false;
    for (const struct worker *each = self->workers; each < self->workers + MEMBERS; each++) {
        is_idle |= each->is_here && !each->is_busy && each->at_work + each->queued == 0 &&
                   each->member.credit_messages != 0 &&
                   (self->spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_KEYED ||
                    group_member_is_active(self->group, &each->member));
    }
    struct group_numbers numbers = group_numbers(self->group);
    self->idle_ms = is_idle && numbers.ready != 0 ? self->idle_ms + STEP_MS : 0;
    HOLDS(self->idle_ms <= MOMENT_MS + 2 * STEP_MS,
          "a suspect and its key wait beside an idle worker");
}

static void step(struct world *self)
{
    for (size_t i = 0; i < self->members; i++) {
        struct worker *worker = &self->workers[i];
        if (!worker->is_here && worker->start_ms < self->now_ms) {
            worker->is_here = true;
            group_join(self->group, &worker->member, ++self->joined);
            worker->member.tells_busy = self->tells_busy;
            worker->member.suspicion.is_among_others = self->groups * self->members_of_process > 1;
            group_identify(self->group, &worker->member,
                           self->has_identity ? 1 + below(self, UINT64_MAX) : 0);
            group_grant(self->group, &worker->member, self->prefetch, 1 << 20);
        }
    }
    (void) group_choose_active(self->group);
    commit(self->group);
    deliver_all(self);
    check_places(self);
    check_order(self);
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
    self->tells_busy = self->groups > 1 || below(self, 5) != 0;
    self->is_lease = !self->tells_busy && !is_strict && below(self, 2) == 0;
    self->has_identity = self->groups > 1 || (self->tells_busy && below(self, 4) != 0);
    self->has_handlers = self->has_identity && below(self, 2) == 0;
    self->is_batch = self->tells_busy && !self->has_handlers && !is_strict && below(self, 4) == 0;
    self->members = 1 + below(self, MEMBERS);
    self->members_of_process = self->has_identity && below(self, 4) == 0 ? 2 : 1;
    self->restart_ms = below(self, 3) * below(self, ISOLATE_MS);
    if (self != self->all) {
        self->members = self->all->members;
        self->members_of_process = self->all->members_of_process;
        self->restart_ms = self->all->restart_ms;
    }
    self->threads = is_strict || (!self->is_batch && below(self, 3) == 0) ? 1 : 4;
    self->prefetch = self->is_lease || below(self, 3) == 0 ? 1 : JOBS;
}

static void choose_jobs(struct world *self)
{
    static const uint64_t times_ms[] = {0, 0, 100, 3000, 3000, LONG_MS};
    self->longest_ms = times_ms[below(self, 6)];
    self->varies = below(self, 4) == 0;
    self->pause_ms = below(self, 2) * (self->longest_ms / 6 + 500);
    /* Without dead letters, a bad job blocks all that must come after it. */
    bool is_shared = self->spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_SHARED;
    self->spec.max_failed =
        (uint32_t) (is_shared && !self->is_batch && self->groups == 1 ? below(self, 6)
                                                                      : 1 + below(self, 5));
    for (uint64_t job = 1; job <= JOBS; job++) {
        self->is_bad[job] = below(self, 16 * self->groups) == 0;
        self->takes_ms[job] = below(self, self->longest_ms + 1);
    }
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

static void world_begin(struct world *self)
{
    prng_init(&self->prng, self->seed * GROUPS + (uint64_t) (self - self->all));
    self->spec.mode = (Railgun__GroupSpec__Mode[]){
        RAILGUN__GROUP_SPEC__MODE__MODE_SHARED, RAILGUN__GROUP_SPEC__MODE__MODE_KEYED,
        RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE}[below(self, 3)];
    choose_workers(self);
    choose_jobs(self);
    self->group = group_make(self->spec);
}

struct toll {
    unsigned bad;
    unsigned good_dead; /* outside batches; the tests allow one for 20 bad jobs */
};

static void world_end(struct world *self, struct toll *toll)
{
    for (uint64_t job = 1; job <= JOBS; job++) {
        bool has_died = is_dead(self->group, job);
        HOLDS(self->is_bad[job] || !is_provable(self) || !has_died, "a good job is a dead letter");
        HOLDS(has_died || (self->is_bad[job] ? self->spec.max_failed == 0 : self->is_done[job]),
              "a job is lost");
        toll->bad += self->is_bad[job];
        toll->good_dead += !self->is_bad[job] && has_died && !self->is_batch;
    }
    group_end(&self->group);
}

static void tick_all(struct world *all)
{
    for (struct world *self = all; self < all + all->groups; self++) {
        self->now_ms += STEP_MS;
        group_tick(self->group, self->now_ms, self->now_ms);
    }
}

static void run(uint64_t seed, size_t groups, struct toll *toll)
{
    static struct world all[GROUPS];
    struct world *self;
    for (self = all; self < all + groups; self++) {
        *self = (struct world){.all = all, .groups = groups, .seed = seed, .now_ms = 1000};
        world_begin(self);
    }
    for (size_t steps = 0, open = groups; open != 0; steps++) {
        tick_all(all);
        for (open = 0, self = all; self < all + groups; self++) {
            HOLDS(steps < STEPS_MAX, "it never ends");
            step(self);
            HOLDS(suspects_invariant(self->group), "a trial has no end, or two members are alone");
            open += !is_over(self);
        }
    }
    for (self = all; self < all + groups; self++) {
        world_end(self, toll);
    }
}

TEST_WITHIN(every_good_job_is_done_and_only_bad_ones_are_dead_letters, 120)
{
    struct toll toll = {0};
    for (uint64_t seed = test_seed(); seed < test_seed() + 200; seed++) {
        run(seed, 1, &toll);
    }
    ck_assert_uint_le(toll.good_dead, toll.bad / 20);
}

/* Return whether a report of five minutes survives in a lone process that also serves mails. */
static bool report_survives(uint64_t seed, bool varies, unsigned outage)
{
    static struct world all[2];
    struct world *self;
    for (self = all; self < all + 2; self++) {
        *self = (struct world){.all = all,
                               .groups = 2,
                               .seed = seed,
                               .now_ms = 1000,
                               .members = 1,
                               .members_of_process = 1,
                               .threads = 4,
                               .prefetch = JOBS,
                               .restart_ms = 2000,
                               .tells_busy = true,
                               .has_identity = true,
                               .has_handlers = true,
                               .varies = varies,
                               .spec.max_failed = 5};
        prng_init(&self->prng, 2 * seed + (uint64_t) (self - all));
        self->group = group_make(self->spec);
    }
    all[0].takes_ms[1] = 300000;
    all[1].takes_ms[1] = varies ? 5000 : 0;
    all[1].is_bad[1] = outage == 0;
    for (uint64_t lived_ms = 0; !is_over(&all[0]) || !is_over(&all[1]);) {
        tick_all(all);
        step(&all[0]);
        step(&all[1]);
        lived_ms = all->workers->is_here ? lived_ms + STEP_MS : 0;
        if (outage != 0 && lived_ms > 1000) {
            outage--;
            lose_process(&all[0], 0);
            lose_process(&all[1], 0);
        }
    }
    bool survives = !is_dead(all[0].group, 1);
    group_end(&all[0].group);
    group_end(&all[1].group);
    return survives;
}

TEST_WITHIN(a_long_job_survives_the_poison_of_another_group_and_an_outage, 120)
{
    unsigned survived[3] = {0};
    for (uint64_t seed = test_seed(); seed < test_seed() + 50; seed++) {
        survived[0] += report_survives(seed, false, 0);
        survived[1] += report_survives(seed, true, 0);
        survived[2] += report_survives(seed, false, 20);
    }
    ck_assert_uint_ge(survived[0], 49);
    ck_assert_uint_ge(survived[1], 47);
    ck_assert_uint_ge(survived[2], 38);
}

TEST_WITHIN(processes_that_serve_several_groups_find_the_bad_jobs_of_each, 120)
{
    struct toll toll = {0};
    for (uint64_t seed = test_seed(); seed < test_seed() + 100; seed++) {
        run(seed, 2 + seed % (GROUPS - 1), &toll);
    }
    ck_assert_uint_le(toll.good_dead, toll.bad / 20);
}
