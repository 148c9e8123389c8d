/* Stamped changes that are sent again: after a lost answer, to another leader, and after restarts.
 * The stream has ten records with the IDs "id-1" to "id-10", and CONSUMER holds them. */
#include <string.h>

#include "common/base/err.h"
#include "common/wire/batch.h"
#include "common/wire/client.pb-c.h"
#include "logd/append/append.h"
#include "logd/catalog/parking.h"
#include "logd/recovery/snapshot.h"
#include "logd/stream/repeats.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/talk.h"

#define TYPE(name) RAILGUN__BUS_TYPE__BUS_LOG_##name
#define OP(name)   RAILGUN__GROUP_CONTROL__OP__##name

enum { CONSUMER = 5, OTHER = 6, ORIGIN = 77, OTHER_ORIGIN = 88, LIFE_MS = 9000 };

static uint8_t lease[16];

static unsigned leader(void)
{
    return rig_log(RIG_STREAM)->leader;
}

static struct stream *stream(void)
{
    return rig_stream(leader(), RIG_STREAM);
}

static struct span reply_of(uint64_t ticket)
{
    return buf_span(&rig.answers[ticket].meta);
}

static void begin(bool is_queue)
{
    LOCAL_BUF(spec);
    LOCAL_BUF(group);
    VIEW_WRITE(&spec, stream_spec, WITH_MESSAGE(dedup, dedup_spec, WITH(mode, 1)),
               .queue = is_queue);
    rig_end();
    rig_begin(buf_span(&spec));
    (void) talk_publish(0, 1, 10, 1);
    VIEW_WRITE(&group, group_spec, .queue = is_queue);
    if (!is_queue) {
        VIEW_WRITE(&group, group_spec, WITH_MESSAGE(dlq, dlq_spec, .stream = span_of("dead")));
    }
    uint64_t attach = talk_attach(0, CONSUMER, TALK_GROUP, buf_span(&group));
    rig_settle();
    talk_expect(attach, 0);
}

/* Stamp the next request. It has arrived at frontd `age_ms` ago. */
static void stamp_aged(uint64_t origin, uint64_t number, bool again, uint64_t age_ms)
{
    rig.stamp = (struct stamp){.origin = origin,
                               .number = number,
                               .oldest = 1,
                               .again = again,
                               .life_ms = LIFE_MS,
                               .patience_ms = LIFE_MS,
                               .term = leader() != RIG_NOBODY ? rig_log(RIG_STREAM)->term : 0};
    rig.deadline_ms = rig_now_ms() + LIFE_MS - age_ms;
}

static void stamp(bool again)
{
    stamp_aged(ORIGIN, 1, again, 0);
}

static void hand_over(unsigned node, uint64_t kept)
{
    rig_step_down(RIG_STREAM, kept, true);
    rig_elect(RIG_STREAM, node);
    rig_settle();
}

static uint64_t ask(uint16_t type, const struct buf *meta)
{
    return rig_ask(leader(), type, RIG_STREAM, buf_span(meta), NULL);
}

/* --- the changes --- */

static uint64_t purge(void)
{
    return talk_purge(leader(), 0);
}

static uint64_t remove_three(void)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, remove, WITH_MESSAGE(ranges, offset_range, .first = 2, .last = 4));
    return ask(TYPE(REMOVE), &meta);
}

static uint64_t forget(void)
{
    return talk_forget_id(leader(), 5);
}

static uint64_t pause_group(void)
{
    return talk_control(leader(), TALK_GROUP, OP(PAUSE), 0);
}

static uint64_t release(void)
{
    return talk_control(leader(), TALK_GROUP, OP(RELEASE), 0);
}

static void reject_two(void)
{
    (void) talk_nack(0, CONSUMER, 1, 2, 0, true);
}

static uint64_t drop_letters(void)
{
    return talk_dead_letters(leader(), TALK_GROUP, RAILGUN__DEAD_LETTERS__OP__DROP);
}

static void detach(void)
{
    (void) rig_ask(0, TYPE(DETACH), CONSUMER, span_of(""), NULL);
}

