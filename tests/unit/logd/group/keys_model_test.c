/* A keyed group with a small window under random events: nacks, delays, dead letters, deadlines,
 * members that come and go, failovers, retention, purges, replays and seeks. One key is busy, and
 * mostly blocked until all others are done. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/rand.h"
#include "common/wire/fields.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/pb.h"
#include "logd/group/keys.h"
#include "tests/lib/pb_find.h"
#include "tests/lib/test.h"

enum { RECORDS = 60, WINDOW = 8, MEMBERS = 3, ENTRIES_MAX = 32, INBOX_MAX = 256 };
enum { KEY_BUSY = 0, KEYS = 4, KEY_NONE = KEYS, KEY_FILTERED };
enum verb { SAY_ACK, SAY_REJECT, SAY_NACK, SAY_DELAY };

struct item {
    uint64_t offset;
    bool is_valid; /* in an inbox: it was not taken back */
    enum verb verb;
};

struct worker {
    struct group_member member;
    bool is_here;
    struct item inbox[INBOX_MAX];
    size_t inbox_count;
    struct item frames[INBOX_MAX]; /* on their way to the leader */
    size_t frame_count;
};

struct entry {
    struct buf acks;
    uint64_t trim; /* instead: the new first offset */
};

struct world {
    uint64_t seed;
    struct prng prng;
    struct group *group;
    struct worker workers[MEMBERS];
    struct entry log[ENTRIES_MAX]; /* proposed, not committed */
    size_t log_count;
    unsigned keys[RECORDS + 1];
    bool processed[RECORDS + 1]; /* by a handler, or reported as a gap */
    bool finished[RECORDS + 1];  /* done in the log: it must not come again */
    bool replayed[RECORDS + 1];
    uint64_t first; /* of the stream */
    uint64_t now_ms;
    uint64_t members;
    uint64_t replays;
    bool is_blocked;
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

static uint64_t hash_of(unsigned key)
{
    return key == KEY_NONE       ? GROUP_KEY_NONE
           : key == KEY_FILTERED ? GROUP_KEY_FILTERED
                                 : 2 * key + 2;
}

static bool is_same_key(const struct world *self, uint64_t one, uint64_t other)
{
    return self->keys[one] == self->keys[other] && self->keys[one] < KEYS;
}

static bool is_done(const struct world *self, uint64_t offset)
{
    const struct group_state *state = group_replicated(self->group);
    struct range range;
    if (state->behind.offsets != NULL &&
        ranges_find(state->behind.offsets, hash_of(self->keys[offset]), &range) &&
        offset >= range.value) {
        return false;
    }
    return offset <= state->floor || ranges_find(state->acked, offset, &range);
}

/* --- the log --- */

static void void_deliveries(struct worker *worker, uint64_t first, uint64_t last)
{
    for (size_t i = 0; i < worker->inbox_count; i++) {
        worker->inbox[i].is_valid &=
            worker->inbox[i].offset < first || worker->inbox[i].offset > last;
    }
}

/* As groups_trim_one does. */
static void trim(struct world *self)
{
    uint64_t floor = group_state_floor(group_replicated(self->group));
    uint64_t gap = floor + 1 < self->first ? group_trim(self->group, self->first) : 0;
    for (uint64_t offset = floor + 1; offset < self->first; offset++) {
        self->processed[offset] |= gap != 0 && !self->replayed[offset];
        for (size_t i = 0; i < MEMBERS && !self->replayed[offset]; i++) {
            void_deliveries(&self->workers[i], offset, offset);
        }
    }
}

static void check_log(struct world *self)
{
    const struct group_state *state = group_replicated(self->group);
    bool is_pending[KEYS] = {false};
    for (uint64_t offset = 1; offset <= RECORDS; offset++) {
        unsigned key = self->keys[offset];
        if (!is_done(self, offset)) {
            HOLDS(offset > group_state_floor(state),
                  "retention would remove an unprocessed message");
            HOLDS(offset >= self->first || self->replayed[offset], "a removed message is pending");
            is_pending[key % KEYS] |= key < KEYS && !self->replayed[offset];
            continue;
        }
        HOLDS(self->processed[offset], "a message counts as done, but nobody processed it");
        HOLDS(key >= KEYS || !is_pending[key],
              "a message is done before an earlier one of its key");
        self->finished[offset] = true;
    }
}

static void note_replayed(struct world *self)
{
    const struct dead_list *reopened = &group_replicated(self->group)->dead.reopened;
    for (uint64_t offset = 1; offset <= RECORDS; offset++) {
        bool is_replayed = dead_list_find(reopened, offset) != NULL;
        if (is_replayed && !self->replayed[offset]) {
            self->processed[offset] = self->finished[offset] = false;
            self->replays++;
        }
        self->replayed[offset] = is_replayed;
    }
}

static void commit(struct world *self)
{
    struct entry entry = self->log[0];
    uint64_t id;
    if (self->log_count == 0) {
        return;
    }
    memmove(self->log, self->log + 1, --self->log_count * sizeof entry);
    self->first = entry.trim > self->first ? entry.trim : self->first;
    if (entry.trim == 0) {
        HOLDS(group_state_check_acks(buf_span(&entry.acks), &id) == 0, "an entry is not valid");
        group_state_apply_acks(group_replicated(self->group), buf_span(&entry.acks));
        note_replayed(self);
    }
    trim(self);
    if (entry.trim == 0) {
        group_changes_applied(self->group);
        (void) group_take_reopened(self->group);
        group_rest(self->group);
    }
    buf_release(&entry.acks);
    check_log(self);
}

static struct entry *propose(struct world *self)
{
    while (self->log_count == ENTRIES_MAX) {
        commit(self);
    }
    self->log[self->log_count] = (struct entry){0};
    return &self->log[self->log_count++];
}

static void flush(struct world *self)
{
    while (self->log_count > ENTRIES_MAX / 2) {
        commit(self);
    }
    while (group_has_changes(self->group) && self->log_count < ENTRIES_MAX) {
        struct group_changes changes;
        group_changes_encode(self->group, &propose(self)->acks, 16, &changes);
        group_changes_proposed(self->group, &changes);
    }
}

/* --- the leader --- */

static void check_delivery(struct world *self, uint64_t offset)
{
    HOLDS(self->keys[offset] != KEY_FILTERED, "a record comes although the filter leaves it out");
    HOLDS(!self->finished[offset], "a message that was done comes again");
    for (uint64_t earlier = 1; earlier < offset; earlier++) {
        HOLDS(!is_same_key(self, earlier, offset) || self->replayed[earlier] ||
                  (self->processed[earlier] && group_is_settled(self->group, earlier)),
              "a message overtakes its key");
    }
    for (size_t i = 0; i < MEMBERS; i++) {
        const struct worker *worker = &self->workers[i];
        for (size_t k = 0; worker->is_here && k < worker->inbox_count; k++) {
            HOLDS(!worker->inbox[k].is_valid || !is_same_key(self, worker->inbox[k].offset, offset),
                  "two deliveries of one key at a time");
        }
    }
}

static void scan(struct world *self)
{
    struct group_scan scan;
    if (!group_scan_begin(self->group, RECORDS + 1, &scan)) {
        return;
    }
    HOLDS(scan.at >= self->first || self->replayed[scan.at], "a removed record is read");
    HOLDS(scan.at <= scan.last && scan.last <= RECORDS, "a scan has no records");
    uint64_t left = scan.at < self->first ? 1 : 1 + below(self, 6);
    while (group_scan_add(self->group, &scan, hash_of(self->keys[scan.at])) && --left > 0) {
    }
    group_scan_end(self->group, &scan);
}

static void deliver(struct world *self)
{
    struct group_page page;
    struct range run;
    if (!group_next(self->group, RECORDS + 1, &page)) {
        scan(self);
        return;
    }
    struct worker *worker = (struct worker *) page.member;
    struct group_page part = page;
    for (uint64_t left = 1 + below(self, page.records_max);
         left > 0 && group_ready_from(self->group, &page, part.first, &run); left--) {
        part.first = run.first;
        HOLDS(run.first >= self->first || self->replayed[run.first], "a removed record is read");
        check_delivery(self, run.first);
        (void) group_delivered(self->group, &part, 1, 1);
        HOLDS(worker->inbox_count < INBOX_MAX, "an inbox is full");
        worker->inbox[worker->inbox_count++] = (struct item){.offset = run.first, .is_valid = true};
    }
}

static void receive(struct world *self)
{
    struct worker *worker = &self->workers[below(self, MEMBERS)];
    struct ack_results results = {0};
    struct item frame = worker->frames[0];
    if (!worker->is_here || worker->frame_count == 0) {
        return;
    }
    memmove(worker->frames, worker->frames + 1, --worker->frame_count * sizeof frame);
    if (frame.verb == SAY_DELAY) {
        const struct group_nack nack = {.has_delay = true, .delay_ms = 1 + below(self, 2000)};
        group_handle_nack(self->group, &worker->member, &nack, frame.offset, frame.offset,
                          &results);
    } else {
        group_handle_range(self->group, &worker->member,
                           frame.verb == SAY_ACK      ? GROUP_ACK
                           : frame.verb == SAY_REJECT ? GROUP_REJECT
                                                      : GROUP_NACK,
                           frame.offset, frame.offset, &results);
    }
    ack_results_release(&results);
}

static void leave(struct world *self, struct worker *worker)
{
    if (worker->is_here) {
        group_leave(self->group, &worker->member, false);
        worker->is_here = false;
    }
}

/* As groups_end_members does. */
static void end_stale(struct world *self)
{
    for (size_t i = 0; i < MEMBERS; i++) {
        if (self->workers[i].member.is_stale) {
            leave(self, &self->workers[i]);
        }
    }
}

static void pass_time(struct world *self, uint64_t ms)
{
    struct group_expired expired;
    self->now_ms += ms;
    group_tick(self->group, self->now_ms, self->now_ms);
    while (group_expire(self->group, &expired)) {
        void_deliveries((struct worker *) expired.member, expired.first, expired.last);
    }
    end_stale(self);
}

/* --- the members: their threads finish in any order --- */

static void join(struct world *self)
{
    struct worker *worker = &self->workers[below(self, MEMBERS)];
    if (!worker->is_here) {
        worker->inbox_count = worker->frame_count = 0;
        worker->is_here = true;
        group_join(self->group, &worker->member, ++self->members);
        group_grant(self->group, &worker->member, UINT32_MAX, UINT32_MAX);
    }
}

static void work(struct world *self)
{
    struct worker *worker = &self->workers[below(self, MEMBERS)];
    if (!worker->is_here || worker->inbox_count == 0 || worker->frame_count == INBOX_MAX) {
        return;
    }
    struct item *taken = &worker->inbox[below(self, worker->inbox_count)];
    struct item frame = *taken;
    *taken = worker->inbox[--worker->inbox_count];
    uint64_t dice = below(self, 8);
    frame.verb = dice < 4 ? (enum verb) dice : SAY_ACK;
    frame.verb = self->is_blocked && self->keys[frame.offset] == KEY_BUSY ? SAY_DELAY : frame.verb;
    self->processed[frame.offset] |= frame.verb == SAY_ACK || frame.verb == SAY_REJECT;
    worker->frames[worker->frame_count++] = frame;
}

/* --- faults and operators --- */

static void drop_leader(struct world *self)
{
    for (size_t i = 0; i < MEMBERS; i++) {
        leave(self, &self->workers[i]);
    }
    while (self->log_count > 0) {
        buf_release(&self->log[--self->log_count].acks);
    }
    group_follow(self->group);
}

/* The next leader has its state from a snapshot. */
static void fail_over(struct world *self)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct group_state state;
    for (uint64_t count = below(self, self->log_count + 1); count > 0; count--) {
        commit(self);
    }
    drop_leader(self);
    uint64_t floor = group_state_floor(group_replicated(self->group));
    group_state_encode(group_replicated(self->group), &bytes);
    HOLDS(pb_find_varint(buf_span(&bytes), GROUP_STATE__FLOOR) == floor,
          "a restore would begin after an unprocessed message");
    group_destroy(&self->group);
    HOLDS(group_state_decode(&state, buf_span(&bytes)) == 0, "a snapshot is not valid");
    self->group = group_new(&state);
    pass_time(self, 1);
}

