/* Freezing a stream, reading its state, and giving that state to a copy. RIG_STREAM is first the
 * source and then the copy, as on the way back. */
#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "logd/base/kinds.h"
#include "logd/consumers/body.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/talk.h"

enum { CONSUMER = 5, OPEN = 0, CLOSING = 1, FROZEN = 2, HOUR_MS = 3600000 };

#define STREAM(...) configure((struct stream_spec_view){__VA_ARGS__})
#define GROUP(...)  spec_of((struct group_spec_view){.copied = true, __VA_ARGS__})
#define PLAIN       GROUP(.max_holes = 100)
#define WITH_DLQ    GROUP(WITH_MESSAGE(dlq, dlq_spec, .stream = span_of("dead")))
#define COPY        .copy_of = span_of("east")
#define NAME        .name = span_of("group-70")

static void publish_four(void)
{
    (void) talk_publish(0, 1, 4, 0);
    rig_settle();
}

static unsigned leader(void)
{
    return rig_log(RIG_STREAM)->leader;
}

static struct stream *led(void)
{
    return rig_stream(leader(), RIG_STREAM);
}

static struct group_state *group(void)
{
    return group_replicated(groups_find(led()->groups, TALK_GROUP)->group);
}

static void propose_spec(struct stream_spec_view spec)
{
    LOCAL_BUF(bytes);
    stream_spec_view_write(&bytes, &spec);
    rig_configure(RIG_STREAM, led()->version + 1, buf_span(&bytes));
    rig_flush(RIG_STREAM);
}

static void configure(struct stream_spec_view spec)
{
    propose_spec(spec);
    rig_settle();
}

static struct span spec_of(struct group_spec_view spec)
{
    static struct buf spec_bytes;
    buf_reset(&spec_bytes);
    group_spec_view_write(&spec_bytes, &spec);
    return buf_span(&spec_bytes);
}

static void ends(uint64_t ticket, int error)
{
    rig_settle();
    talk_expect(ticket, error);
}

static void join(struct span spec, int error)
{
    rig.delivery_count = 0;
    ends(talk_attach(leader(), CONSUMER, TALK_GROUP, spec), error);
}

static void pass_ms(uint64_t ms)
{
    rig_wait_ms(ms);
    rig_settle();
    logd_mark_dirty(led()->logd, led()); /* its timers follow another clock */
    rig_settle();
}

static void end_drain(void)
{
    (void) groups_configure(led()->groups, TALK_GROUP, span_of("group-70"),
                            GROUP(.drain_timeout_ms = 1), 1);
    while (rig.cancelled == 0) {
        rig_settle();
    }
}

/* A node that was restarted leads. */
static void fail_over(bool is_killed)
{
    unsigned next = (leader() + 1) % RIG_NODES;
    /* A copy follows the median of the wall clocks, which the rig's nodes do not exchange. */
    rig.node[next].hands.real_us = rig.node[leader()].hands.real_us;
    rig_restart(next, is_killed, 0);
    rig_step_down(RIG_STREAM, 0, true);
    rig_elect(RIG_STREAM, next);
    rig_settle();
}

static struct read_state_ok_view read_with(struct read_state_view request)
{
    LOCAL_BUF(ask);
    request.takes_jobs = true;
    read_state_view_write(&ask, &request);
    uint64_t ticket =
        rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_READ_STATE, RIG_STREAM, buf_span(&ask), NULL);
    talk_expect(ticket, 0);
    return read_state_ok_view(buf_span(&rig.answers[ticket].meta));
}

static struct read_state_ok_view read_part(struct span after)
{
    return read_with((struct read_state_view){.after = after});
}

static struct source_state_view read_since(struct span mark)
{
    struct read_state_view request = {WITH(known, mark), .takes_patches = true};
    return source_state_view(read_with(request).state);
}

static struct source_state_view read_state(void)
{
    return source_state_view(read_part(span_of("")).state);
}

static struct group_state_view group_in(struct source_state_view state)
{
    return group_state_view(
        copied_group_view(source_group_view(view_last_bytes(state.groups)).state).part);
}