static uint64_t control_queue(uint32_t op)
{
    LOCAL_BUF(spec);
    LOCAL_BUF(meta);
    VIEW_WRITE(&spec, group_spec, .queue = true);
    VIEW_WRITE(&meta, log_group_control, .group_id = TALK_GROUP, .spec = buf_span(&spec),
               WITH_MESSAGE(control, group_control, WITH(op, op)));
    return ask(TYPE(GROUP_CONTROL), &meta);
}

static uint64_t discard(void)
{
    return control_queue(OP(DISCARD));
}

static void take_lease(void)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_detach, .lease = true);
    uint64_t ticket = rig_ask(0, TYPE(DETACH), CONSUMER, buf_span(&meta), NULL);
    rig_settle();
    struct span given = cancel_ok_view(reply_of(ticket)).lease;
    ck_assert_uint_eq(given.size, sizeof(lease));
    memcpy(lease, given.data, given.size);
}

static uint64_t settle_one(void)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_settle, .group_id = TALK_GROUP,
               WITH_MESSAGE(settle, settle, WITH(op, RAILGUN__SETTLE__OP__ACK),
                            WITH_MESSAGE(receipts, receipt,
                                         .lease = span_make(lease, sizeof(lease)), .offset = 1)));
    return ask(TYPE(SETTLE), &meta);
}

static uint64_t commit_leased(void)
{
    LOCAL_BUF(meta);
    LOCAL_BUF(batch);
    LOCAL_BUF(txn);
    struct uuid id = {{(uint8_t) RIG_DEAD, 0x77}};
    VIEW_WRITE(
        &meta, log_txn, .revision = 7, .group_id = TALK_GROUP,
        WITH_MESSAGE(targets, log_target, .log_group = RIG_DEAD, .stream_id = uuid_span(&id)));
    batch_append(&batch, span_of("output"), span_of(""), span_of(""), span_of(""));
    VIEW_WRITE(
        &txn, txn,
        WITH_MESSAGE(receipts, receipt, .lease = span_make(lease, sizeof(lease)), .offset = 1),
        WITH_MESSAGE(outputs, output, .batch = buf_span(&batch)));
    struct payload *body CLOSED_BY(payload_unref) = payload_copy(buf_span(&txn));
    return rig_ask(leader(), TYPE(TXN_LEASED), RIG_STREAM, buf_span(&meta),
                   &(struct slice){body, payload_span(body)});
}

static const struct change {
    uint64_t (*send)(void);
    uint32_t field; /* of the reply; a second effect would give another number */
    uint64_t number;
    void (*prepare)(void);
    bool is_queue;
} CHANGES[] = {
    {.send = purge, PURGE_OK__PURGED, 10},
    {.send = remove_three, REMOVE_OK__REMOVED, 3},
    {.send = forget, DEDUP_OK__FORGOTTEN, 1},
    {.send = pause_group, GROUP_CONTROL_OK__CHANGED, 1},
    {.send = release, GROUP_CONTROL_OK__RELEASED, 10},
    {.send = drop_letters, DEAD_LETTERS_OK__CHANGED, 2, reject_two},
    {.send = discard, GROUP_CONTROL_OK__CHANGED, 1, detach, true},
    {.send = settle_one, SETTLE_OK__CODES, 0, take_lease},
    {.send = commit_leased, 1, 0, take_lease},
};

static void begin_for(const struct change *change)
{
    begin(change->is_queue);
    if (change->prepare != NULL) {
        change->prepare();
        rig_settle();
    }
}

static void expect_result(const struct change *change, bool again)
{
    stamp(again);
    uint64_t ticket = change->send();
    rig_settle();
    talk_expect(ticket, 0);
    ck_assert_uint_eq(talk_number(ticket, change->field), change->number);
}

static void expect_no_effect(const struct change *change)
{
    stamp(true);
    uint64_t ticket = change->send();
    talk_expect(ticket, 0); /* so it has waited for no entry */
    ck_assert_uint_eq(talk_number(ticket, change->field), change->number);
}

/* --- repeats --- */

TEST(a_repeat_gets_the_first_result_from_each_leader_and_after_restarts)
{
    for (size_t i = 0; i < sizeof(CHANGES) / sizeof(CHANGES[0]); i++) {
        const struct change *change = &CHANGES[i];
        begin_for(change);
        expect_result(change, false);
        expect_no_effect(change);
        rig_restart(1, true, 0);  /* it replays the entry */
        rig_restart(2, false, 0); /* it loads the result from its database */
        for (unsigned node = 1; node < RIG_NODES; node++) {
            hand_over(node, 0);
            expect_no_effect(change);
        }
    }
}