static void commit_all(struct world *self)
{
    flush(self);
    while (self->log_count > 0) {
        commit(self);
    }
}

static void seek(struct world *self)
{
    commit_all(self);
    uint64_t floor = self->first - 1 + below(self, RECORDS + 2 - self->first);
    group_seek(self->group, floor);
    for (uint64_t offset = 1; offset <= RECORDS; offset++) {
        self->finished[offset] = offset <= floor;
        self->processed[offset] = offset <= floor || self->keys[offset] == KEY_FILTERED;
    }
    for (size_t i = 0; i < MEMBERS; i++) {
        void_deliveries(&self->workers[i], 1, RECORDS);
    }
    end_stale(self);
    commit_all(self);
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
        group_note_moved(self->group, 1, RECORDS, 1, 1);
    }
}

static void fault(struct world *self)
{
    struct worker *worker = &self->workers[below(self, MEMBERS)];
    uint64_t dice = below(self, 32);
    uint64_t floor = group_floor(self->group);
    if (dice < 8) {
        fail_over(self);
    } else if (dice < 12) {
        leave(self, worker);
    } else if (dice < 15) {
        pass_time(self, 6000); /* beyond all deadlines */
    } else if (dice < 18 && worker->is_here) {
        (void) group_release_range(self->group, worker->member.number, 1, RECORDS);
        void_deliveries(worker, 1, RECORDS);
        end_stale(self);
    } else if (dice < 27) {
        replay(self);
    } else if (dice < 29) { /* retention = acked */
        uint64_t first = group_state_floor(group_replicated(self->group)) + 1;
        propose(self)->trim = first;
    } else if (dice < 31) { /* a purge */
        uint64_t first = floor + 1 + below(self, 12);
        propose(self)->trim = first <= RECORDS ? first : RECORDS + 1;
    } else {
        seek(self);
    }
}