/* Returns an error, or whether an entry was written. */
static int copy(struct source_state_view state)
{
    uint64_t index = 0;
    LOCAL_BUF(detail);
    int error = groups_copy(led()->groups, state.groups, state.age_ms, &index, &detail);
    rig_settle();
    return error != 0 ? error : index != 0;
}

static int copy_group(struct source_group_view source)
{
    LOCAL_BUF(state);
    VIEW_WRITE(&state, source_state, .groups_view = &source);
    return copy(source_state_view(buf_span(&state)));
}

static int copy_state(struct group_state_view state, struct copied_group_view part)
{
    LOCAL_BUF(bytes);
    LOCAL_BUF(outer);
    group_state_view_write(&bytes, &state);
    part.part = buf_span(&bytes);
    copied_group_view_write(&outer, &part);
    return copy_group((struct source_group_view){NAME, .state = buf_span(&outer)});
}

static void become_copy(struct span spec)
{
    STREAM(COPY);
    (void) groups_configure(led()->groups, TALK_GROUP, span_of("group-70"), spec, 1);
}

static uint64_t ask_with(uint16_t type, uint64_t subject, const struct buf *meta,
                         const struct buf *body)
{
    struct payload *payload CLOSED_BY(payload_unref) = payload_copy(buf_span(body));
    return rig_ask(leader(), type, subject, buf_span(meta),
                   &(struct slice){payload, payload_span(payload)});
}

/* The first publish of one producer. */
static uint64_t publish_keyed(void)
{
    LOCAL_BUF(meta);
    LOCAL_BUF(batch);
    VIEW_WRITE(&meta, log_publish, .producer = 7, .number = 1, .oldest = 1);
    batch_append(&batch, span_of("x"), span_of(""), span_of("key"), span_of(""));
    return ask_with(RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, RIG_STREAM, &meta, &batch);
}

/* --- freezing --- */

TEST(freeze_lets_consumers_finish_and_counts_no_failure)
{
    publish_four();
    join(PLAIN, 0);
    STREAM(.frozen = CLOSING);
    ends(talk_publish(0, 5, 1, 0), 0);
    ends(talk_ack(0, CONSUMER, 1, 3), 0);
    ck_assert(rig.cancelled == 0 && group()->delivered == 4);
    STREAM(.frozen = FROZEN);
    ck_assert_uint_eq(read_state().frozen, 0);
    end_drain();
    ck_assert_int_eq(rig.cancel_error, ERR_READ_ONLY);
    ck_assert_uint_ne(read_state().frozen, 0);
    ck_assert_uint_eq(attempt_view(view_last_bytes(group_in(read_state()).attempts)).failed, 0);
    join(PLAIN, ERR_READ_ONLY);
    STREAM(.frozen = OPEN);
    join(PLAIN, 0);
    ck_assert_uint_eq(rig.deliveries[0].first, 4);
}

TEST(freeze_refuses_changes_but_answers_a_stored_publish)
{
    publish_four();
    ends(publish_keyed(), 0);
    join(PLAIN, 0);
    ends(talk_ack(0, CONSUMER, 1, 5), 0);
    STREAM(.frozen = CLOSING);
    ends(talk_control(0, TALK_GROUP, RAILGUN__GROUP_CONTROL__OP__SET_FLOOR, 0), 0);
    STREAM(.frozen = FROZEN, .max_records = 1);
    pass_ms(HOUR_MS);
    ends(publish_keyed(), 0);
    ends(talk_publish(0, 6, 1, 0), ERR_READ_ONLY);
    ends(talk_purge(0, 3), ERR_READ_ONLY);
    ends(talk_control(0, TALK_GROUP, RAILGUN__GROUP_CONTROL__OP__SET_FLOOR, 0), ERR_READ_ONLY);
    ends(talk_dead_letters(0, TALK_GROUP, RAILGUN__DEAD_LETTERS__OP__REPLAY), ERR_READ_ONLY);
    ck_assert(led()->first_offset == 1 && led()->next_offset == 6);
    STREAM(.max_records = 1);
    while (led()->first_offset != 5) {
        rig_settle();
    }
}

