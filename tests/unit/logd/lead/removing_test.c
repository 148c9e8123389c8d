/* The leader removes finished jobs and compacts, also across elections and restarts. */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "logd/consumers/body.h"
#include "logd/keys/compaction.h"
#include "logd/stream/group_index.h"
#include "logd/stream/retention.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/jobs.h"

enum { ONE = 1, TWO = 2, HOUR_MS = 3600000 };

#define KEEPS(text) ck_assert_str_eq(kept(), text)

void test_begin(void)
{
    rig_begin(span_of(""));
}

void test_end(void)
{
    rig_end();
}

/* Apply what is proposed, without a turn. */
static void apply(void)
{
    rig_commit(RIG_STREAM, rig_open_count(RIG_STREAM));
    rig_apply(leader(), RIG_STREAM, UINT64_MAX);
}

static const char *kept(void)
{
    static char text[256];
    int size = 0;
    text[1] = 0;
    for (uint64_t at = 1; at < stream()->next_offset && size < 200; at++) {
        if (removal_kept(stream(), at, at + 1) != 0) {
            size += snprintf(text + size, 32, " %" PRIu64, at);
        }
    }
    return text + 1;
}

/* --- work queues --- */

/* These two do what the catalogue's client does. */
static void announce(uint64_t group, const char *filter)
{
    LOCAL_BUF(spec);
    VIEW_WRITE(&spec, group_spec, .filter = span_of(filter));
    group_index_put(stream()->logd->groups, group, stream(), 0);
    stream()->groups_version +=
        groups_configure(stream()->groups, group, span_of("g"), buf_span(&spec), 1);
}

static void drop(uint64_t group)
{
    group_index_remove(stream()->logd->groups, group);
    groups_drop(stream()->groups, group);
    stream()->groups_version++;
    logd_mark_dirty(stream()->logd, stream());
    rig_settle();
}

TEST(a_job_goes_when_all_groups_have_logged_its_acknowledgement)
{
    STREAM(QUEUE);
    put("a a a a");
    JOIN(ONE, .mode = 0);
    JOIN(TWO, .mode = 0);
    (void) talk_ack(0, ONE, 2, 4);
    rig_flush(RIG_STREAM);
    (void) talk_ack(0, TWO, 2, 2);
    apply();
    KEEPS("1 2 3 4");
    rig_flush(RIG_STREAM);
    apply();
    KEEPS("1 3 4");
    drop(TWO);
    KEEPS("1");
}

TEST(a_queue_keeps_the_jobs_that_only_passed_a_filter)
{
    STREAM(QUEUE);
    put("a b a b");
    JOIN(ONE, .filter = span_of("a"));
    ack(ONE, 3, 3);
    elect(1);
    JOIN(ONE, .filter = span_of("a"));
    KEEPS("1 2 4");
    announce(ONE, "b");
    rig_settle();
    KEEPS("1 2 4");
    ack(ONE, 4, 4);
    KEEPS("1 2");
}

TEST(a_job_goes_if_it_is_acknowledged_after_the_filter_has_changed)
{
    STREAM(QUEUE);
    put("a a a c a");
    JOIN(ONE, .filter = span_of("a"));
    announce(ONE, "b");
    ack(ONE, 2, 2); /* the new filter is in flight */
    (void) talk_nack(0, ONE, 3, 3, 0, false);
    ack(ONE, 4, 5);
    KEEPS("1 3 4");
}

TEST(a_group_without_a_position_keeps_the_jobs_that_it_wants)
{
    STREAM(QUEUE);
    put("a a b a");
    announce(TWO, "b");
    JOIN(ONE, .mode = 0);
    ack(ONE, 2, 3);
    KEEPS("1 3 4");
    drop(TWO);
    KEEPS("1 4");
    group_index_put(stream()->logd->groups, 3, stream(), 0); /* its settings are not understood */
    ack(ONE, 4, 4);
    KEEPS("1 4");
}

