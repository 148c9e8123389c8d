/* Groups with priorities or a rate. The model knows the state of each record, and so which message
 * must come next. Its random events are publishes, nacks, delays, dead letters, replays, lost
 * members, failovers, purges, seeks and changes of the filter. */
#include <inttypes.h>
#include <string.h>

#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "logd/group/keep.h"
#include "logd/group/keys.h"
#include "logd/group/removed.h"
#include "tests/lib/test.h"

enum { RECORDS_MAX = 40000, MEMBERS = 2, ENTRIES_MAX = 8, DELAY_MS = 1000 };
enum fate { FRESH, RETRY, HELD, DELAYED, DONE };

struct job {
    uint8_t priority;
    uint8_t holder;
    bool is_unwanted;  /* by the filter, while the group has one */
    bool is_processed; /* or reported as lost */
    bool is_replayed;
    enum fate fate;
};

struct world {
    uint64_t seed;
    struct prng prng;
    struct group_spec_view spec;
    struct buf weights;
    struct group *group;
    struct group_member members[MEMBERS];
    struct buf log[ENTRIES_MAX]; /* proposed, not committed */
    size_t log_count;
    struct job jobs[RECORDS_MAX + 1];
    uint64_t first; /* of the stream */
    uint64_t end;
    uint64_t now_ms;
    uint64_t joins;
    uint64_t scanned;
    uint64_t page_max; /* records in one read */
    bool is_lag_exact;
};

#define HOLDS(fact, otherwise)                                                                     \
    do {                                                                                           \
        if (!(fact)) {                                                                             \
            ck_abort_msg("seed %" PRIu64 ": %s", self->seed, otherwise);                           \
        }                                                                                          \
    } while (0)

static uint64_t below(struct world *self, uint64_t limit)
{
    return prng_below(&self->prng, limit);
}

/* --- the log --- */

static bool is_logged_done(const struct world *self, uint64_t offset)
{
    const struct group_state *state = group_replicated(self->group);
    uint64_t key = group_priority_key(self->jobs[offset].priority);
    struct range range;
    if (state->behind.offsets != NULL && ranges_find(state->behind.offsets, key, &range) &&
        offset >= range.value) {
        return false;
    }
    return offset <= state->floor || ranges_find(state->acked, offset, &range);
}

static void commit(struct world *self)
{
    struct group_state *state = group_replicated(self->group);
    uint64_t id;
    if (self->log_count == 0) {
        return;
    }
    HOLDS(group_state_check_acks(buf_span(&self->log[0]), &id) == 0, "an entry is not valid");
    group_state_apply_acks(state, buf_span(&self->log[0]));
    buf_release(&self->log[0]);
    memmove(self->log, self->log + 1, --self->log_count * sizeof self->log[0]);
    if (group_state_floor(state) + 1 < self->first) {
        (void) group_trim(self->group, self->first);
    }
    group_changes_applied(self->group);
    (void) group_take_reopened(self->group);
    for (uint64_t at = 1; at < self->end; at++) {
        struct job *job = &self->jobs[at];
        bool is_replayed = dead_list_find(&state->dead.reopened, at) != NULL;
        if (is_replayed && !job->is_replayed) {
            job->fate = RETRY;
            job->is_processed = false;
        }
        job->is_replayed = is_replayed;
        HOLDS(job->is_processed || job->is_unwanted ||
                  (!is_logged_done(self, at) && at > group_state_floor(state)),
              "a message counts as done, but nobody processed it");
    }
}

static void propose(struct world *self)
{
    struct group_changes changes;
    if (group_has_changes(self->group) && self->log_count < ENTRIES_MAX) {
        self->log[self->log_count] = (struct buf){0};
        group_changes_encode(self->group, &self->log[self->log_count++], 8, &changes);
        group_changes_proposed(self->group, &changes);
    }
}

static void commit_all(struct world *self)
{
    while (self->log_count > 0 || group_has_changes(self->group)) {
        propose(self);
        commit(self);
    }
}

/* --- the leader --- */

static void pass_time(struct world *self, uint64_t ms)
{
    self->now_ms += ms;
    group_tick(self->group, self->now_ms, self->now_ms);
}