TEST(freeze_takes_consumers_while_messages_are_held)
{
    publish_four();
    join(PLAIN, 0);
    STREAM(.frozen = CLOSING);
    ends(talk_publish(0, 5, 1, 0), 0);
    ends(talk_attach(0, CONSUMER + 1, TALK_GROUP, PLAIN), 0);
    ends(talk_ack(0, CONSUMER, 1, 4), 0);
    ck_assert(rig.cancelled == 2 && group()->delivered == 4);
    join(PLAIN, ERR_READ_ONLY);
}

static void join_as_jetstream(void)
{
    LOCAL_BUF(ask);
    VIEW_WRITE(&ask, log_attach, .consumer = CONSUMER, .group_id = TALK_GROUP,
               .group = span_of("group-70"), .spec = GROUP(.ack_wait_ms = HOUR_MS),
               .credit_messages = 4, .credit_bytes = 1 << 20, WITH(strict_deadlines, true));
    ends(rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, RIG_STREAM, buf_span(&ask), NULL), 0);
}

static void hold_and_begin_handover(void)
{
    publish_four();
    join_as_jetstream();
    while (ranges_total(group()->delayed) != 4) { /* young messages are not delayed yet */
        groups_keep_deadlines(led()->groups);
        pass_ms(1);
    }
}

static void acknowledge_and_expect_frozen(void)
{
    LOCAL_BUF(ack);
    VIEW_WRITE(&ack, ack, WITH_MESSAGE(ranges, offset_range, .first = 1, .last = 4), .sync = true,
               .late = true);
    ends(rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_ACK, CONSUMER, buf_span(&ack), NULL), 0);
    pass_ms(1);
    ck_assert_uint_ne(read_state().frozen, 0);
    ck_assert_uint_eq(group_in(read_state()).floor, 4);
}

TEST(freeze_waits_for_kept_deadlines_during_a_handover)
{
    hold_and_begin_handover();
    STREAM(.frozen = FROZEN);
    ck_assert_uint_eq(read_state().frozen, 0);
    acknowledge_and_expect_frozen();
}

TEST(freeze_waits_for_kept_deadlines_under_a_new_leader)
{
    unsigned next = (leader() + 1) % RIG_NODES;
    hold_and_begin_handover();
    rig_step_down(RIG_STREAM, 0, true);
    rig_elect(RIG_STREAM, next); /* without a restart, which would make it wait, too */
    rig_settle();
    STREAM(.frozen = FROZEN);
    ck_assert_uint_eq(read_state().frozen, 0);
    join_as_jetstream();
    acknowledge_and_expect_frozen();
}

TEST(freeze_stays_finished_under_a_new_leader_despite_delayed_messages)
{
    hold_and_begin_handover();
    STREAM(.frozen = FROZEN);
    while (read_state().frozen == 0) {
        pass_ms(1000);
    }
    fail_over(false);
    ck_assert_uint_eq(ranges_total(group()->delayed), 4);
    ck_assert_uint_ne(read_state().frozen, 0);
}

static uint64_t commit_alone(uint64_t floor)
{
    LOCAL_BUF(ask);
    VIEW_WRITE(&ask, log_group_control, .group_id = TALK_GROUP, .spec = PLAIN,
               WITH_MESSAGE(control, group_control, .group = span_of("group-70"),
                            .op = RAILGUN__GROUP_CONTROL__OP__SET_FLOOR, .floor = floor,
                            .reads_alone = true));
    return rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL, RIG_STREAM, buf_span(&ask),
                   NULL);
}