/* --- a run --- */

static void world_begin(struct world *self, uint64_t seed)
{
    struct buf spec CLOSED_BY(buf_release) = {0};
    struct group_state state;
    *self = (struct world){.seed = seed, .first = 1, .now_ms = 1000000};
    prng_init(&self->prng, seed);
    uint64_t others = 2 + below(self, 12);
    for (uint64_t offset = 1; offset <= RECORDS; offset++) {
        self->keys[offset] =
            below(self, others + 4) < 4 ? KEY_BUSY : 1 + (unsigned) below(self, KEYS + 1);
        self->processed[offset] = self->keys[offset] == KEY_FILTERED;
    }
    self->is_blocked = below(self, 10) < 7;
    pb_append_varint(&spec, GROUP_SPEC__MODE, RAILGUN__GROUP_SPEC__MODE__MODE_KEYED);
    pb_append_varint(&spec, GROUP_SPEC__MAX_WAITING, WINDOW);
    pb_append_varint(&spec, GROUP_SPEC__ACK_WAIT_MS, 5000);
    pb_append_varint(&spec, GROUP_SPEC__BACKOFF_MS, 1000);
    size_t dlq = pb_begin(&spec, GROUP_SPEC__DLQ);
    pb_append_bytes(&spec, DLQ_SPEC__STREAM, span_of("dead"));
    pb_append_varint(&spec, DLQ_SPEC__MAX_FAILED, 0);
    pb_end(&spec, dlq);
    group_state_init(&state, 1);
    ck_assert_int_eq(group_state_configure(&state, span_of("g"), buf_span(&spec)), 0);
    self->group = group_new(&state);
    pass_time(self, 1);
}

