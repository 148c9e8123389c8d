/* Transactions while leaders change: what is accepted, what is forwarded, and what a target stores.
 * Outputs go from RIG_STREAM to RIG_DEAD. Tests of the target's side send Forward to RIG_STREAM. */
#include <string.h>

#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/append/append.h"
#include "logd/base/kinds.h"
#include "logd/txn/outputs.h"
#include "logd/recovery/snapshot.h"
#include "tests/lib/pb_find.h"
#include "logd/ids/ids.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/talk.h"

enum { CONSUMER = 5, OTHER = 6, REVISION = 7, NOWHERE = 2000 };

static const struct uuid SENDER = {{9, 9}};

static void attach(unsigned node, uint64_t consumer, bool is_strict)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    pb_append_varint(&meta, LOG_ATTACH__CONSUMER, consumer);
    pb_append_varint(&meta, LOG_ATTACH__GROUP_ID, TALK_GROUP);
    pb_append_bytes(&meta, LOG_ATTACH__GROUP, span_of("stage"));
    size_t spec = pb_begin(&meta, LOG_ATTACH__SPEC);
    pb_append_varint(&meta, GROUP_SPEC__MODE, is_strict);
    pb_end(&meta, spec);
    pb_append_varint(&meta, LOG_ATTACH__CREDIT_MESSAGES, 100);
    pb_append_varint(&meta, LOG_ATTACH__CREDIT_BYTES, 1 << 20);
    pb_append_varint(&meta, LOG_ATTACH__TRANSACTIONAL, 1);
    (void) rig_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, RIG_STREAM, buf_span(&meta), NULL);
}

/* CONSUMER holds the messages 1 to 4 at node 0. */
static void hold_four(bool is_strict)
{
    (void) talk_publish(0, 1, 4, 0);
    attach(0, CONSUMER, is_strict);
    rig_settle();
    ck_assert_uint_eq(rig.deliveries[rig.delivery_count - 1].last, 4);
    rig.delivery_count = 0;
}

static void put_records(struct buf *out, uint64_t first, uint64_t last, const char *id)
{
    for (uint64_t number = first; number <= last; number++) {
        batch_append(out, span_make(&number, sizeof(number)), span_of(id), (struct span){0},
                     (struct span){0});
    }
}

static uint64_t ask_with(unsigned node, uint16_t type, uint64_t subject, struct buf *meta,
                         struct buf *body)
{
    struct payload *payload CLOSED_BY(payload_unref) = payload_copy(buf_span(body));
    uint64_t ticket = rig_ask(node, type, subject, buf_span(meta),
                              &(struct slice){payload, payload_span(payload)});
    buf_release(meta);
    buf_release(body);
    return ticket;
}

/* At node 0: acknowledge first..last, with one output for each. */
static uint64_t commit_to(uint64_t log_group, uint64_t consumer, uint64_t first, uint64_t last)
{
    struct buf meta = {0};
    struct buf txn = {0};
    struct uuid id = {{(uint8_t) log_group, 0x77}};
    pb_append_varint(&meta, LOG_TXN__REVISION, REVISION);
    size_t target = pb_begin(&meta, LOG_TXN__TARGETS);
    pb_append_varint(&meta, LOG_TARGET__LOG_GROUP, log_group);
    pb_append_bytes(&meta, LOG_TARGET__STREAM_ID, uuid_span(&id));
    pb_end(&meta, target);
    range_append(&txn, TXN__RANGES, first, last);
    size_t output = pb_begin(&txn, TXN__OUTPUTS);
    size_t batch = pb_begin(&txn, OUTPUT__BATCH);
    put_records(&txn, first, last, "");
    pb_end(&txn, batch);
    pb_end(&txn, output);
    return ask_with(0, RAILGUN__BUS_TYPE__BUS_LOG_TXN, consumer, &meta, &txn);
}

static uint64_t commit(uint64_t first, uint64_t last)
{
    return commit_to(RIG_DEAD, CONSUMER, first, last);
}

/* Commit what the stream's leader has proposed, and let it apply that and act on it. */
static void advance(uint64_t log_group)
{
    rig_commit(log_group, rig_open_count(log_group));
    rig_apply(rig_log(log_group)->leader, log_group, UINT64_MAX);
    rig_flush(log_group);
}