TEST(a_job_stays_for_a_seek_or_a_filter_that_is_not_logged_yet)
{
    STREAM(QUEUE);
    put("a a b");
    JOIN(ONE, .mode = 0);
    JOIN(TWO, .filter = span_of("a"));
    ack(TWO, 2, 2);
    (void) talk_ack(0, ONE, 2, 3);
    rig_flush(RIG_STREAM);
    (void) talk_control(0, TWO, RAILGUN__GROUP_CONTROL__OP__SEEK, 1);
    announce(TWO, "a,b");
    rig_settle();
    KEEPS("1 2 3");
}

TEST(a_job_stays_until_its_dead_letter_is_stored)
{
    LOCAL_BUF(dlq);
    VIEW_WRITE(&dlq, dlq_spec, .stream = span_of("dead"));
    STREAM(QUEUE);
    put("a a");
    JOIN(ONE, .dlq = buf_span(&dlq));
    (void) talk_nack(0, ONE, 2, 2, 0, true);
    rig_flush(RIG_STREAM);
    finished_need_round(stream()->groups);
    apply();
    KEEPS("1 2");
    rig_settle();
    KEEPS("1");
    ck_assert_uint_eq(rig_stream(0, RIG_DEAD)->next_offset, 2);
}

TEST(the_jobs_that_a_keyed_group_puts_off_stay)
{
    STREAM(QUEUE);
    put("a");
    JOIN(ONE, .mode = RAILGUN__GROUP_SPEC__MODE__MODE_KEYED, .max_waiting = 4);
    (void) talk_nack(0, ONE, 1, 1, HOUR_MS, false);
    put("a a a a a a a b");
    ck_assert_uint_ne(group_replicated(groups_find(stream()->groups, ONE)->group)->behind.lowest,
                      0);
    ack(ONE, 9, 9);
    KEEPS("1 2 3 4 5 6 7 8");
}

TEST(a_deleted_group_leaves_no_finished_job)
{
    STREAM(QUEUE);
    put("a a a");
    JOIN(ONE, .mode = 0);
    ack(ONE, 2, 2);
    (void) talk_ack(0, ONE, 3, 3);
    drop(ONE);
    KEEPS("1");
    ck_assert(offset_set_has(&rig_stream(1, RIG_STREAM)->removal.removed, 2));
}

TEST(an_interest_stream_removes_what_no_group_wants)
{
    STREAM(INTEREST);
    stream()->logd->mode.is_on_hold = true; /* the catalogue may have lost groups */
    put("a");
    KEEPS("1");
    stream()->logd->mode.is_on_hold = false;
    retention_look(stream());
    KEEPS("");
    announce(ONE, "a");
    put("a b a");
    KEEPS("2 4");
    JOIN(ONE, .filter = span_of("a"));
    ack(ONE, 4, 4);
    KEEPS("2");
    drop(ONE);
    KEEPS("");
}

/* --- jobs that a start or a seek has bypassed --- */