static void configure(struct world *self)
{
    LOCAL_BUF(spec);
    group_spec_view_write(&spec, &self->spec);
    buf_append(&spec, buf_span(&self->weights));
    VIEW_WRITE(&spec, group_spec,
               WITH_MESSAGE(dlq, dlq_spec, .stream = span_of("dead"), WITH(max_failed, 0)));
    ck_assert_int_eq(
        group_state_configure(group_replicated(self->group), span_of("g"), buf_span(&spec)), 0);
    group_reconfigured(self->group, 0);
}

static void join(struct world *self, size_t i)
{
    group_join(self->group, &self->members[i], ++self->joins);
    group_grant(self->group, &self->members[i], UINT32_MAX, UINT32_MAX);
}

static void lead(struct world *self)
{
    pass_time(self, 0);
    for (size_t i = 0; i < MEMBERS; i++) {
        join(self, i);
    }
}

static void drop_leader(struct world *self)
{
    for (size_t i = 0; i < MEMBERS; i++) {
        group_leave(self->group, &self->members[i], false);
    }
    while (self->log_count > 0) {
        buf_release(&self->log[--self->log_count]);
    }
    group_destroy(&self->group);
}

static struct world *world_begin(uint64_t seed, struct group_spec_view spec)
{
    static struct world world;
    struct group_state state;
    memset(&world, 0, sizeof world);
    world.seed = seed;
    world.spec = spec;
    world.first = world.end = 1;
    world.now_ms = 1000000;
    world.page_max = 1000;
    prng_init(&world.prng, seed);
    group_state_init(&state, 1);
    world.group = group_new(&state);
    configure(&world);
    lead(&world);
    return &world;
}

static void publish(struct world *self, uint64_t priority, uint64_t count)
{
    HOLDS(self->end + count <= RECORDS_MAX, "the stream is full");
    for (; count > 0; count--) {
        self->jobs[self->end++] = (struct job){.priority = (uint8_t) priority};
    }
}

static bool scan(struct world *self)
{
    struct group_scan scan;
    if (!group_scan_begin(self->group, self->end, &scan)) {
        return false;
    }
    HOLDS(scan.at >= self->first || self->jobs[scan.at].is_replayed, "a removed record is read");
    HOLDS(scan.at <= scan.last && scan.last < self->end, "a scan has no records");
    bool wants_more = true;
    for (uint64_t left = 1 + below(self, self->page_max); wants_more && left > 0; left--) {
        const struct job *job = &self->jobs[scan.at];
        wants_more = group_scan_add(self->group, &scan,
                                    job->is_unwanted ? GROUP_KEY_FILTERED
                                                     : group_priority_key(job->priority));
        self->scanned++;
    }
    group_scan_end(self->group, &scan);
    return true;
}

static bool next_page(struct world *self, struct group_page *ret_page)
{
    for (unsigned i = 0; !group_next(self->group, self->end, ret_page); i++) {
        HOLDS(i < RECORDS_MAX, "the scan never ends");
        if (!scan(self)) {
            return false;
        }
    }
    return true;
}

static void say(struct world *self, struct group_member *member, enum group_verb verb,
                uint64_t offset)
{
    const struct group_nack nack = {.has_delay = true, .delay_ms = DELAY_MS};
    struct ack_results results = {0};
    struct job *job = &self->jobs[offset];
    if (verb == GROUP_DELAY) {
        group_handle_nack(self->group, member, &nack, offset, offset, &results);
    } else {
        group_handle_range(self->group, member, verb, offset, offset, &results);
    }
    HOLDS(results.count == 0, "a report is refused");
    ack_results_release(&results);
    job->fate = verb == GROUP_DELAY ? DELAYED : verb == GROUP_NACK ? RETRY : DONE;
    job->is_processed |= job->fate == DONE;
}

/* Deliver one message, and report on it. Returns its offset, or 0. */
static uint64_t handle_one(struct world *self, enum group_verb verb)
{
    struct group_page page;
    if (!next_page(self, &page)) {
        return 0;
    }
    (void) group_delivered(self->group, &page, 1, 1);
    say(self, page.member, verb, page.first);
    return page.first;
}

/* --- the model --- */

static uint64_t count_of(const struct world *self, enum fate fate)
{
    uint64_t count = 0;
    for (uint64_t at = 1; at < self->end; at++) {
        count += self->jobs[at].fate == fate;
    }
    return count;
}