static void fail_over(uint64_t log_group, uint64_t kept, unsigned node)
{
    rig_step_down(log_group, kept, true);
    rig_elect(log_group, node);
}

/* Settle without the pauses between tries. */
static void settle(void)
{
    for (unsigned round = 0; round < 2 * RIG_NODES; round++) {
        outputs_catalog_changed(rig.node[round % RIG_NODES].logd);
        rig_settle();
    }
}

/* The target has the outputs 1 to `last`, in order. */
static void expect_outputs(uint64_t last)
{
    struct stream *target = rig_stream(2, RIG_DEAD);
    ck_assert_uint_eq(target->next_offset, last + 1);
    for (uint64_t offset = 1; offset <= last; offset++) {
        struct stream_page page CLOSED_BY(stream_page_release) = {0};
        struct batch_record record;
        uint64_t corrupt_last;
        ck_assert_int_eq(stream_read(target, offset, 1, 100, &page, &corrupt_last), 0);
        struct span rest = page.batch.bytes;
        ck_assert_int_eq(batch_next(&rest, &record), 1);
        ck_assert_mem_eq(record.payload.data, &offset, sizeof(offset));
    }
}

static void expect_next_delivery(unsigned node, uint64_t first)
{
    rig.delivery_count = 0;
    attach(node, OTHER, false);
    rig_flush(RIG_STREAM);
    ck_assert_uint_ne(rig.delivery_count, 0);
    ck_assert_uint_eq(rig.deliveries[0].first, first);
}

/* --- accepting --- */

TEST(a_txn_needs_all_its_messages_and_a_refused_one_changes_nothing)
{
    hold_four(false);
    attach(0, OTHER, false);
    talk_expect(commit_to(RIG_DEAD, OTHER, 1, 1), ERR_STALE_DELIVERY);
    talk_expect(commit(4, 5), ERR_STALE_DELIVERY);
    ck_assert_uint_eq(rig_open_count(RIG_STREAM), 0);
    uint64_t ticket = commit(1, 4);
    talk_expect(commit(2, 2), ERR_STALE_DELIVERY);
    settle();
    talk_expect(ticket, 0);
    expect_outputs(4);
    ck_assert_uint_eq(rig_stream(1, RIG_STREAM)->outbox.bytes, 0);
}

TEST(a_txn_in_strict_order_skips_no_message_and_an_ack_covers_none)
{
    hold_four(true);
    talk_expect(commit(2, 2), ERR_STALE_DELIVERY);
    (void) talk_ack(0, CONSUMER, 3, 3);
    uint64_t ticket = commit(1, 2);
    settle();
    talk_expect(ticket, 0);
    expect_outputs(2);
}

TEST(a_txn_entry_has_its_acks_and_comes_after_earlier_ones)
{
    hold_four(false);
    (void) talk_ack(0, CONSUMER, 1, 1);
    uint64_t ticket = commit(2, 3);
    fail_over(RIG_STREAM, rig_open_count(RIG_STREAM), 1);
    talk_expect(ticket, ERR_TIMEOUT);
    expect_next_delivery(1, 4);
    settle(); /* the new leader forwards the outputs */
}

TEST(a_txn_in_flight_is_remembered_when_the_last_member_leaves)
{
    hold_four(false);
    (void) commit(1, 3);
    (void) rig_ask(0, RAILGUN__BUS_TYPE__BUS_LOG_DETACH, CONSUMER, (struct span){0}, NULL);
    expect_next_delivery(0, 4);
}

TEST(a_txn_waits_while_the_log_has_no_room)
{
    hold_four(true);
    rig_log(RIG_STREAM)->is_transferring = true;
    uint64_t tickets[] = {commit(1, 1), commit(2, 4)};
    rig_log(RIG_STREAM)->is_transferring = false;
    settle();
    talk_expect(tickets[0], 0);
    talk_expect(tickets[1], 0);
    expect_outputs(4);
}

/* --- forwarding --- */

