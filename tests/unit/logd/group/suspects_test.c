/* Who has failed. A model of workers that crash on bad jobs, and restart, runs against the real
 * group: every good job must be done, and exactly the bad ones must be dead letters. A failure
 * prints the seed. */
#include "logd/group/group.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/rand.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/group/counts.h"
#include "logd/group/keys.h"
#include "tests/lib/test.h"

enum { JOBS = 48, MEMBERS = 4, STEP_MS = 50, STEPS_MAX = 200000, ISOLATE_MS = 20000 };

#define HOLDS(condition, what)                                                                     \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            ck_abort_msg("seed %llu: %s", (unsigned long long) self->seed, what);                  \
        }                                                                                          \
    } while (0)

struct spec {
    Railgun__GroupSpec__Mode mode;
    uint32_t max_failed;
    uint32_t max_delayed;
    uint64_t ack_wait_ms;
    Railgun__GroupSpec__OnCrash on_crash;
};

static struct group *group_make(struct spec wanted)
{
    struct buf spec CLOSED_BY(buf_release) = {0};
    struct group_state state;
    pb_append_varint(&spec, GROUP_SPEC__MODE, wanted.mode);
    pb_append_varint(&spec, GROUP_SPEC__ON_CRASH, wanted.on_crash);
    pb_append_varint(&spec, GROUP_SPEC__ACK_WAIT_MS, wanted.ack_wait_ms);
    pb_append_varint(&spec, GROUP_SPEC__MAX_DELAYED, wanted.max_delayed);
    if (wanted.max_failed != 0) {
        size_t dlq = pb_begin(&spec, GROUP_SPEC__DLQ);
        pb_append_bytes(&spec, DLQ_SPEC__STREAM, span_of("dead"));
        pb_append_varint(&spec, DLQ_SPEC__MAX_FAILED, wanted.max_failed);
        pb_end(&spec, dlq);
    }
    group_state_init(&state, 1);
    ck_assert_int_eq(group_state_configure(&state, span_of("g"), buf_span(&spec)), 0);
    struct group *group = group_new(&state);
    group_tick(group, 1000, 1000);
    return group;
}

static void commit(struct group *group)
{
    struct group_changes changes;
    while (group_has_changes(group)) {
        struct buf bytes CLOSED_BY(buf_release) = {0};
        group_changes_encode(group, &bytes, 1 << 20, &changes);
        group_changes_proposed(group, &changes);
        group_state_apply_acks(group_replicated(group), buf_span(&bytes));
        group_changes_applied(group);
    }
    group_rest(group);
}

static void group_end(struct group **group)
{
    struct group_member *member;
    while ((member = group_member_next(*group, NULL)) != NULL) {
        group_leave(*group, member, false);
    }
    group_destroy(group);
}

static void report(struct group *group, struct group_member *member, enum group_verb verb,
                   uint64_t first, uint64_t last)
{
    struct ack_results results CLOSED_BY(ack_results_release) = {0};
    group_handle_range(group, member, verb, first, last, &results);
}

static struct group_tries tries_of(const struct group *group, uint64_t offset)
{
    struct group_again again = {0};
    uint64_t last;
    (void) group_tries_of(group, offset, offset, &again, 1, &last);
    return again.tries;
}

static bool is_dead(struct group *group, uint64_t offset)
{
    return dead_list_find(&group_replicated(group)->dead.dying, offset) != NULL;
}

/* --- the model --- */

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

static void deliver_all(struct world *self)
{
    struct group_page page;
    struct group_scan scan;
    struct range run;
    if (group_scan_begin(self->group, JOBS + 1, &scan)) {
        while (group_scan_add(self->group, &scan, 100 + scan.at % 20)) {
        }
        group_scan_end(self->group, &scan);
    }
    while (group_next(self->group, JOBS + 1, &page)) {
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
            (void) group_delivered(self->group, &part, 1, 1);
        }
    }
}