static uint64_t expected_next(const struct world *self)
{
    bool takes_fresh = count_of(self, DELAYED) < self->spec.max_delayed;
    uint64_t best = 0;
    int best_rank = -1;
    for (uint64_t at = 1; at < self->end; at++) {
        const struct job *job = &self->jobs[at];
        int rank = 2 * job->priority + (job->fate == RETRY);
        if ((job->fate == RETRY || (job->fate == FRESH && takes_fresh)) && rank > best_rank) {
            best = at;
            best_rank = rank;
        }
    }
    return best;
}

static void check_lag(struct world *self)
{
    struct group_numbers numbers = group_numbers(self->group);
    uint64_t done = numbers.floor + numbers.acked_above;
    HOLDS(done <= count_of(self, DONE), "the lag is too low");
    HOLDS(!self->is_lag_exact || done == count_of(self, DONE), "the lag is too high");
}

static void deliver(struct world *self)
{
    struct group_page page;
    struct range run;
    if (!next_page(self, &page)) {
        HOLDS(expected_next(self) == 0, "the group stands still");
        HOLDS(!group_is_standing_still(self->group, self->end), "the watchdog barks");
        return;
    }
    struct group_page part = page;
    for (uint64_t left = 1 + below(self, page.records_max);
         left > 0 && group_ready_from(self->group, &page, part.first, &run); left--) {
        struct job *job = &self->jobs[run.first];
        part.first = run.first;
        HOLDS(run.first == expected_next(self), "another message is next");
        HOLDS(group_delivered(self->group, &part, 1, 1) == (job->fate == RETRY) || job->is_replayed,
              "the attempt is wrong");
        job->fate = HELD;
        job->holder = (uint8_t) (page.member - self->members);
    }
    check_lag(self);
}

static void publish_some(struct world *self)
{
    static const uint8_t priorities[] = {0, 0, 0, 1, 50, 50, 100, 255};
    for (uint64_t left = below(self, 8); left > 0 && self->end < 120; left--) {
        publish(self, priorities[below(self, sizeof priorities)], 1);
        struct job *job = &self->jobs[self->end - 1];
        job->is_unwanted = self->spec.filter.size != 0 && below(self, 5) == 0;
        job->fate = job->is_unwanted ? DONE : FRESH;
    }
}

static void work(struct world *self)
{
    static const enum group_verb verbs[] = {GROUP_ACK,  GROUP_ACK,   GROUP_ACK,
                                            GROUP_NACK, GROUP_DELAY, GROUP_REJECT};
    for (uint64_t at = 1; at < self->end; at++) {
        if (self->jobs[at].fate == HELD && below(self, 2) == 0) {
            say(self, &self->members[self->jobs[at].holder], verbs[below(self, 6)], at);
        }
    }
}

static void end_delays(struct world *self)
{
    pass_time(self, DELAY_MS);
    for (struct job *job = self->jobs + 1; job < self->jobs + self->end; job++) {
        job->fate = job->fate == DELAYED ? RETRY : job->fate;
    }
}

static void replace_member(struct world *self)
{
    group_leave(self->group, &self->members[0], false);
    join(self, 0);
    for (struct job *job = self->jobs + 1; job < self->jobs + self->end; job++) {
        job->fate = job->fate == HELD && job->holder == 0 ? RETRY : job->fate;
    }
}

/* The next leader has its state from a snapshot. */
static void fail_over(struct world *self)
{
    LOCAL_BUF(bytes);
    struct group_state state;
    struct range range;
    group_state_encode(group_replicated(self->group), &bytes);
    HOLDS(group_state_decode(&state, buf_span(&bytes)) == 0, "a snapshot is not valid");
    for (uint64_t at = 1; at < self->end; at++) {
        struct job *job = &self->jobs[at];
        bool is_retry = job->is_replayed || ranges_find(state.attempts, at, &range);
        job->fate = job->is_unwanted || is_logged_done(self, at) ? DONE : is_retry ? RETRY : FRESH;
    }
    drop_leader(self);
    self->group = group_new(&state);
    lead(self);
    end_delays(self);
}

static void replay(struct world *self)
{
    const struct group_dead *dead = &group_replicated(self->group)->dead;
    if (dead->dead.count > 0) {
        const struct dead_letters *letters = dead_list_from(&dead->dead, 0);
        for (uint64_t skipped = below(self, dead->dead.count); skipped > 0; skipped--) {
            letters = dead_list_from(&dead->dead, letters->last + 1);
        }
        group_note_replayed(self->group, letters->first, letters->last);
    }
    if (dead->dying.count > 0) {
        group_note_moved(self->group, 1, self->end, 1, 1);
    }
}