TEST(a_change_whose_entry_was_cut_is_carried_out_by_the_next_leader)
{
    for (size_t i = 0; i < sizeof(CHANGES) / sizeof(CHANGES[0]); i++) {
        const struct change *change = &CHANGES[i];
        if (change->send == release) {
            continue; /* the next leader has no consumer */
        }
        begin_for(change);
        stamp(false);
        uint64_t first = change->send();
        rig_flush(RIG_STREAM);
        hand_over(1, 0);
        talk_expect(first, change->send == commit_leased ? ERR_TIMEOUT : ERR_NOT_LEADER);
        expect_result(change, true);
        hand_over(0, 0);
        expect_no_effect(change);
    }
}

TEST(a_repeat_is_told_to_ask_again_while_the_first_attempt_is_under_way)
{
    for (size_t i = 0; i < sizeof(CHANGES) / sizeof(CHANGES[0]); i++) {
        begin_for(&CHANGES[i]);
        stamp(false);
        uint64_t first = CHANGES[i].send();
        stamp(true);
        uint64_t second = CHANGES[i].send();
        talk_expect(second, ERR_TIMEOUT);
        ck_assert_uint_ne(error_view(reply_of(second)).retry_after_ms, 0);
        rig_settle();
        talk_expect(first, 0);
        expect_no_effect(&CHANGES[i]);
    }
}

TEST(a_full_disk_takes_a_stamped_purge_and_seek)
{
    begin(false);
    rig.is_full = true;
    stamp(false);
    uint64_t seek = talk_control(0, TALK_GROUP, OP(SEEK), 5);
    stamp_aged(ORIGIN, 2, false, 0);
    uint64_t purged = purge();
    rig_settle();
    ck_assert_uint_eq(talk_number(seek, GROUP_CONTROL_OK__FLOOR), 4);
    ck_assert_uint_eq(talk_number(purged, PURGE_OK__PURGED), 10);
}

TEST(a_repeated_transaction_is_answered_only_when_its_output_is_stored)
{
    begin(false);
    take_lease();
    rig_settle();
    stamp(false);
    uint64_t first = commit_leased();
    rig_step_down(RIG_STREAM, rig_open_count(RIG_STREAM), true);
    talk_expect(first, ERR_TIMEOUT);
    ck_assert_uint_ne(error_view(reply_of(first)).retry_after_ms, 0);
    rig_elect(RIG_STREAM, 1);
    stamp(true);
    uint64_t second = commit_leased();
    ck_assert(talk_is_open(second));
    stamp(true);
    uint64_t third = commit_leased();
    talk_expect(second, ERR_TIMEOUT);
    rig_settle();
    talk_expect(third, 0);
    ck_assert_uint_eq(stream_next_offset(rig_stream(0, RIG_DEAD)), 2);
}

TEST(a_repeated_attach_joins_and_is_still_told_that_it_created_the_group)
{
    begin(false);
    stamp(false);
    (void) talk_attach(0, OTHER, TALK_GROUP + 1, span_of(""));
    hand_over(1, rig_open_count(RIG_STREAM));
    stamp(true);
    uint64_t again = talk_attach(1, OTHER, TALK_GROUP + 1, span_of(""));
    stamp_aged(ORIGIN, 2, false, 0);
    uint64_t later = talk_attach(1, OTHER + 1, TALK_GROUP + 1, span_of(""));
    ck_assert_uint_eq(talk_number(again, CONSUME_OK__CREATED), 1);
    ck_assert_uint_ne(talk_number(again, CONSUME_OK__MEMBER), 0);
    talk_expect(later, 0);
    ck_assert_uint_eq(talk_number(later, CONSUME_OK__CREATED), 0);
}

TEST(the_end_of_a_queue_is_answered_with_its_counts_after_the_stream_was_deleted)
{
    begin(true);
    detach();
    stamp(false);
    (void) control_queue(OP(END));
    rig_settle();
    stream_set_closed(stream(), true);
    talk_expect(control_queue(OP(END)), ERR_STREAM_DELETED);
    stamp(true);
    uint64_t again = control_queue(OP(END));
    talk_expect(again, 0);
    ck_assert_uint_eq(queue_counts_view(group_control_ok_view(reply_of(again)).queue).ready, 10);
}