#define ACKED .retention = RAILGUN__STREAM_SPEC__RETENTION__ACKED
#define MOVE(n, how, ...)                                                                          \
    move(n, (struct group_control_view){.op = RAILGUN__GROUP_CONTROL__OP__##how, __VA_ARGS__})
#define AT(number) (&(struct start_view){.at = RAILGUN__START__AT__AT_OFFSET, .offset = (number)})

static void move(uint64_t group, struct group_control_view control)
{
    LOCAL_BUF(meta);
    control.group = span_of("g");
    VIEW_WRITE(&meta, log_group_control, .group_id = group, .control_view = &control,
               WITH(spec, span_of("")));
    uint64_t ticket = rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL, RIG_STREAM,
                              buf_span(&meta), NULL);
    rig_settle();
    talk_expect(ticket, 0);
}

static const char *kept_after_retention(void)
{
    for (unsigned i = 0; i < 2; i++) {
        retention_look(stream());
        rig_settle();
    }
    return kept();
}
#define RETAINS(text) ck_assert_str_eq(kept_after_retention(), text)

TEST(bypassed_jobs_wait_for_a_group_that_does_them_and_hold_back_no_others)
{
    STREAM(ACKED);
    put("a a a");
    JOIN(ONE, .start_view = AT(3));
    ack(ONE, 3, 3);
    RETAINS("1 2");
    put("a a");
    ack(ONE, 4, 5);
    RETAINS("1 2");
    rig_restart(1, true, 0);
    elect(1);
    RETAINS("1 2");
    JOIN(TWO, .mode = 0);
    ack(TWO, 1, 2);
    RETAINS("");
}

TEST(a_group_does_not_acknowledge_the_bypassed_jobs_that_its_filter_leaves_out)
{
    STREAM(.retention = RAILGUN__STREAM_SPEC__RETENTION__INTEREST);
    put("a b c a");
    JOIN(ONE, .start_view = AT(5), .filter = span_of("a,b"));
    JOIN(TWO, .filter = span_of("a"));
    ack(TWO, 1, 4);
    RETAINS("2");
}

TEST(an_interest_stream_of_jetstream_keeps_no_bypassed_records)
{
    STREAM(.retention = RAILGUN__STREAM_SPEC__RETENTION__INTEREST,
           .gateway = span_of("nats.config={}"));
    put("a a a");
    JOIN(ONE, .start_view = AT(3));
    RETAINS("3");
}

TEST(a_seek_removes_jobs_only_if_it_says_so)
{
    STREAM(ACKED);
    put("a a a a");
    MOVE(ONE, SEEK, .to_view = AT(2), .allow_data_loss = true);
    RETAINS("2 3 4");
    MOVE(ONE, SEEK, .to_view = AT(4));
    RETAINS("2 3 4");
    MOVE(ONE, SEEK, .to_view = AT(2));
    MOVE(ONE, SET_FLOOR, WITH(floor, 3));
    RETAINS("4");
}

/* --- Kafka's commits; all readers have the same client ID --- */

#define CLIENT(number) (UINT64_C(7) << 32 | (number))

static uint64_t ask_fetch(uint64_t connection, uint64_t offset, uint32_t records)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, read, .start_view = AT(offset), .max_records = records, .takes_skips = true,
               .fetcher = CLIENT(connection));
    return rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_READ, RIG_STREAM, buf_span(&meta), NULL);
}

/* Returns the offset of the next fetch. */
static uint64_t fetch(uint64_t connection, uint64_t offset, uint32_t records)
{
    uint64_t ticket = ask_fetch(connection, offset, records);
    rig_settle();
    talk_expect(ticket, 0);
    return talk_number(ticket, READ_OK__NEXT_OFFSET);
}

static void commit(uint64_t member, uint64_t last)
{
    MOVE(ONE, SET_FLOOR, WITH(floor, last), .fetcher = CLIENT(2 * member + 1));
}

TEST(a_kafka_commit_acknowledges_only_what_its_client_has_fetched)
{
    STREAM(ACKED);
    put("a a a a a a a a");
    (void) fetch(1, 1, 8); /* a reader that only looks */
    (void) fetch(2, fetch(2, 3, 1), 5);
    commit(1, 4);
    RETAINS("1 2 5 6 7 8");
    elect(1);
    commit(1, 6);
    RETAINS("1 2 7 8");
    (void) fetch(3, 7, 2);
    MOVE(ONE, SET_FLOOR, WITH(floor, 8), .fetcher = CLIENT(4)); /* a tool resets the offsets */
    RETAINS("1 2 7 8");
}

TEST(a_member_that_jumps_after_an_election_beside_another_reader_leaves_the_jobs)
{
    STREAM(ACKED);
    put("a a a a a a");
    commit(1, fetch(1, 1, 3) - 2);
    elect(1);
    (void) fetch(2, 3, 4);
    commit(1, fetch(3, 6, 1) - 1);
    RETAINS("4 5");
}