static void step(struct world *self)
{
    static void (*const steps[])(struct world *) = {deliver, deliver, deliver, deliver,
                                                    work,    work,    work,    receive,
                                                    receive, receive, join,    commit};
    uint64_t dice = below(self, sizeof steps / sizeof steps[0] + 1);
    if (dice < sizeof steps / sizeof steps[0]) {
        steps[dice](self);
    } else if (below(self, 2) == 0) {
        flush(self);
    } else {
        pass_time(self, below(self, 100));
    }
}

static void check_memory(struct world *self)
{
    struct group_keys_info info;
    struct group_numbers numbers = group_numbers(self->group);
    group_keys_info(self->group, &info);
    HOLDS(numbers.held + numbers.ready + numbers.delayed + info.waiting <= WINDOW + self->replays,
          "memory is not bounded");
    HOLDS(group_invariant(self->group), "the group contradicts itself");
}

/* Ends the block of the busy key when all others are done. */
static bool is_all_done(struct world *self)
{
    bool has_busy = false;
    for (uint64_t offset = 1; offset <= RECORDS; offset++) {
        if (!is_done(self, offset) && self->keys[offset] != KEY_BUSY) {
            return false;
        }
        has_busy = has_busy || !is_done(self, offset);
    }
    self->is_blocked = false;
    return !has_busy && group_state_floor(group_replicated(self->group)) == RECORDS;
}