TEST(freeze_has_each_commit_that_it_confirms)
{
    publish_four();
    STREAM(.frozen = CLOSING);
    ends(commit_alone(1), 0);
    STREAM(.frozen = FROZEN);
    ck_assert_uint_eq(read_state().frozen, 0);
    uint64_t last = commit_alone(4);
    ck_assert_uint_eq(read_state().frozen, 0);
    ends(last, 0);
    ck_assert(read_state().frozen != 0 && group_in(read_state()).floor == 4);
    ends(commit_alone(3), ERR_READ_ONLY);
}

TEST(freeze_takes_no_late_commit_under_a_new_leader)
{
    publish_four();
    ends(commit_alone(1), 0);
    STREAM(.frozen = FROZEN);
    ends(commit_alone(2), 0);
    fail_over(true);
    ends(commit_alone(3), ERR_READ_ONLY);
    ck_assert(read_state().frozen != 0 && group_in(read_state()).floor == 2);
}

TEST(freeze_stops_the_expiry_of_keys)
{
    publish_four();
    ends(publish_keyed(), 0);
    STREAM(.frozen = FROZEN, .table = true, .per_key = 1, .max_age_ms = 1000, .tombstone_ms = 1000);
    pass_ms(HOUR_MS);
    pass_ms(HOUR_MS);
    ck_assert(led()->next_offset == 6 && read_state().removed.size == 0);
}

TEST(freeze_waits_for_entries_after_its_own)
{
    publish_four();
    join(PLAIN, 0);
    ends(talk_ack(0, CONSUMER, 1, 4), 0);
    for (int i = 0; i < 2; i++) {
        STREAM(.frozen = CLOSING);
        propose_spec((struct stream_spec_view){.frozen = FROZEN});
        uint64_t ticket =
            i == 0 ? talk_publish(0, 5, 1, 0)
                   : talk_control(0, TALK_GROUP, RAILGUN__GROUP_CONTROL__OP__SET_FLOOR, 0);
        rig_commit(RIG_STREAM, 1);
        rig_apply(0, RIG_STREAM, UINT64_MAX);
        ck_assert(led()->frozen_index != 0 && read_state().frozen == 0);
        rig_flush(RIG_STREAM);
        ck_assert_uint_eq(read_state().frozen, 0);
        ends(ticket, 0);
        ck_assert_uint_ne(read_state().frozen, 0);
    }
}

TEST(freeze_waits_for_dead_letters)
{
    publish_four();
    join(GROUP(WITH_MESSAGE(dlq, dlq_spec, .stream = span_of("missing"))), 0);
    ends(talk_ack(0, CONSUMER, 1, 2), 0);
    ends(talk_nack(0, CONSUMER, 3, 4, 0, true), 0);
    STREAM(.frozen = FROZEN);
    ck_assert(rig.cancelled == 1 && read_state().frozen == 0);
    ck_assert_uint_eq(group_in(read_state()).floor, 2);
    struct group_state_view whole = group_in(read_since(span_of("")));
    ck_assert(whole.floor == 2 && whole.acked.count == 0 && whole.dying.count == 0);
}

TEST(freeze_waits_for_outputs)
{
    publish_four();
    LOCAL_BUF(meta);
    LOCAL_BUF(txn);
    LOCAL_BUF(batch);
    join(PLAIN, 0);
    members_find(led()->logd->members, &rig.link[0], CONSUMER)->share.is_transactional = true;
    batch_append(&batch, span_of("x"), span_of(""), span_of(""), span_of(""));
    VIEW_WRITE(
        &meta, log_txn, .revision = 7,
        WITH_MESSAGE(targets, log_target, .log_group = 2000, .stream_id = uuid_span(&led()->id)));
    VIEW_WRITE(&txn, txn, WITH_MESSAGE(ranges, offset_range, .first = 1, .last = 4),
               WITH_MESSAGE(outputs, output, .batch = buf_span(&batch)));
    (void) ask_with(RAILGUN__BUS_TYPE__BUS_LOG_TXN, CONSUMER, &meta, &txn);
    STREAM(.frozen = FROZEN);
    end_drain();
    ck_assert(rig.cancelled == 1 && read_state().frozen == 0);
    ck_assert(group()->floor == 4 && group_in(read_state()).floor == 0);
    STREAM(.retention = RAILGUN__STREAM_SPEC__RETENTION__ACKED);
    struct source_state_view owing = read_since(span_of(""));
    ck_assert(group_in(owing).floor == 0 && owing.keep_from == 1);
    outbox_clear(&led()->outbox);
    ck_assert_uint_eq(group_in(read_since(owing.mark)).floor, 4);
}