TEST(a_fetch_waits_for_the_log_only_if_it_gets_further)
{
    STREAM(ACKED);
    put("a a a a");
    commit(1, fetch(1, 1, 2) - 2);
    ck_assert(!talk_is_open(ask_fetch(1, 2, 1)));
    ck_assert(!talk_is_open(ask_fetch(2, 2, 2)));
    uint64_t ticket = ask_fetch(1, 3, 1);
    ck_assert(talk_is_open(ticket));
    elect(1); /* the entry is lost, and the fetch gets its page anyway */
    talk_expect(ticket, 0);
}

TEST(a_fetch_of_a_page_that_was_read_ahead_waits_for_the_log_too)
{
    LOCAL_BUF(meta);
    STREAM(ACKED);
    put("a a a a a a");
    commit(1, fetch(1, 1, 2) - 2);
    VIEW_WRITE(&meta, read, .start_view = AT(3), .held_end = 5, .held_count = 2,
               .takes_skips = true, .fetcher = CLIENT(1));
    uint64_t ticket =
        rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_READ, RIG_STREAM, buf_span(&meta), NULL);
    ck_assert(talk_is_open(ticket));
    rig_settle();
    talk_expect(ticket, 0);
    ck_assert_uint_eq(talk_number(ticket, READ_OK__COUNT), 2);
    elect(1);
    commit(1, fetch(2, 5, 2) - 1);
    RETAINS("");
}

enum { KAFKA_STEPS = 400 };

struct kafka_model {
    struct prng prng;
    bool may_jump; /* and other readers look at the jobs */
    bool is_fetched[KAFKA_STEPS * 3 + 2];
    uint64_t member;
    uint64_t connection;
    uint64_t connections;
    uint64_t committed; /* these three: the offset after the last one */
    uint64_t processed;
    uint64_t fetched;
    bool is_skipped[KAFKA_STEPS * 3 + 2];
};

static void kafka_fetch(struct kafka_model *self)
{
    uint64_t end =
        fetch(self->connection, self->fetched, 1 + (uint32_t) prng_below(&self->prng, 3));
    for (; self->fetched < end; self->fetched++) {
        self->is_fetched[self->fetched] = true;
    }
}

static void kafka_commit(struct kafka_model *self)
{
    self->processed += prng_below(&self->prng, self->fetched - self->processed + 1);
    commit(self->member, self->processed - 1);
    for (; self->committed < self->processed; self->committed++) {
        self->is_skipped[self->committed] = !self->is_fetched[self->committed];
    }
}

static void kafka_jump(struct kafka_model *self)
{
    self->fetched += prng_below(&self->prng, stream()->next_offset - self->fetched + 1);
    self->processed = self->fetched;
}

/* The partition gets a new owner, which has nothing of what the old one has fetched. */
static void kafka_rebalance(struct kafka_model *self)
{
    self->member++;
    self->connection = ++self->connections;
    self->fetched = self->processed = self->committed;
    memset(self->is_fetched, 0, sizeof(self->is_fetched));
    if (self->may_jump && prng_below(&self->prng, 2) == 0) {
        kafka_jump(self);
    }
    kafka_fetch(self);
    kafka_commit(self);
}