static void crash(struct world *self, size_t index)
{
    size_t first = index - index % self->members_of_process;
    self->crashes++;
    for (size_t i = first; i < first + self->members_of_process && i < self->members; i++) {
        struct worker *worker = &self->workers[i];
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

/* The program asks for a message, as the libraries do it. */
static bool take(struct world *self, struct worker *worker)
{
    if (worker->is_busy) {
        acks_send(self, worker);
        worker->is_busy = false;
        group_set_busy(self->group, &worker->member, false, 0);
    }
    if (worker->queued == 0 || !has_turn(self, worker)) {
        return false;
    }
    uint64_t job = worker->queue[0];
    memmove(worker->queue, worker->queue + 1, --worker->queued * sizeof job);
    group_grant(self->group, &worker->member, 1, 1);
    if (self->is_watched[job] ||
        (self->tells_busy && worker->queued == 0 && tries_of(self->group, job).attempt > 1)) {
        acks_send(self, worker);
        worker->is_busy = true;
        group_set_busy(self->group, &worker->member, true, job);
    }
    worker->begun[worker->at_work] = job;
    worker->ends_ms[worker->at_work++] = self->now_ms + self->takes_ms[job];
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
                self->is_done[job] = true;
                worker->unsent[worker->unsent_count++] = job;
                worker->begun[i] = worker->begun[--worker->at_work];
                worker->ends_ms[i] = worker->ends_ms[worker->at_work];
            }
        }
    } while (worker->at_work < self->threads && take(self, worker));
}

static void step(struct world *self)
{
    self->now_ms += STEP_MS;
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
    for (size_t i = 0; i < self->members; i++) {
        if (self->workers[i].is_here) {
            work(self, i);
        }
    }
    commit(self->group);
}

static void world_run(struct world *self, uint64_t seed)
{
    static const uint64_t times_ms[] = {0, 0, 100, 3000};
    *self = (struct world){.seed = seed, .now_ms = 1000};
    prng_init(&self->prng, seed);
    struct spec spec = {.mode = (Railgun__GroupSpec__Mode[]){
                            RAILGUN__GROUP_SPEC__MODE__MODE_SHARED,
                            RAILGUN__GROUP_SPEC__MODE__MODE_KEYED,
                            RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE}[below(self, 3)]};
    bool is_strict = spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE;
    self->tells_busy = below(self, 4) != 0;
    self->members = 1 + below(self, MEMBERS);
    self->has_identity = self->tells_busy && below(self, 4) != 0;
    self->members_of_process = self->has_identity && below(self, 3) == 0 ? 2 : 1;
    self->threads = is_strict || below(self, 2) == 0 ? 1 : 4;
    self->prefetch = below(self, 3) == 0 ? 1 : JOBS;
    self->restart_ms = below(self, 2) * 1500;
    spec.max_failed = (uint32_t) (1 + below(self, 3));
    uint64_t longest_ms = times_ms[below(self, 4)];
    unsigned bad = 0;
    for (uint64_t job = 1; job <= JOBS; job++) {
        self->is_bad[job] = below(self, 16) == 0;
        self->takes_ms[job] = below(self, longest_ms + 1);
        bad += self->is_bad[job];
    }
    self->group = group_make(spec);
    for (unsigned i = 0; group_floor(self->group) < JOBS; i++) {
        HOLDS(i < STEPS_MAX, "it never ends");
        step(self);
        HOLDS(self->crashes <= bad * (spec.max_failed + 10), "the search takes too many crashes");
    }
    for (uint64_t job = 1; job <= JOBS; job++) {
        HOLDS(self->is_bad[job] || !is_dead(self->group, job), "a good job is a dead letter");
        HOLDS(self->is_bad[job] ? is_dead(self->group, job) : self->is_done[job], "a job is lost");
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

/* --- single rules --- */

/* Returns how many messages the member has got. */
static uint64_t deliver(struct group *group, uint64_t end)
{
    struct group_page page;
    uint64_t count = 0;
    while (group_next(group, end, &page)) {
        (void) group_delivered(group, &page, page.records_max, page.records_max);
        count += page.records_max;
    }
    return count;
}

static void join(struct group *group, struct group_member *member, bool tells_busy)
{
    static uint64_t number;
    group_join(group, member, ++number);
    member->tells_busy = tells_busy;
    group_grant(group, member, 1000, 1000);
}

static void crash_with(struct group *group, uint64_t end, uint64_t expected)
{
    struct group_member member;
    join(group, &member, true);
    ck_assert_uint_eq(deliver(group, end), expected);
    group_leave(group, &member, true);
    commit(group);
}

TEST(a_program_that_collects_a_batch_gets_the_other_suspects_after_a_fixed_time)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 1});
    static struct group_member member;
    crash_with(group, 11, 10);
    crash_with(group, 11, 10); /* one loss has changed nothing */
    for (unsigned i = 0; i < 12; i++) {
        crash_with(group, 11, 1);
    }
    join(group, &member, true);
    ck_assert_uint_eq(deliver(group, 21), 1);
    ck_assert(!group_is_standing_still(group, 21));
    ck_assert_uint_eq(group_next_ms(group), 1000 + ISOLATE_MS);
    group_tick(group, 1000 + ISOLATE_MS, 1000 + ISOLATE_MS);
    ck_assert_uint_eq(deliver(group, 21), 1); /* it does not announce this step */
    group_tick(group, 1000 + 2 * ISOLATE_MS, 1000 + 2 * ISOLATE_MS);
    ck_assert_uint_eq(deliver(group, 21), 18);
}