static void purge(struct world *self)
{
    uint64_t lost = 0;
    self->first = min_u64(self->first + below(self, 20), self->end);
    self->is_lag_exact = false;
    for (struct job *job = self->jobs + 1; job < self->jobs + self->first; job++) {
        if (!job->is_replayed) {
            lost += !job->is_processed && !job->is_unwanted;
            job->is_processed = true;
            job->fate = DONE;
        }
    }
    HOLDS(group_trim_kept(self->group, self->first, &(struct offset_set){0}) >= lost,
          "a loss is not reported");
}

static void seek(struct world *self)
{
    commit_all(self);
    uint64_t floor = self->first - 1 + below(self, self->end - self->first + 1);
    group_seek(self->group, floor);
    for (uint64_t at = 1; at < self->end; at++) {
        struct job *job = &self->jobs[at];
        job->is_processed = at <= floor;
        job->fate = job->is_processed || job->is_unwanted ? DONE : FRESH;
    }
    commit_all(self);
}

/* As in a work queue, what the filter has left out comes after all. */
static void drop_filter(struct world *self)
{
    struct ranges *left_out CLOSED_BY(ranges_destroy) = ranges_new();
    commit_all(self);
    self->spec.filter = span_of("");
    self->is_lag_exact = false;
    for (uint64_t at = self->first; at < group_cursor(self->group); at++) {
        if (self->jobs[at].is_unwanted) {
            ranges_set(left_out, at, at, 0);
            HOLDS(group_reopen(self->group, left_out) == GROUP_REOPENED, "it is not reopened");
        }
    }
    commit_all(self);
    for (struct job *job = self->jobs + self->first; job < self->jobs + self->end; job++) {
        if (job->is_unwanted) {
            *job = (struct job){.priority = job->priority};
        }
    }
    configure(self);
}

static void scan_ahead(struct world *self)
{
    (void) scan(self);
}

static void run(struct world *self)
{
    static void (*const steps[])(struct world *) = {publish_some, deliver, deliver, work,
                                                    scan_ahead,   propose, commit};
    static void (*const faults[])(struct world *) = {
        fail_over, fail_over, fail_over, end_delays, end_delays, replace_member,
        replay,    replay,    replay,    purge,      seek,       drop_filter};
    for (unsigned i = 0; i < 300; i++) {
        if (below(self, 12) == 0) {
            faults[below(self, sizeof faults / sizeof faults[0])](self);
        } else {
            steps[below(self, sizeof steps / sizeof steps[0])](self);
        }
    }
    commit_all(self);
    while (count_of(self, DONE) != self->end - 1) {
        deliver(self);
        work(self);
        end_delays(self);
    }
    deliver(self);
    commit_all(self);
    HOLDS(group_invariant(self->group), "the group contradicts itself");
    HOLDS(group_state_floor(group_replicated(self->group)) == self->end - 1, "the floor lags");
}

TEST_WITHIN(priorities_give_the_most_urgent_message_and_lose_none_whatever_happens, 600)
{
    static const uint32_t windows[] = {1, 3, 512, 1024};
    for (uint64_t seed = test_seed(); seed < test_seed() + 200; seed++) {
        struct world *self =
            world_begin(seed, (struct group_spec_view){.priorities = true,
                                                       .max_waiting = windows[seed % 4],
                                                       .max_delayed = seed % 3 == 0 ? 3 : 1000,
                                                       .filter = span_of(seed % 5 < 2 ? "a" : "")});
        self->page_max = 10;
        self->is_lag_exact = true;
        run(self);
        drop_leader(self);
    }
}

/* --- single cases --- */

TEST_WITHIN(all_256_priorities_come_in_order_from_one_reading, 120)
{
    enum { COUNT = 5120 };
    struct world *self =
        world_begin(1, (struct group_spec_view){.priorities = true, .max_waiting = 512});
    for (uint64_t i = 0; i < COUNT; i++) {
        publish(self, i * 37 % 256, 1);
    }
    for (uint64_t i = 0; i < COUNT; i++) {
        HOLDS(self->jobs[handle_one(self, GROUP_ACK)].priority == 255 - i / 20, "out of order");
        HOLDS(group_numbers(self->group).ready <= 512, "memory is not bounded");
        if (i == COUNT / 2) {
            ck_assert_uint_eq(self->scanned, COUNT);
            commit_all(self);
            fail_over(self);
        }
    }
    ck_assert_uint_lt(self->scanned / COUNT, 12); /* after the failover, lanes share their scans */
    drop_leader(self);
}