static void run(struct world *self)
{
    uint64_t faults = below(self, 2500);
    for (uint64_t i = 0; i % 50 != 0 || !is_all_done(self); i++) {
        HOLDS(i < faults + 30000,
              self->is_blocked ? "a blocked key holds back the others" : "it never ends");
        if (i < faults && below(self, 40) == 0) {
            fault(self);
        } else {
            step(self);
        }
        if (i % 8 == 0) {
            check_memory(self);
        }
    }
}

TEST_WITHIN(a_keyed_group_keeps_each_key_in_order_and_loses_nothing_whatever_happens, 600)
{
    static struct world world;
    for (uint64_t seed = test_seed(); seed < test_seed() + 300; seed++) {
        world_begin(&world, seed);
        run(&world);
        drop_leader(&world);
        group_destroy(&world.group);
    }
}

TEST(a_purge_of_many_keys_that_are_behind_makes_no_large_entry)
{
    enum { BEHIND = 1000, ENTRY_BYTES_MAX = 8192 };
    static struct world world;
    struct buf entry CLOSED_BY(buf_release) = {0};
    struct ranges *behind CLOSED_BY(ranges_destroy) = ranges_new();
    world_begin(&world, 1);
    struct group *group = world.group;
    struct group_state *state = group_replicated(group);
    for (uint64_t offset = 1; offset <= BEHIND; offset++) {
        ranges_set(behind, 2 * offset, 2 * offset, offset);
    }
    range_append(&entry, ENTRY_ACKS__OF_GROUP__ACKED, 1, BEHIND);
    group_behind_append(&entry, ENTRY_ACKS__OF_GROUP__BEHIND, behind, NULL);
    group_state_apply_acks(state, buf_span(&entry));
    join(&world);
    group_limit_entries(group, ENTRY_BYTES_MAX);

    ck_assert_uint_eq(group_trim(group, BEHIND + 1), BEHIND);
    for (unsigned entries = 0; state->behind.lowest != 0; entries++) {
        struct group_scan none;
        struct group_changes changes;
        ck_assert_uint_lt(entries, BEHIND);
        ck_assert_uint_eq(state->behind.lowest, BEHIND + 1);
        ck_assert(!group_scan_begin(group, BEHIND + 1, &none));
        buf_reset(&entry);
        group_changes_encode(group, &entry, ENTRY_BYTES_MAX, &changes);
        ck_assert_uint_le(entry.size, ENTRY_BYTES_MAX);
        group_changes_proposed(group, &changes);
        group_state_apply_acks(state, buf_span(&entry));
        group_changes_applied(group);
        ck_assert(group_invariant(group));
    }
    drop_leader(&world);
    group_destroy(&world.group);
}

TEST(the_hash_of_a_key_never_changes_because_logs_have_it)
{
    ck_assert_uint_eq(group_key_hash(span_of("k"), 1), UINT64_C(0xab00e68aee0917ba));
    ck_assert_uint_eq(group_key_hash(span_of("eu.42.paid"), 2), UINT64_C(0xbc2ca7eb7fd2c69e));
    ck_assert_uint_eq(group_key_hash(span_of("a key that has more than sixteen bytes"), 3),
                      UINT64_C(0x5bdd15973fa5188a));
}