TEST(members_with_an_older_library_get_suspects_in_turn)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 1});
    static struct group_member members[2];
    crash_with(group, 11, 10);
    crash_with(group, 11, 10);
    join(group, &members[0], true);
    join(group, &members[1], true);
    ck_assert_uint_eq(deliver(group, 11), 1);
    report(group, &members[0], GROUP_ACK, 1, 1);
    ck_assert_uint_eq(deliver(group, 11), 1);
}

/* One life of a worker with today's library, in a stream of 100 messages. */
struct life {
    uint64_t identity;
    uint64_t first; /* it begins these messages, and is lost */
    uint64_t last;
    bool asks_on;
};

/* Returns whether it had to wait for its messages. */
static bool live(struct group *group, uint64_t *now_ms, struct life life)
{
    struct group_member member;
    struct range held;
    bool has_waited = false;
    join(group, &member, true);
    group_identify(group, &member, life.identity);
    *now_ms += 1000;
    group_tick(group, *now_ms, *now_ms);
    (void) deliver(group, 101);
    report(group, &member, GROUP_ACK, 1, life.first - 1);
    for (uint64_t offset = life.first; offset <= life.last; offset++) {
        group_set_busy(group, &member, false, 0);
        if (!ranges_find(member.held, offset, &held)) {
            has_waited = true;
            *now_ms += ISOLATE_MS;
            group_tick(group, *now_ms, *now_ms);
            ck_assert_uint_gt(deliver(group, 101), 0);
        }
        group_set_busy(group, &member, true, offset);
    }
    if (life.asks_on) {
        group_set_busy(group, &member, false, 0);
    }
    group_leave(group, &member, true);
    commit(group);
    return has_waited;
}

static uint32_t failures_of(struct group *group, uint64_t offset)
{
    struct range range = {0};
    bool has_tries = ranges_find(group_replicated(group)->attempts, offset, &range);
    return has_tries ? group_tries_unpack(range.value).failed : 0;
}

TEST(a_batch_that_always_crashes_waits_once_and_fails_as_a_whole)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 9});
    uint64_t now_ms = 1000;
    for (uint64_t i = 1; i <= 8; i++) {
        ck_assert_int_eq(live(group, &now_ms, (struct life){i, 1, 20, false}), i == 4);
    }
    for (uint64_t offset = 1; offset <= 100; offset++) {
        ck_assert_uint_eq(failures_of(group, offset), offset <= 20 ? 5 : 0);
    }
}

TEST(the_batch_of_an_older_library_is_filled_step_by_step_and_fails_as_a_whole)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 9});
    static struct group_member member;
    crash_with(group, 101, 100);
    crash_with(group, 101, 100);
    join(group, &member, true);
    for (uint64_t offset = 1; offset <= 20; offset++) {
        uint64_t now_ms = offset == 1 ? 1000 : 1000 + ISOLATE_MS;
        group_set_busy(group, &member, false, 0);
        group_tick(group, now_ms, now_ms);
        ck_assert_uint_eq(deliver(group, 101), 1);
        group_set_busy(group, &member, true, offset);
    }
    group_leave(group, &member, true);
    commit(group);
    for (uint64_t offset = 1; offset <= 100; offset++) {
        ck_assert_uint_eq(failures_of(group, offset), offset <= 20);
    }
}

TEST(a_batch_worker_that_gets_on_between_its_crashes_never_waits)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 1});
    uint64_t now_ms = 1000;
    for (uint64_t i = 1; i <= 100; i += 10) {
        ck_assert(!live(group, &now_ms, (struct life){i, i, i + 9, false}));
        ck_assert_uint_eq(group_suspect_count(group), 0);
    }
}

TEST(a_program_that_takes_all_it_can_get_has_no_batch)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 9});
    uint64_t now_ms = 1000;
    for (uint64_t i = 1; i <= 5; i++) {
        (void) live(group, &now_ms, (struct life){i, 1, 100, true});
    }
    ck_assert_uint_eq(failures_of(group, 1), 2);
    ck_assert_uint_eq(failures_of(group, 2), 0);
}