static void transact(uint32_t op, uint64_t producer, uint64_t number, int error)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, transact, .op = op,
               WITH_MESSAGE(transaction, transaction, .producer = producer, .number = number));
    ends(rig_ask(0, RAILGUN__BUS_TYPE__BUS_LOG_TRANSACT, RIG_STREAM, buf_span(&meta), NULL), error);
}

TEST(freeze_waits_for_kafka_transactions_and_opens_none)
{
    publish_four();
    STREAM(.frozen = CLOSING); /* now the gateway decides */
    transact(RAILGUN__TRANSACT__OP__OPEN, 1, 1, 0);
    STREAM(.frozen = FROZEN);
    transact(RAILGUN__TRANSACT__OP__OPEN, 2, 1, ERR_READ_ONLY);
    transact(RAILGUN__TRANSACT__OP__OPEN, 1, 2, ERR_READ_ONLY);
    ck_assert_uint_eq(read_state().frozen, 0);
    transact(RAILGUN__TRANSACT__OP__COMMIT, 1, 1, 0);
    ck_assert_uint_ne(read_state().frozen, 0);
}

TEST(freeze_keeps_its_number_until_it_is_undone)
{
    publish_four();
    STREAM(.frozen = FROZEN);
    uint64_t number = read_state().frozen;
    STREAM(.frozen = FROZEN);
    for (int i = 0; i < 2; i++) {
        fail_over(i == 0);
        ck_assert_uint_eq(read_state().frozen, number);
    }
    STREAM(.frozen = OPEN);
    STREAM(.frozen = FROZEN);
    ck_assert_uint_gt(read_state().frozen, number);
}

/* --- the groups of a copy --- */

TEST(copied_group_continues_with_acks_delays_and_dead_letters)
{
    publish_four();
    join(WITH_DLQ, 0);
    ends(talk_nack(0, CONSUMER, 1, 1, HOUR_MS, false), 0);
    ends(talk_nack(0, CONSUMER, 2, 2, 0, true), 0);
    ends(talk_ack(0, CONSUMER, 3, 4), 0);
    struct source_state_view floors = read_state();
    STREAM(.frozen = FROZEN);
    struct source_state_view whole = read_state();
    ck_assert(whole.frozen != 0 && group_in(whole).has_key_seed);
    pass_ms(UINT64_C(2) * HOUR_MS); /* the copy has another clock */
    STREAM(COPY);
    ck_assert_int_eq(copy(floors), 1);
    ck_assert_uint_eq(group()->dead.dead.total, 0);
    ck_assert_int_eq(copy(whole), 1);
    fail_over(false);
    ck_assert_int_eq(copy(whole), 0);
    join(WITH_DLQ, ERR_READ_ONLY);
    STREAM(.frozen = OPEN);
    join(WITH_DLQ, 0);
    ck_assert_uint_eq(rig.delivery_count, 0);
    pass_ms(HOUR_MS + 1000);
    ck_assert(rig.delivery_count == 1 && rig.deliveries[0].last == 1);
    ck_assert_uint_eq(dead_list_from(&group()->dead.dead, 0)->dlq_log_group, RIG_DEAD);
    STREAM(COPY);
    ck_assert_int_eq(copy(whole), 1);
}