static void kafka_step(struct kafka_model *self)
{
    uint64_t choice = prng_below(&self->prng, 20);
    if (choice < 4) {
        put("a a a");
    } else if (choice < 9) {
        kafka_fetch(self);
    } else if (choice < 12) {
        kafka_commit(self);
    } else if (choice < 15) {
        if (choice != 12) {
            unsigned next = leader() == 1 ? 2 : 1;
            rig_restart(next, choice == 13, 0);
            elect(next);
            rig_settle();
        }
        bool is_in_doubt = self->fetched == self->committed; /* it looks like another reader */
        self->connection = ++self->connections;
        if (self->may_jump && prng_below(&self->prng, 2) == 0) {
            (void) fetch(++self->connections, stream()->first_offset, 1000);
            kafka_jump(self);
        }
        kafka_fetch(self);
        if (is_in_doubt) {
            kafka_commit(self);
        }
    } else if (choice == 15) {
        kafka_commit(self);
        kafka_rebalance(self);
    } else if (self->may_jump && choice < 18) {
        (void) fetch(++self->connections, stream()->first_offset, 1000);
    } else if (self->may_jump) {
        kafka_jump(self);
        kafka_fetch(self);
    }
}

static void kafka_run(struct kafka_model *self)
{
    prng_init(&self->prng, test_seed());
    STREAM(ACKED);
    put("a");
    self->committed = 1;
    kafka_rebalance(self);
    for (unsigned step = 0; step < KAFKA_STEPS; step++) {
        kafka_step(self);
        (void) kept_after_retention();
        for (uint64_t at = 1; at < stream()->next_offset; at++) {
            bool must_stay = at >= self->committed || self->is_skipped[at];
            bool stays = removal_kept(stream(), at, at + 1) == 1;
            ck_assert_msg(stays || !must_stay, "step %u has removed job %" PRIu64, step, at);
            ck_assert_msg(must_stay || !stays || self->may_jump, "step %u has kept job %" PRIu64,
                          step, at);
        }
    }
}

TEST_WITHIN(kafka_members_that_jump_beside_other_readers_remove_no_job_unseen, 60)
{
    static struct kafka_model model = {.may_jump = true};
    kafka_run(&model);
}

TEST_WITHIN(kafka_members_drain_a_queue_across_elections_reconnects_and_rebalances, 60)
{
    static struct kafka_model model;
    kafka_run(&model);
}

enum { MODEL_JOBS = 400, MODEL_GROUPS = 3, MODEL_STEPS = 300 };

struct queue_model {
    struct prng prng;
    bool is_done[MODEL_JOBS];
    uint64_t last_id;
    struct model_group {
        uint64_t id;   /* 0: the group does not exist */
        uint64_t from; /* the first offset that its member has got */
    } groups[MODEL_GROUPS];
};

static void model_step(struct queue_model *self)
{
    uint64_t first = stream()->first_offset;
    uint64_t offset = first + prng_below(&self->prng, stream()->next_offset - first + 1);
    struct model_group *group = &self->groups[prng_below(&self->prng, MODEL_GROUPS)];
    uint64_t choice = prng_below(&self->prng, 20);
    if (choice < 4) {
        put(choice == 0 ? "b" : "a");
    } else if (choice == 4) {
        unsigned next = leader() == 1 ? 2 : 1; /* node 0 leads the dead letters */
        rig_restart(next, prng_below(&self->prng, 2) == 0, 0);
        elect(next);
        rig_settle();
    } else if (group->id == 0) {
        group->id = ++self->last_id;
        group->from = offset;
        JOIN(group->id, .start_view = AT(offset), .filter = span_of(choice % 3 == 0 ? "a" : ""));
    } else if (choice < 7) {
        drop(group->id);
        group->id = 0;
    } else if (choice < 9) {
        MOVE(group->id, SEEK, .to_view = AT(offset));
        group->from = offset;
    } else if (group->from < offset) {
        ack(group->id, group->from, offset - 1);
        for (; group->from < offset; group->from++) {
            self->is_done[group->from] = true;
        }
    }
}