TEST(a_program_that_returns_has_not_crashed_even_with_a_suspect)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 1});
    static struct group_member members[2];
    uint64_t now_ms = 1000;
    for (uint64_t i = 1; i <= 8; i++) {
        ck_assert(!live(group, &now_ms, (struct life){i < 3 ? i : 3, 1, 1, false}));
        ck_assert(!is_dead(group, 1));
        if (i == 2) {
            join(group, &members[0], true);
            group_filter_out(group, 2, 100);
            group_leave(group, &members[0], false);
        }
    }
    for (size_t i = 0; i < 2; i++) { /* the second comes before the first is known to be lost */
        join(group, &members[i], true);
        group_identify(group, &members[i], 3);
        group_tick(group, now_ms + 1000, now_ms + 1000);
        ck_assert_uint_eq(deliver(group, 101), 1 - i);
    }
    group_set_busy(group, &members[0], true, 1);
    group_leave(group, &members[0], true);
    ck_assert_uint_eq(tries_of(group, 1).failed, 0);
}

TEST(a_group_that_does_not_isolate_counts_all_or_nothing)
{
    for (unsigned counts = 0; counts <= 1; counts++) {
        struct group *group CLOSED_BY(group_end) =
            group_make((struct spec){.on_crash = counts ? RAILGUN__GROUP_SPEC__ON_CRASH__COUNT
                                                        : RAILGUN__GROUP_SPEC__ON_CRASH__IGNORE});
        for (unsigned i = 0; i < 5; i++) {
            crash_with(group, 11, 10);
        }
        ck_assert_uint_eq(failures_of(group, 10), counts ? 5 : 0);
    }
}

TEST(a_message_that_the_program_has_not_begun_never_fails)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_failed = 1});
    for (unsigned i = 0; i < 5; i++) {
        crash_with(group, 2, 1);
    }
    ck_assert(!is_dead(group, 1));
}

TEST(without_dead_letters_a_bad_message_lets_the_others_go_first)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){0});
    static struct group_member member;
    crash_with(group, 2, 1);
    join(group, &member, true);
    ck_assert_uint_eq(deliver(group, 11), 1);
    group_set_busy(group, &member, true, 1);
    group_leave(group, &member, true);
    ck_assert_uint_eq(tries_of(group, 1).failed, 1);
    join(group, &member, true);
    ck_assert_uint_eq(deliver(group, 11), 9);
}

TEST(deadlines_that_pass_one_after_the_other_do_not_blame_the_last_message)
{
    struct group *group CLOSED_BY(group_end) =
        group_make((struct spec){.max_failed = 1, .ack_wait_ms = 100});
    static struct group_member member;
    struct group_expired expired;
    join(group, &member, false);
    ck_assert_uint_eq(deliver(group, 2), 1);
    group_tick(group, 1050, 1050);
    ck_assert_uint_eq(deliver(group, 3), 1);
    for (uint64_t now_ms = 1100; now_ms <= 1150; now_ms += 50) {
        group_tick(group, now_ms, now_ms);
        ck_assert(group_expire(group, &expired));
    }
    commit(group);
    ck_assert(!is_dead(group, 1) && !is_dead(group, 2));
}

/* Workers that fail by saying nothing, as with leases. */
TEST(many_bad_messages_whose_deadlines_pass_together_wait_for_each_other_only_once)
{
    enum { BAD = 30, FAILURES = 20, WAIT_MS = 30000 };
    struct group *group CLOSED_BY(group_end) =
        group_make((struct spec){.max_failed = FAILURES, .ack_wait_ms = WAIT_MS});
    static struct group_member members[BAD];
    struct group_expired expired;
    uint64_t now_ms = 1000;
    for (size_t i = 0; i < BAD; i++) {
        group_join(group, &members[i], i + 1);
        group_grant(group, &members[i], 1, 1000);
    }
    while (group_floor(group) < BAD) {
        ck_assert_uint_lt(now_ms, UINT64_C(24) * 3600 * 1000);
        (void) deliver(group, BAD + 1);
        now_ms += STEP_MS;
        group_tick(group, now_ms, now_ms);
        while (group_expire(group, &expired)) {
            group_grant(group, expired.member, 1, 1);
        }
        commit(group);
    }
    ck_assert_uint_le(now_ms, 1000 + (uint64_t) FAILURES * WAIT_MS + (uint64_t) BAD * ISOLATE_MS);
}