TEST(weights_share_the_deliveries_among_the_priorities_that_wait)
{
    struct world *self = world_begin(1, (struct group_spec_view){.priorities = true});
    uint64_t got[256] = {0};
    for (uint64_t weight = 1; weight <= 9; weight *= 3) {
        pb_append_varint(&self->weights, GROUP_SPEC__WEIGHTS, weight);
    }
    configure(self);
    publish(self, 0, 1000);
    for (uint64_t at = 1; at <= 500; at++) { /* the others save up nothing meanwhile */
        ck_assert_uint_eq(handle_one(self, GROUP_ACK), at);
    }
    publish(self, 1, 500);
    publish(self, 2, 500);
    publish(self, 200, 45);
    for (uint64_t round = 1; round <= 20; round++) {
        for (unsigned i = 0; i < 13; i++) {
            got[self->jobs[handle_one(self, GROUP_ACK)].priority]++;
        }
        ck_assert(got[0] == round && got[1] == 3 * round && got[200] == min_u64(9 * round, 45));
    }
    buf_release(&self->weights);
    drop_leader(self);
}

/* The model of a quorum queue: two lines. `place` counts the publishes and nacks. */
struct lines {
    struct waiter {
        uint64_t offset;
        uint64_t place;
    } items[2][4000];
    size_t first[2];
    size_t end[2];
    uint64_t places;
    uint64_t served;
};

static void line_up(struct lines *self, size_t priority, uint64_t offset)
{
    self->items[priority][self->end[priority]++] = (struct waiter){offset, self->places++};
}

/* Returns 0 if both lines are empty. */
static uint64_t take_in_turn(struct lines *self)
{
    bool has_normal = self->first[0] < self->end[0];
    bool has_high = self->first[1] < self->end[1];
    if (!has_normal && !has_high) {
        return 0;
    }
    bool is_older = self->items[1][self->first[1]].place < self->items[0][self->first[0]].place;
    size_t priority = has_high && (!has_normal || self->served % 3 != 2 || is_older);
    self->served++;
    return self->items[priority][self->first[priority]++].offset;
}

static void deliver_in_turn(struct world *self, struct lines *lines)
{
    struct group_page page;
    struct range run;
    if (!next_page(self, &page)) {
        HOLDS(take_in_turn(lines) == 0, "the group stands still");
        return;
    }
    struct group_page part = page;
    for (uint64_t left = 1 + below(self, page.records_max);
         left > 0 && group_ready_from(self->group, &page, part.first, &run); left--) {
        part.first = run.first;
        HOLDS(run.first == take_in_turn(lines), "another message is next");
        (void) group_delivered(self->group, &part, 1, 1);
        bool fails = below(self, 3) == 0;
        say(self, page.member, fails ? GROUP_NACK : GROUP_ACK, run.first);
        if (fails) {
            line_up(lines, 0, run.first);
        }
        part.first++;
    }
    (void) next_page(self, &page); /* so the group sees where the stream ends at these nacks */
}

TEST(a_queue_with_two_weights_delivers_in_rounds_and_requeues_behind_the_normal_messages)
{
    static struct lines lines;
    for (uint64_t round = 0; round < 12; round++) {
        struct world *self =
            world_begin(test_seed() + round,
                        (struct group_spec_view){.priorities = true,
                                                 .queue = true,
                                                 .on_crash = RAILGUN__GROUP_SPEC__ON_CRASH__COUNT,
                                                 .max_waiting = round % 2 == 0 ? 4 : 0});
        pb_append_varint(&self->weights, GROUP_SPEC__WEIGHTS, 1);
        pb_append_varint(&self->weights, GROUP_SPEC__WEIGHTS, 2);
        configure(self);
        memset(&lines, 0, sizeof lines);
        for (unsigned step = 0; step < 300; step++) {
            uint64_t priority = below(self, 2);
            for (uint64_t left = step < 150 ? below(self, 2 + round / 3) : 0; left > 0; left--) {
                line_up(&lines, priority, self->end);
                publish(self, priority, 1);
            }
            deliver_in_turn(self, &lines);
            HOLDS(group_invariant(self->group), "the invariant");
        }
        buf_release(&self->weights);
        drop_leader(self);
    }
}