TEST(a_txn_that_is_cut_has_no_outputs)
{
    hold_four(false);
    (void) commit(1, 4);
    rig_flush(RIG_STREAM);
    ck_assert_uint_eq(rig_open_count(RIG_DEAD), 0);
    fail_over(RIG_STREAM, 0, 1);
    settle();
    expect_outputs(0);
}

TEST(a_txn_is_confirmed_when_its_outputs_are_stored_and_the_oldest_go_first)
{
    fail_over(RIG_DEAD, 0, 1);
    hold_four(false);
    uint64_t tickets[] = {commit(1, 1), commit(2, 2), commit(3, 3)};
    advance(RIG_STREAM);
    ck_assert(talk_is_open(tickets[0]));
    fail_over(RIG_DEAD, 0, 2);
    settle();
    talk_expect(tickets[2], 0);
    expect_outputs(3);
}

TEST(a_txn_is_stored_once_although_the_next_leader_joins_it_with_another)
{
    hold_four(false);
    (void) commit(1, 2);
    advance(RIG_STREAM);
    (void) commit(3, 4);
    fail_over(RIG_STREAM, rig_open_count(RIG_STREAM), 1);
    settle();
    expect_outputs(4);
}

TEST(a_txn_waits_for_an_unknown_target_until_a_new_enough_catalogue_lacks_it)
{
    struct catalog_progress *catalog = &rig.node[0].logd->catalog_progress;
    const struct outbox *outbox = &rig_stream(1, RIG_STREAM)->outbox;
    struct hash64 *none CLOSED_BY(hash64_destroy) = hash64_new();
    hold_four(false);
    *catalog = (struct catalog_progress){REVISION - 1, .has_read = true, .log_groups = none};
    uint64_t ticket = commit_to(NOWHERE, CONSUMER, 1, 4);
    settle();
    ck_assert(talk_is_open(ticket) && outbox->bytes != 0);
    catalog->revision = REVISION;
    settle();
    talk_expect(ticket, ERR_TIMEOUT);
    ck_assert(outbox->bytes == 0 && outbox->dropped == 4);
    *catalog = (struct catalog_progress){0};
}

TEST(a_txn_after_a_repair_has_another_sender)
{
    struct stream *source = rig_stream(0, RIG_STREAM);
    struct buf config CLOSED_BY(buf_release) = {0};
    buf_append(&config, buf_span(&source->config));
    pb_append_bytes(&config, ENTRY_CONFIG__SENDER_ID, uuid_span(&SENDER));
    stream_want_config(source, buf_span(&config));
    /* The lost end of the log has been forwarded. */
    received_raise(&rig_stream(0, RIG_DEAD)->received, &(struct forwarded){source->id, 1000});
    hold_four(false);
    (void) commit(1, 4);
    settle();
    expect_outputs(4);
}

/* --- the target --- */

static uint64_t forward(unsigned node, uint64_t first, uint64_t last, const char *id)
{
    struct buf meta = {0};
    struct buf batch = {0};
    pb_append_bytes(&meta, FORWARD__SENDER, uuid_span(&SENDER));
    pb_append_varint(&meta, FORWARD__FIRST, first);
    pb_append_varint(&meta, FORWARD__LAST, last);
    pb_append_bytes(&meta, FORWARD__STREAM_ID, uuid_span(&rig_stream(node, RIG_STREAM)->id));
    put_records(&batch, first, last, id);
    return ask_with(node, RAILGUN__BUS_TYPE__BUS_LOG_FORWARD, RIG_STREAM, &meta, &batch);
}

static void expect_received(uint64_t ticket, uint64_t index, uint64_t records)
{
    rig_settle();
    talk_expect(ticket, 0);
    ck_assert_uint_eq(talk_number(ticket, FORWARD_OK__RECEIVED), index);
    ck_assert_uint_eq(rig_stream(2, RIG_STREAM)->next_offset, records + 1);
}

TEST(a_forward_is_stored_only_if_all_of_it_is_new)
{
    expect_received(forward(0, 1, 2, ""), 2, 2);
    expect_received(forward(0, 1, 2, ""), 2, 2);
    expect_received(forward(0, 2, 3, ""), 2, 2);
    (void) talk_purge(0, 3);
    rig_settle();
    fail_over(RIG_STREAM, 0, 1);
    expect_received(forward(1, 1, 3, ""), 2, 2);
    expect_received(forward(1, 3, 3, ""), 3, 3);
}