TEST(a_resume_does_not_overtake_the_pause_that_gives_a_group_its_position)
{
    begin(false);
    uint64_t tickets[2];
    for (unsigned i = 0; i < 2; i++) {
        LOCAL_BUF(meta);
        VIEW_WRITE(&meta, log_group_control, .group_id = TALK_GROUP + 1, WITH(spec, span_of("")),
                   WITH_MESSAGE(control, group_control, .group = span_of("new"),
                                WITH(op, i == 0 ? OP(PAUSE) : OP(RESUME))));
        tickets[i] = ask(TYPE(GROUP_CONTROL), &meta);
    }
    rig_settle();
    ck_assert_uint_eq(talk_number(tickets[0], GROUP_CONTROL_OK__CHANGED), 1);
    ck_assert_uint_eq(talk_number(tickets[1], GROUP_CONTROL_OK__CHANGED), 1);
}

TEST(a_refusal_is_not_kept_and_an_attempt_for_another_term_does_nothing)
{
    begin(false);
    stamp(false);
    talk_expect(talk_purge(0, 12), ERR_OUT_OF_RANGE);
    stamp(false);
    struct stamp early = rig.stamp;
    rig.stamp = (struct stamp){0};
    (void) talk_publish(0, 11, 5, 0);
    rig_settle();
    hand_over(1, 0);
    hand_over(0, 0);
    rig.stamp = early;
    talk_expect(talk_purge(0, 12), ERR_NOT_LEADER);
    stamp(true);
    uint64_t again = talk_purge(0, 12);
    rig_settle();
    ck_assert_uint_eq(talk_number(again, PURGE_OK__PURGED), 11);
}

TEST(a_result_is_logged_even_if_a_request_without_a_stamp_follows_it)
{
    begin(false);
    (void) pause_group();
    rig_flush(RIG_STREAM);
    stamp(false);
    (void) pause_group(); /* these two change nothing */
    uint64_t unstamped = pause_group();
    rig_settle();
    talk_expect(unstamped, 0);
    (void) talk_control(leader(), TALK_GROUP, OP(RESUME), 0);
    rig_settle();
    expect_no_effect(&(struct change){.send = pause_group, GROUP_CONTROL_OK__CHANGED, 0});
}

/* --- late changes --- */

TEST(a_change_that_waits_beyond_its_deadline_does_nothing)
{
    begin(false);
    rig_log(RIG_STREAM)->is_transferring = true;
    rig.deadline_ms = rig_now_ms() + 100;
    uint64_t publish = talk_publish(0, 11, 1, 0);
    rig.deadline_ms = rig_now_ms() + 100;
    uint64_t parked = purge();
    rig_log(RIG_STREAM)->is_transferring = false;
    rig.deadline_ms = rig_now_ms() + 100;
    uint64_t removal = remove_three();
    rig_wait_ms(100);
    (void) talk_publish(0, 12, 1, 0);
    while (talk_is_open(parked) || talk_is_open(publish) || talk_is_open(removal)) {
        append_retry(rig.node[0].logd->append);
        rig_settle();
    }
    talk_expect(publish, ERR_EXPIRED);
    talk_expect(parked, ERR_EXPIRED);
    talk_expect(removal, ERR_EXPIRED);
    ck_assert_uint_eq(removal_kept(stream(), 0, UINT64_MAX), 11);
}

TEST(a_change_waits_during_a_hand_over)
{
    begin(false);
    for (int fails = 1; fails >= 0; fails--) {
        rig_log(RIG_STREAM)->is_transferring = true;
        uint64_t ticket = purge();
        ck_assert(talk_is_open(ticket));
        rig_log(RIG_STREAM)->is_transferring = false;
        if (!fails) {
            hand_over(1, 0);
        }
        parking_wake(rig.node[0].logd->parking);
        rig_settle();
        talk_expect(ticket, fails ? 0 : ERR_NOT_LEADER);
    }
}

static int outcome(uint64_t (*send)(void), uint64_t origin, uint64_t number, uint64_t age_ms)
{
    stamp_aged(origin, number, false, age_ms);
    uint64_t ticket = send();
    rig_settle();
    ck_assert(!talk_is_open(ticket));
    return rig.answers[ticket].error;
}