TEST(copied_group_finds_dead_letter_streams_by_name)
{
    publish_four();
    become_copy(WITH_DLQ);
    for (int i = 0; i < 2; i++) {
        struct buried_view letter = {
            .first = 1, .last = 1, .dlq_first = 1, .dlq_log_group = RIG_STREAM};
        struct copied_dlq_view dlq = {.log_group = RIG_STREAM,
                                      .name = span_of(i == 0 ? "missing" : "dead")};
        ck_assert_int_eq(copy_state((struct group_state_view){.floor = 1, .dead_view = &letter},
                                    (struct copied_group_view){.dlqs_view = &dlq}),
                         1);
        ck_assert_uint_eq(dead_list_from(&group()->dead.dead, 0)->dlq_log_group,
                          i == 0 ? UINT64_MAX / 2 : RIG_DEAD);
    }
}

TEST(copied_group_finds_the_keys_that_were_passed_over)
{
    publish_four();
    LOCAL_BUF(meta);
    struct span spec = GROUP(.mode = RAILGUN__GROUP_SPEC__MODE__MODE_KEYED);
    struct group_state_view state = {
        .floor = 5,
        .key_seed = 99,
        WITH_MESSAGE(behind, behind, .key = group_key_hash(span_of("key"), 99), .offset = 5)};
    ends(publish_keyed(), 0);
    become_copy(spec);
    ck_assert_int_eq(copy_state(state, (struct copied_group_view){0}), 1);
    STREAM(.frozen = OPEN);
    fail_over(false);
    VIEW_WRITE(&meta, log_attach, .consumer = CONSUMER, .group_id = TALK_GROUP,
               .group = span_of("group-70"), .takes_skips = true, .credit_messages = 9,
               .credit_bytes = 999);
    ends(rig_ask(leader(), RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, RIG_STREAM, buf_span(&meta), NULL),
         0);
    ck_assert(rig.delivery_count == 1 && rig.deliveries[0].first == 5);
}

TEST(copied_group_fences_old_owners_and_doubts_the_receiver_of_a_push)
{
    publish_four();
    become_copy(GROUP(.mode = RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE,
                      WITH_MESSAGE(push, push_spec, .url = span_of("http://localhost"))));
    struct group_state_view state = {
        WITH_MESSAGE(epoch, epoch, .epoch = 7),
        WITH_MESSAGE(note, group_note, WITH_MESSAGE(push, push_report, .agreed = 1))};
    ck_assert_int_eq(copy_state(state, (struct copied_group_view){0}), 1);
    ck_assert_uint_gt(group()->epoch.epoch, GROUP_EPOCH_REPAIR);
    struct push_report_view report =
        push_report_view(group_note_view(buf_span(&group()->note)).push);
    ck_assert(report.agreed == 0 && report.foreign);
}

TEST(copied_group_takes_a_floor_but_a_local_one_does_not)
{
    publish_four();
    become_copy(PLAIN);
    join(PLAIN, ERR_READ_ONLY);
    ck_assert_int_eq(copy_group((struct source_group_view){NAME}), 0);
    ck_assert_int_eq(copy_group((struct source_group_view){NAME, .floor = 5}), ERR_BAD_REQUEST);
    ck_assert_int_eq(copy_group((struct source_group_view){NAME, .floor = 2}), 1);
    ck_assert_uint_eq(group()->floor, 2);
    ends(talk_attach(0, CONSUMER, 71, span_of("")), 0);
    ck_assert_int_eq(
        copy_group((struct source_group_view){.name = span_of("group-71"), .floor = 2}), ERR_AGAIN);
    groups_trim(led()->groups, 5, false);
    ck_assert(group()->floor == 4 && group()->gap_records == 0);
}

TEST(copied_group_may_be_beyond_the_end_with_nothing_pending_there)
{
    publish_four();
    become_copy(PLAIN);
    const struct group_state_view pending = {.floor = 2, .delivered = 9};
    const struct group_state_view ahead = {.floor = 9};
    const struct group_state_view uncovered = {
        WITH_MESSAGE(windows, offset_range, .first = 7, .last = 7)};
    const struct copied_group_view whole = {.sum = 1};
    const struct copied_group_view patch = {.sum = 2, .is_patch = true};
    ck_assert_int_eq(copy_state(pending, whole), ERR_BAD_REQUEST);
    ck_assert_int_eq(copy_state(ahead, whole), 1);
    ck_assert_int_eq(copy_state(uncovered, patch), ERR_BAD_REQUEST);
    ck_assert_int_eq(copy_state((struct group_state_view){.delivered = 9}, patch), 1);
    fail_over(false);
    ck_assert_uint_eq(group()->floor, 9);
}