TEST(leases_that_end_together_get_their_last_attempts_one_after_another)
{
    struct group *group CLOSED_BY(group_end) =
        group_make((struct spec){.max_failed = 2, .ack_wait_ms = 5000});
    static struct group_member members[3];
    for (size_t i = 0; i < 3; i++) {
        join(group, &members[i], false);
    }
    ck_assert_uint_eq(deliver(group, 4), 3);
    group_tick(group, 6000, 6000);
    for (size_t i = 0; i < 3; i++) {
        report(group, &members[i], GROUP_EXPIRE, 1, 3);
    }
    for (uint64_t now_ms = 6000; now_ms <= 16000; now_ms += 5000) {
        group_tick(group, now_ms, now_ms);
        ck_assert_uint_eq(deliver(group, 4), 1);
    }
}

TEST(a_busy_member_gets_nothing_and_what_it_has_not_seen_keeps_its_attempt)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){0});
    static struct group_member member;
    join(group, &member, true);
    ck_assert_uint_eq(deliver(group, 11), 10);
    group_set_busy(group, &member, true, 1);
    report(group, &member, GROUP_UNSEEN, 2, 10);
    commit(group);
    ck_assert_uint_eq(deliver(group, 21), 0);
    ck_assert(!group_is_standing_still(group, 21));
    group_set_busy(group, &member, false, 0);
    ck_assert_uint_eq(deliver(group, 21), 19);
    ck_assert_uint_eq(tries_of(group, 2).attempt, 1);
}

TEST(at_max_delayed_nacks_keep_their_delay_and_new_messages_wait)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.max_delayed = 4});
    static struct group_member member;
    struct ack_results results CLOSED_BY(ack_results_release) = {0};
    join(group, &member, true);
    ck_assert_uint_eq(deliver(group, 11), 10);
    group_handle_nack(group, &member, &(struct group_nack){.has_delay = true, .delay_ms = 500}, 1,
                      10, &results);
    ck_assert_uint_eq(results.count, 0);
    ck_assert(group_became_full(group));
    ck_assert_uint_eq(deliver(group, 21), 0);
    ck_assert(!group_is_standing_still(group, 21));
    group_tick(group, 1500, 1500);
    ck_assert_uint_eq(deliver(group, 21), 20);
}

TEST(the_last_attempt_of_a_jetstream_member_lasts_until_its_deadline_also_with_a_new_leader)
{
    struct group *group CLOSED_BY(group_end) =
        group_make((struct spec){.max_failed = 1, .ack_wait_ms = 5000});
    static struct group_member member;
    join(group, &member, false);
    member.is_jetstream = true;
    ck_assert_uint_eq(deliver(group, 3), 2);
    group_tick(group, 2000, 2000);
    group_keep_deadlines(group, 250);
    commit(group);
    group_leave(group, &member, false);
    group_follow(group);

    join(group, &member, false);
    group_tick(group, 5999, 5999);
    ck_assert_uint_eq(deliver(group, 3), 0);
    group_claim(group, &member, 1, 1);
    report(group, &member, GROUP_ACK, 1, 1);
    group_tick(group, 6000, 6000);
    commit(group);
    ck_assert(!is_dead(group, 1) && is_dead(group, 2));
}

TEST(a_spent_message_is_handed_over_again_only_if_its_gateway_stays_silent)
{
    struct group *group CLOSED_BY(group_end) = group_make((struct spec){.ack_wait_ms = 10});
    static struct group_member members[2];
    struct group_again spent;
    struct group_expired expired;
    group_replicated(group)->limits.deliveries_max = 1;
    join(group, &members[0], false);
    group_begin_counting(group);
    ck_assert_uint_eq(deliver(group, 2), 1);
    report(group, &members[0], GROUP_NACK, 1, 1);
    ck_assert(group_hand_spent(group, &members[0], 1, &spent));

    join(group, &members[1], false);
    for (size_t i = 0; i < 2; i++) { /* late reports about the last attempt */
        members[i].is_jetstream = true;
        group_claim(group, &members[i], 1, 1);
        report(group, &members[i], GROUP_EXTEND, 1, 1);
        report(group, &members[i], GROUP_NACK, 1, 1);
    }
    group_tick(group, 10999, 10999);
    ck_assert(!group_expire(group, &expired) && !group_hand_spent(group, &members[0], 1, &spent));
    group_tick(group, 11000, 11000);
    ck_assert(group_expire(group, &expired) && group_hand_spent(group, &members[0], 1, &spent));
}