static uint64_t purge_before_three(void)
{
    return talk_purge(leader(), 3);
}

static uint64_t resume_group(void)
{
    return talk_control(leader(), TALK_GROUP, OP(RESUME), 0);
}

TEST(a_late_change_does_not_undo_a_later_one_even_at_a_restarted_leader)
{
    begin(false);
    rig_wait_ms(10000);
    ck_assert_int_eq(outcome(purge, OTHER_ORIGIN, 1, 0), 0);
    ck_assert_int_eq(outcome(resume_group, OTHER_ORIGIN, 2, 0), 0); /* it changes nothing */
    (void) talk_publish(0, 11, 5, 0);
    rig_settle();
    rig_restart(1, true, 0);
    rig_restart(2, false, 0);
    for (unsigned node = 1; node <= RIG_NODES; node++) {
        hand_over(node % RIG_NODES, 0);
        ck_assert_int_eq(outcome(purge, ORIGIN, 1, 4000), ERR_SUPERSEDED);
        ck_assert_int_eq(outcome(pause_group, ORIGIN, 2, 4000), ERR_SUPERSEDED);
    }
    ck_assert_uint_eq(removal_kept(stream(), 0, UINT64_MAX), 5);
}

TEST(only_a_change_that_arrived_later_stops_an_old_one)
{
    begin(false);
    rig_wait_ms(10000);
    ck_assert_int_eq(outcome(purge, OTHER_ORIGIN, 1, 5000), 0);
    ck_assert_int_eq(outcome(purge, ORIGIN, 1, 4000), 0);
    ck_assert_int_eq(outcome(purge, ORIGIN, 2, 4001), 0); /* the number is more exact */
    ck_assert_int_eq(outcome(purge, ORIGIN, 3, 0), 0);
    ck_assert_int_eq(outcome(purge, OTHER_ORIGIN, 2, 900), 0);        /* it is young */
    ck_assert_int_eq(outcome(pause_group, OTHER_ORIGIN, 3, 4000), 0); /* another object */
    ck_assert_int_eq(outcome(purge_before_three, OTHER_ORIGIN, 4, 4000), 0);
    ck_assert_int_eq(outcome(purge, OTHER_ORIGIN, 5, 1100), ERR_SUPERSEDED);
}

TEST(after_a_repair_the_outcome_of_an_earlier_attempt_is_unknown)
{
    begin(false);
    rig_wait_ms(10000);
    struct entry_config_view config = entry_config_view(buf_span(&stream()->config));
    LOCAL_BUF(repaired);
    config.version++;
    config.repairs = 1;
    stream_want_config(stream(), entry_config_view_write(&repaired, &config));
    rig_settle();
    rig_wait_ms(500);
    stamp_aged(ORIGIN, 1, true, 600);
    uint64_t earlier = purge();
    talk_expect(earlier, ERR_TIMEOUT);
    ck_assert_uint_eq(error_view(reply_of(earlier)).retry_after_ms, 0);
    stamp_aged(ORIGIN, 2, true, 400);
    uint64_t later = purge();
    rig_settle();
    talk_expect(later, 0);
}

/* --- the state --- */

static struct stream_state_view state_of(const struct snapshot *snapshot)
{
    return stream_state_view(state_content_view(buf_span(&snapshot->content)).stream);
}

TEST(results_are_in_snapshots_but_not_in_the_object_store_and_end_after_their_life)
{
    begin(false);
    struct snapshot snapshot CLOSED_BY(snapshot_drop) = {0};
    expect_result(&CHANGES[0], false);
    snapshot_make_for_store(&snapshot, stream());
    ck_assert(!state_of(&snapshot).has_results && state_of(&snapshot).marks.count == 0);
    snapshot_make(&snapshot, stream());
    repeats_release(stream());
    ck_assert_int_eq(repeats_load(stream(), state_of(&snapshot).encoded), 0);
    expect_no_effect(&CHANGES[0]);

    rig_wait_ms(2 * STAMP_LIFE_MS_MAX);
    rig_settle();
    repeats_prune(stream()->logd->repeats);
    snapshot_make(&snapshot, stream());
    ck_assert(!state_of(&snapshot).has_results && state_of(&snapshot).marks.count == 0);
}