TEST(a_forward_in_flight_counts_but_is_not_confirmed)
{
    (void) forward(0, 1, 2, "");
    expect_received(forward(0, 1, 2, ""), 0, 2);
}

TEST(a_forward_that_waits_in_a_queue_is_checked_when_it_is_proposed)
{
    rig_log(RIG_STREAM)->is_transferring = true;
    uint64_t ticket = forward(0, 1, 2, "");
    (void) forward(0, 1, 2, "");
    rig_log(RIG_STREAM)->is_transferring = false;
    append_retry(rig.node[0].logd->append);
    expect_received(ticket, 2, 2);
}

TEST(a_forward_leaves_out_only_equal_records_and_needs_no_ids)
{
    struct buf spec CLOSED_BY(buf_release) = {0};
    size_t dedup = pb_begin(&spec, STREAM_SPEC__DEDUP);
    pb_append_varint(&spec, DEDUP_SPEC__MODE, RAILGUN__DEDUP_SPEC__MODE__DEDUP_REQUIRED);
    pb_end(&spec, dedup);
    pb_append_varint(&spec, STREAM_SPEC__RECORD_MAX_BYTES, 1);
    rig_configure(RIG_STREAM, 2, buf_span(&spec));
    rig_settle();
    (void) talk_publish(0, 1, 1, 7); /* the first output has this ID and this payload */
    rig_settle();
    expect_received(forward(0, 1, 3, "id-7"), 3, 3);
    expect_received(forward(0, 4, 4, "id-7"), 4, 4);
    expect_received(forward(0, 5, 5, ""), 5, 5);
    for (unsigned node = 0; node < RIG_NODES; node++) {
        struct ids *ids = rig_stream(node, RIG_STREAM)->ids;
        struct ids_key key = ids_key_make(ids_salt(ids), span_of("id-7"));
        struct ids_entry entry;
        ck_assert_int_eq(ids_find(ids, &key, &entry), 1);
        ck_assert_uint_eq(entry.offset, 4);
        ck_assert_uint_eq(ids_count(ids), 1);
    }
}

TEST(a_forward_returns_a_job_with_its_id_to_a_default_queue)
{
    LOCAL_BUF(spec);
    pb_append_varint(&spec, STREAM_SPEC__RETENTION, RAILGUN__STREAM_SPEC__RETENTION__ACKED);
    rig_configure(RIG_STREAM, 2, buf_span(&spec));
    (void) talk_publish(0, 1, 1, 7); /* the output has this ID and this payload */
    rig_settle();
    expect_received(forward(0, 1, 1, "id-7"), 1, 2);
}

/* --- restarts and copies --- */

TEST(a_forward_is_found_again_by_recovery)
{
    struct journal_entry entry = {.kind = LOG_KIND_FORWARDED, .base = 1, .count = 1};
    ck_assert(extent_of(&entry, 0, 0).has_control);
    expect_received(forward(0, 1, 2, ""), 2, 2);
    rig_restart(1, true, 0);
    ck_assert_uint_eq(received_index(&rig_stream(1, RIG_STREAM)->received, &SENDER), 2);
}

TEST(a_txn_and_a_forward_are_in_the_database_and_in_snapshots)
{
    struct snapshot snapshot CLOSED_BY(snapshot_drop) = {0};
    hold_four(false);
    (void) commit_to(NOWHERE, CONSUMER, 1, 4);
    expect_received(forward(0, 1, 2, ""), 2, 6);
    rig_restart(1, false, 0);
    struct stream *stream = rig_stream(1, RIG_STREAM);
    ck_assert_uint_eq(outbox_after(outbox_find(&stream->outbox, NOWHERE), 0)->count, 4);
    ck_assert_uint_eq(received_index(&stream->received, &SENDER), 2);
    snapshot_make(&snapshot, stream);
    struct span state = pb_find_bytes(buf_span(&snapshot.content), STATE_CONTENT__STREAM);
    ck_assert_uint_ne(
        pb_find_bytes(pb_find_bytes(state, STREAM_STATE__OUTBOX), TXN_OUTPUT__BATCH).size, 0);
}