TEST(publishers_that_outrun_the_scan_for_priorities_do_not_stop_deliveries)
{
    struct world *self = world_begin(1, (struct group_spec_view){.priorities = true});
    struct group_page page;
    publish(self, 0, 5000);
    for (unsigned pages = 0; pages < 3;) {
        uint64_t before = self->scanned;
        if (group_next(self->group, self->end, &page)) {
            pages++;
        } else {
            ck_assert(scan(self));
            publish(self, 0, 2 * (self->scanned - before));
        }
    }
    drop_leader(self);
}

TEST(a_member_cannot_keep_a_message_that_the_next_leader_has_passed_over)
{
    struct world *self =
        world_begin(1, (struct group_spec_view){.priorities = true, .max_waiting = 1});
    struct ranges *held CLOSED_BY(ranges_destroy) = ranges_new();
    struct ranges *done CLOSED_BY(ranges_destroy) = ranges_new();
    publish(self, 0, 5);
    ck_assert_uint_eq(handle_one(self, GROUP_ACK), 1);
    commit_all(self);
    fail_over(self);
    ranges_set(held, 2, 2, 0);
    group_go_away(self->group, &self->members[0]);
    ck_assert(!group_return(self->group, &self->members[0],
                            &(struct group_return){.held = held, .done = done, .unsure_end = 6}));
    drop_leader(self);
}

TEST(a_message_that_crashes_workers_does_not_stop_the_other_priorities)
{
    struct world *self = world_begin(1, (struct group_spec_view){.priorities = true});
    struct group_page page;
    publish(self, 0, 10);
    publish(self, 9, 1);
    for (unsigned i = 0; count_of(self, DONE) < 10; i++) {
        ck_assert_uint_lt(i, 1000);
        pass_time(self, 1000);
        if (!next_page(self, &page)) {
            continue;
        }
        (void) group_delivered(self->group, &page, 1, 1);
        if (page.first == 11) {
            group_leave(self->group, page.member, true);
            join(self, (size_t) (page.member - self->members));
        } else {
            say(self, page.member, GROUP_ACK, page.first);
        }
        ck_assert(group_invariant(self->group));
    }
    drop_leader(self);
}

/* --- the rate --- */

/* Members take all that they can get, and wake only when the group says so. */
static uint64_t deliveries_in(struct world *self, uint64_t ms, enum group_verb verb)
{
    uint64_t count = 0;
    for (uint64_t end_ms = self->now_ms + ms; self->now_ms < end_ms;) {
        while (handle_one(self, verb) != 0) {
            HOLDS(++count < RECORDS_MAX, "there is no limit");
        }
        HOLDS(!group_is_standing_still(self->group, self->end), "the watchdog barks");
        HOLDS(group_next_ms(self->group) > self->now_ms, "the loop spins");
        pass_time(self, min_u64(group_next_ms(self->group), end_ms) - self->now_ms);
    }
    return count;
}

TEST(a_rate_limits_all_deliveries_of_each_kind_of_group)
{
    const struct group_spec_view kinds[] = {
        {.rate = 10},
        {.rate = 10, .priorities = true},
        {.rate = 10, .mode = RAILGUN__GROUP_SPEC__MODE__MODE_KEYED}};
    for (size_t i = 0; i < 3; i++) {
        struct world *self = world_begin(1, kinds[i]);
        struct group_page page;
        publish(self, 0, 3000);
        ck_assert(next_page(self, &page) && page.records_max == 1);
        ck_assert_uint_eq(deliveries_in(self, 3000, GROUP_ACK), 30);
        pass_time(self, 60000); /* nothing is saved up */
        ck_assert_uint_eq(deliveries_in(self, 1000, GROUP_NACK), 10);
        group_restart_rate(self->group, self->now_ms, 1);
        ck_assert_uint_eq(deliveries_in(self, 1000, GROUP_ACK), 7);

        self->spec.rate_per_ms = 3600000;
        configure(self);
        ck_assert_uint_eq(deliveries_in(self, 1000000, GROUP_ACK), 2);
        self->spec.rate = 1500;
        self->spec.rate_per_ms = 0;
        configure(self);
        ck_assert_uint_eq(deliveries_in(self, 1000, GROUP_ACK), 1500);
        drop_leader(self);
    }
}