TEST(copied_group_that_fails_is_named_and_stops_no_other)
{
    publish_four();
    become_copy(PLAIN);
    uint64_t index;
    LOCAL_BUF(state);
    LOCAL_BUF(detail);
    VIEW_WRITE(&state, source_state, WITH_MESSAGE(groups, source_group, NAME, .floor = 5));
    VIEW_WRITE(&state, source_state, WITH_MESSAGE(groups, source_group, .name = span_of("odd")));
    VIEW_WRITE(&state, source_state, WITH_MESSAGE(groups, source_group, NAME, .floor = 2));
    struct view_list groups = source_state_view(buf_span(&state)).groups;
    ck_assert_int_eq(groups_copy(led()->groups, groups, 0, &index, &detail), ERR_AGAIN);
    rig_settle();
    ck_assert_ptr_nonnull(strstr(buf_text(&detail), "'odd'"));
    ck_assert_uint_eq(group()->floor, 2);
}

TEST(copied_group_changes_only_with_its_last_part)
{
    publish_four();
    enum { RECORDS = 40000, BATCH = 1000 };
    join(PLAIN, 0);
    ends(talk_ack(0, CONSUMER, 1, 4), 0);
    struct source_state_view floors = read_state();
    STREAM(.frozen = CLOSING);
    for (uint64_t i = 0; i < RECORDS; i += BATCH) {
        (void) talk_publish(0, i, BATCH, 0);
    }
    STREAM(.frozen = FROZEN);
    for (uint64_t offset = 6; offset <= RECORDS; offset += 2) {
        group_state_ack(group(), offset, offset);
    }
    struct read_state_ok_view first = read_part(span_of(""));
    struct source_state_view last = source_state_view(read_part(first.next).state);
    ck_assert(source_state_view(first.state).frozen == 0 && last.frozen != 0);
    STREAM(.frozen = OPEN);
    STREAM(.frozen = FROZEN);
    ck_assert_uint_eq(source_state_view(read_part(first.next).state).frozen, 0);
    STREAM(COPY);
    ck_assert_int_eq(copy(floors), 1);
    ck_assert_int_eq(copy(last), ERR_DIFFERS);
    ck_assert_int_eq(copy(source_state_view(first.state)), 1);
    fail_over(false);
    ck_assert(group()->floor == 4 && ranges_count(group()->acked) == 0);
    ck_assert_int_eq(copy(last), 1);
    ck_assert_uint_eq(ranges_count(group()->acked), RECORDS / 2 - 2);
    ck_assert_int_eq(copy(source_state_view(first.state)), 0);
}

/* --- while the source runs --- */

TEST(running_source_sends_whole_groups_but_only_once)
{
    publish_four();
    join(WITH_DLQ, 0);
    ends(talk_nack(0, CONSUMER, 1, 1, HOUR_MS, false), 0);
    ends(talk_nack(0, CONSUMER, 2, 2, 0, true), 0);
    ends(talk_ack(0, CONSUMER, 3, 4), 0);
    struct source_state_view whole = read_since(span_of(""));
    struct stream_end_view need = stream_end_view(view_last_bytes(whole.needs));
    ck_assert(span_is(need.stream, "dead") && need.end == 2);
    pass_ms(HOUR_MS / 2);
    struct source_state_view idle = read_since(whole.mark);
    ck_assert(idle.same_groups && idle.groups.count == 0 && idle.needs.count == 0);
    fail_over(false);
    ck_assert_uint_eq(read_since(idle.mark).groups.count, 1);
    ck_assert_uint_eq(ranges_total(led()->outbox.fed), 1);
    STREAM(COPY);
    whole.age_ms = HOUR_MS / 2;
    ck_assert_int_eq(copy(whole), 1);
    struct range delay;
    ck_assert(ranges_lowest(group()->delayed, &delay) && group()->dead.dead.total == 1);
    ck_assert_uint_eq((delay.value - stream_wait_ms(led()) + 30000) / 60000, 30);
}