TEST_WITHIN(a_queue_removes_only_acknowledged_jobs_and_in_the_end_all, 60)
{
    struct queue_model model = {0};
    prng_init(&model.prng, test_seed());
    for (unsigned step = 0; step < MODEL_STEPS; step++) {
        if (step % 50 == 0) {
            STREAM(ACKED, .remove_acked = step % 100 != 0);
        }
        model_step(&model);
        (void) kept_after_retention();
        for (uint64_t at = 1; at < stream()->next_offset; at++) {
            ck_assert_msg(model.is_done[at] || removal_kept(stream(), at, at + 1) == 1,
                          "step %u has removed job %" PRIu64, step, at);
        }
    }
    for (size_t i = 0; i < MODEL_GROUPS; i++) {
        if (model.groups[i].id != 0) {
            MOVE(model.groups[i].id, SEEK, .to_view = AT(stream()->next_offset));
        }
    }
    JOIN(model.last_id + 1, .mode = 0);
    ack(model.last_id + 1, 1, stream()->next_offset - 1);
    RETAINS("");
}

TEST(finished_jobs_never_count_for_a_limit_after_an_election)
{
    STREAM(QUEUE, .retention_force = true, .max_bytes = 300);
    JOIN(ONE, .mode = 0);
    put("a a a");
    (void) talk_ack(0, ONE, 2, 3);
    rig_flush(RIG_STREAM);
    apply();
    stream()->removal.due_at_ms = UINT64_MAX; /* this leader does not log the removal */
    put("a a");
    for (unsigned node = 1; node <= RIG_NODES; node++) {
        elect(node % RIG_NODES);
        retention_look(stream());
        rig_settle();
        KEEPS("1 4 5");
    }
    put("a a");
    retention_look(stream());
    rig_settle();
    KEEPS("5 6 7");
}

TEST(a_full_queue_takes_a_job_right_after_an_acknowledgement)
{
    STREAM(QUEUE, .retention_force = true, .refuse_when_full = true, .max_bytes = 200);
    put("a a");
    for (uint64_t last = 2; last < 5; last++) {
        JOIN(ONE, .mode = 0);
        talk_expect(send_sized(span_of("a"), 1), ERR_QUOTA);
        (void) talk_ack(leader(), ONE, last, last);
        rig_flush(RIG_STREAM);
        apply();
        put("a");
        elect((leader() + 1) % RIG_NODES);
    }
    talk_expect(send_sized(span_of("a"), 1), ERR_QUOTA);
    KEEPS("1 5");
}

TEST(kept_bytes_are_exact_after_any_removal)
{
    uint64_t sizes[401] = {0};
    struct prng dice;
    prng_init(&dice, 1);
    for (uint64_t last = 1; last <= 400; last++) {
        size_t size = 1 + prng_below(&dice, last % 8 == 0 ? 100000 : 1000);
        uint64_t chosen = 1 + prng_below(&dice, last);
        sizes[last] = size + 1;
        talk_expect(send_sized(span_of("a"), size), 0);
        if (last % 97 == 0) {
            elect((leader() + 1) % RIG_NODES);
        } else if (last % 50 == 0) {
            (void) talk_purge(leader(), last / 5);
        } else if (last % 3 == 0) {
            removal_hide(stream(), chosen, chosen);
        }
        uint64_t bytes;
        while (!size_count(stream(), &bytes)) {
            rig_settle();
        }
        for (uint64_t at = 1; at <= last; at++) {
            bytes -= sizes[at] * removal_kept(stream(), at, at + 1);
        }
        ck_assert_uint_eq(bytes, 0);
    }
}

/* --- compaction --- */

/* Let time pass, and run a pass if one is due then. */
static void compact_after(uint64_t ms)
{
    rig_settle(); /* a logd reads its clock once in a turn */
    rig_wait_ms(ms);
    stream()->compaction.not_before_ms = 0;
    do {
        compaction_turn(stream());
        rig_settle();
    } while (stream()->compaction.pass != NULL);
    stream()->compaction.not_before_ms = UINT64_MAX; /* only the test begins passes */
    rig_settle();                                    /* the pass may have ended in the last turn */
}

TEST(a_pass_keeps_young_records_and_those_without_a_key)
{
    STREAM(.per_key = 1, .compact_after_ms = HOUR_MS);
    put("a - a - b -c");
    compact_after(HOUR_MS / 2);
    put("a b");
    KEEPS("1 2 3 4 5 6 7 8");
    compact_after(HOUR_MS / 2 + 1);
    KEEPS("2 3 4 5 6 7 8");
    compact_after(HOUR_MS / 2 + 1); /* the records have not doubled */
    KEEPS("2 3 4 5 6 7 8");
    compact_after(HOUR_MS);
    KEEPS("2 4 6 7 8");
    compact_after(100 * HOUR_MS);
    ck_assert_uint_eq(*stream()->logd->count.passes, 2);
}

TEST(a_tombstone_expires_after_a_pass_and_takes_older_records_along)
{
    put("a a a a -a b b b b");
    rig_wait_ms(2 * HOUR_MS);
    STREAM(.per_key = 3, .tombstone_ms = HOUR_MS);
    compact_after(0);
    KEEPS("3 4 5 7 8 9");
    put("-b");
    compact_after(HOUR_MS / 2);
    KEEPS("3 4 5 8 9 10");
    rig_restart(1, false, 0);
    rig_restart(2, true, 0);
    rig_settle();
    elect(1);
    compact_after(HOUR_MS / 2 + 1000);
    KEEPS("8 9 10");
    elect(2);
    compact_after(0);
    put("b");
    compact_after(HOUR_MS / 2 + 1000);
    KEEPS("11");
}

TEST(no_tombstone_expires_behind_damaged_records)
{
    put("a -a b");
    STREAM(.per_key = 2, .tombstone_ms = HOUR_MS);
    compact_after(0);
    stream_mark_corrupt(stream(), 1, 1);
    ranges_set(stream()->corrupt, 1, 1, CORRUPT_LOST);
    tail_drop(stream()->logd->tail, &stream()->tail);
    compact_after(2 * HOUR_MS);
    KEEPS("1 2 3");
    ck_assert_uint_eq(*stream()->logd->count.passes_failed, 1);
    ranges_destroy(&stream()->corrupt);
    compact_after(0);
    KEEPS("3");
}

TEST(a_tombstone_stays_while_it_is_the_last_record)
{
    put("a -a");
    STREAM(.per_key = 1, .tombstone_ms = HOUR_MS);
    compact_after(0);
    compact_after(2 * HOUR_MS);
    compact_after(2 * HOUR_MS);
    KEEPS("2");
    ck_assert_uint_eq(*stream()->logd->count.passes, 2);
    put("b");
    compact_after(0);
    KEEPS("3");
}

TEST(a_short_compact_after_shortens_the_pause_of_a_large_stream)
{
    STREAM(.per_key = 1, .compact_after_ms = 1000);
    talk_expect(send_sized(span_of("a b c d e f g h"), 12000), 0);
    compact_after(2000);
    put("a");
    compact_after(2000);
    KEEPS("2 3 4 5 6 7 8 9");
}

TEST(keys_that_do_not_fit_are_compacted_in_parts)
{
    enum { KEYS = 2000 };
    LOCAL_BUF(keys);
    for (unsigned i = 0; i < 3 * KEYS; i++) {
        buf_printf(&keys, "%u ", i % KEYS);
    }
    talk_expect(send_sized(buf_span(&keys), 1), 0);
    stream()->logd->options.compaction_bytes = 32 << 10;
    for (uint64_t per_key = 2; per_key != 0; per_key--) {
        STREAM(.per_key = per_key);
        compact_after(0);
        ck_assert_uint_eq(removal_kept(stream(), 0, UINT64_MAX), per_key * KEYS);
        ck_assert_uint_eq(offset_set_skip(&rig_stream(1, RIG_STREAM)->removal.removed, 1),
                          (3 - per_key) * KEYS + 1);
    }
}