static void encode_positions(struct buf *out)
{
    struct group_state state = *group();
    state.key_seed = state.copied_sum = 0;
    state.holders = (struct group_holders){0};
    group_state_encode(&state, out);
}

static void apply_random_change(struct prng *prng, uint64_t end)
{
    const uint32_t fields[] = {ENTRY_ACKS__OF_GROUP__ACKED, ENTRY_ACKS__OF_GROUP__ATTEMPTS,
                               ENTRY_ACKS__OF_GROUP__DEAD, ENTRY_ACKS__OF_GROUP__REPLAYED,
                               ENTRY_ACKS__OF_GROUP__DROPPED};
    uint32_t field = fields[prng_below(prng, sizeof(fields) / sizeof(*fields))];
    uint64_t first = 1 + prng_below(prng, end);
    uint64_t last = first + prng_below(prng, 6);
    LOCAL_BUF(acks);
    LOCAL_BUF(entry);
    range_append(&acks, field, first, last);
    VIEW_WRITE(&acks, entry_acks__of_group, .group_id = TALK_GROUP,
               WITH_MESSAGE(buried, buried, .first = field == fields[2] ? first : end + 9,
                            .last = field == fields[2] ? last : end + 9, .dlq_first = first,
                            .dlq_log_group = RIG_DEAD));
    pb_append_bytes(&entry, ENTRY_ACKS__GROUPS, buf_span(&acks));
    struct groups *groups = led()->groups;
    ck_assert_int_eq(groups_apply(groups, LOG_KIND_ACKS, groups->acks_applied, buf_span(&entry)),
                     0);
}

TEST(running_source_sends_a_large_group_as_a_snapshot_and_then_patches)
{
    enum { RECORDS = 40000, BATCH = 1000, BUSY = 150, ROUNDS = 12, CHANGES = 8 };
    struct source_state_view patches[ROUNDS];
    struct prng prng;
    LOCAL_BUF(theirs);
    LOCAL_BUF(ours);
    prng_init(&prng, test_seed());
    publish_four();
    join(WITH_DLQ, 0);
    ends(talk_ack(0, CONSUMER, 1, 4), 0);
    STREAM(.frozen = CLOSING);
    for (uint64_t i = 0; i < RECORDS; i += BATCH) {
        (void) talk_publish(0, i, BATCH, 0);
    }
    rig_settle();
    group_follow(groups_find(led()->groups, TALK_GROUP)->group);
    for (uint64_t offset = BUSY; offset <= RECORDS; offset += 2) {
        group_state_ack(group(), offset, offset);
    }
    struct read_state_ok_view first = read_with((struct read_state_view){.has_known = true});
    for (int i = 0; i < ROUNDS; i++) {
        for (int k = 0; k < CHANGES; k++) {
            apply_random_change(&prng, BUSY);
        }
        patches[i] = read_since(i != 0 ? patches[i - 1].mark : source_state_view(first.state).mark);
        ck_assert_uint_lt(patches[i].encoded.size, 2000);
    }
    struct read_state_ok_view last =
        read_with((struct read_state_view){.has_known = true, .after = first.next});
    ck_assert(first.next.size != 0 && last.next.size == 0);
    encode_positions(&theirs);
    STREAM(COPY);
    ck_assert_int_eq(copy(patches[0]), ERR_DIFFERS);
    ck_assert_int_eq(copy(source_state_view(first.state)), 1);
    ck_assert_int_eq(copy(source_state_view(last.state)), 1);
    for (int i = 0; i < ROUNDS; i++) {
        ck_assert_int_eq(copy(patches[i]), 1);
    }
    fail_over(true);
    encode_positions(&ours);
    ck_assert(span_equal(buf_span(&ours), buf_span(&theirs)));
}
