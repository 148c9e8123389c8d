/* Kafka's transactions in one stream: what it accepts, and what readers and groups see. */
#include "common/base/err.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/hot.h"
#include "logd/consumers/groups.h"
#include "logd/keys/compaction.h"
#include "logd/stream/retention.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/lead/talk.h"

enum { PLAIN, P, Q }; /* producers */
enum { OPEN = 1, COMMIT, ABORT };
enum { GROUP = 7, HOUR_MS = 3600000 };

static struct buf meta; /* of the next request */
static uint32_t epoch;  /* the same */

static unsigned leader(void)
{
    return rig_log(RIG_STREAM)->leader;
}

static struct stream *stream(void)
{
    return rig_stream(leader(), RIG_STREAM);
}

static uint64_t post(uint16_t type, const struct slice *body)
{
    uint64_t ticket = rig_ask(leader(), type, RIG_STREAM, buf_span(&meta), body);
    buf_release(&meta);
    return ticket;
}

static struct span await(uint64_t ticket, int error)
{
    rig_settle();
    talk_expect(ticket, error);
    return buf_span(&rig.answers[ticket].meta);
}

#define POST(type, view, ...)                                                                      \
    __extension__({                                                                                \
        VIEW_WRITE(&meta, view, __VA_ARGS__);                                                      \
        post(RAILGUN__BUS_TYPE__BUS_LOG_##type, NULL);                                             \
    })
#define READ(...)   read_ok_view(await(POST(READ, read, .takes_skips = true, __VA_ARGS__), 0))
#define FROM(...)   WITH_MESSAGE(start, start, __VA_ARGS__)
#define STREAM(...) configure((struct stream_spec_view){__VA_ARGS__})

static void configure(struct stream_spec_view spec)
{
    LOCAL_BUF(bytes);
    rig_configure(RIG_STREAM, stream()->version + 1, stream_spec_view_write(&bytes, &spec));
    rig_settle();
}

static uint64_t post_op(uint32_t op, uint64_t producer, uint64_t number)
{
    struct transaction_view is = {.producer = producer, .epoch = epoch, .number = number};
    return POST(TRANSACT, transact, .op = op, .transaction_view = &is);
}

static void transact(uint32_t op, uint64_t producer, uint64_t number)
{
    (void) await(post_op(op, producer, number), 0);
}

/* One record with the key "k". */
static uint64_t post_record(uint64_t producer)
{
    static uint64_t number;
    LOCAL_BUF(batch);
    batch_append(&batch, span_of("12345678"), span_of(""), span_of("k"), span_of(""));
    struct payload *payload CLOSED_BY(payload_unref) = payload_copy(buf_span(&batch));
    VIEW_WRITE(&meta, log_publish, .producer = producer, .transactional = producer != PLAIN,
               .number = (uint64_t) epoch << HOT_EPOCH_SHIFT | ++number);
    return post(RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH,
                &(struct slice){payload, payload_span(payload)});
}

static void publish(uint64_t producer)
{
    (void) await(post_record(producer), 0);
}

/* The offsets 1 and 5 are plain, 2 and 4 are of P, and 3 is of Q. */
static void interleave(void)
{
    static const uint64_t producers[] = {PLAIN, P, Q, P, PLAIN};
    transact(OPEN, Q, 1);
    transact(OPEN, P, 1);
    for (size_t i = 0; i < 5; i++) {
        publish(producers[i]);
    }
}

static void hand_over(uint64_t kept)
{
    unsigned next = (leader() + 1) % RIG_NODES;
    rig_step_down(RIG_STREAM, kept, true);
    rig_elect(RIG_STREAM, next);
    rig_settle();
}

static void let_time_pass(void)
{
    for (unsigned i = 0; i < 10; i++) {
        rig_wait_ms(1000);
        rig_settle();
    }
}

/* --- what a stream accepts --- */

TEST(transact_takes_a_batch_only_in_an_open_transaction_of_its_epoch)
{
    (void) await(post_record(P), ERR_STALE_DELIVERY);
    transact(OPEN, P, 1);
    VIEW_WRITE(&meta, log_publish, .producer = P);
    (void) await(post_record(PLAIN), ERR_STALE_DELIVERY);
    (void) post_record(P);
    (void) post_op(ABORT, P, 1);
    (void) await(post_record(P), ERR_STALE_DELIVERY);
    transact(OPEN, P, 2);
    epoch = 1;
    (void) await(post_record(P), ERR_STALE_DELIVERY);
    transact(ABORT, P, 2);
    epoch = 0;
    (void) await(post_record(P), ERR_FENCED);
    (void) await(post_op(OPEN, P, 3), ERR_FENCED);
    ck_assert(READ().count == 0 && READ().end_offset == 2);
}

TEST(transact_refuses_an_open_after_its_end_and_ignores_a_late_end)
{
    (void) post_op(ABORT, P, 5);
    (void) await(post_op(OPEN, P, 5), ERR_STALE_DELIVERY);
    rig_restart(1, false, 0);
    hand_over(0);
    (void) await(post_op(OPEN, P, 4), ERR_STALE_DELIVERY);
    transact(OPEN, P, 6);
    publish(P);
    transact(OPEN, P, 6);
    transact(COMMIT, P, 5);
    ck_assert_uint_eq(READ().count, 0);
    transact(COMMIT, P, 6);
    transact(ABORT, P, 6);
    ck_assert_uint_eq(READ().count, 1);
    (void) await(post_op(OPEN, 0, 7), ERR_BAD_REQUEST);
    (void) await(post_op(0, P, 7), ERR_BAD_REQUEST);
}

TEST(transact_never_forgets_a_producer_with_an_open_transaction)
{
    transact(OPEN, P, 1);
    rig_wait_ms(2 * (uint64_t) HOUR_MS);
    transact(ABORT, Q, 1);
    transact(ABORT, Q, 2);
    publish(P);
    transact(COMMIT, P, 1);
    ck_assert_uint_eq(READ().count, 1);
}

/* --- readers --- */

TEST(transact_stops_reads_at_the_stable_offset_on_every_replica)
{
    interleave();
    rig_restart(1, true, 0);
    rig_restart(2, false, 0);
    for (unsigned i = 0; i < RIG_NODES; i++) {
        hand_over(0);
        struct read_ok_view page = READ();
        ck_assert(page.count == 1 && page.end_offset == 2 && page.uncommitted_end == 6);
        page = READ(.uncommitted = true);
        ck_assert(page.count == 5 && page.end_offset == 6 && page.stable_offset == 2);
    }
    ck_assert_uint_eq(READ(.key = span_of("k")).count, 1);
    ck_assert_uint_eq(READ(.key = span_of("k"), .last_per_key = true).base_offset, 1);
    ck_assert_uint_eq(READ(FROM(.at = RAILGUN__START__AT__AT_LATEST)).next_offset, 2);
    ck_assert_uint_eq(READ(FROM(.at = RAILGUN__START__AT__AT_LAST_N, .offset = 1)).base_offset, 1);
    ck_assert_uint_eq(READ(FROM(.offset = 4)).next_offset, 4);
    uint64_t waits = POST(READ, read, FROM(.offset = 2), .wait_ms = 9000);
    transact(ABORT, P, 1);
    ck_assert(talk_is_open(waits));
    transact(COMMIT, Q, 1);
    ck_assert_uint_eq(read_ok_view(await(waits, 0)).base_offset, 3);
    ck_assert_uint_eq(READ(.key = span_of("k"), .last_per_key = true).base_offset, 5);
    hand_over(0);
    ck_assert_uint_eq(READ().count, 3);
}

TEST(transact_hides_records_from_a_search_by_time)
{
    publish(PLAIN);
    uint64_t later_ms = stream()->last_ts_us / 1000 + 1;
    transact(OPEN, P, 1);
    rig_wait_ms(10);
    publish(P);
    ck_assert_uint_eq(READ(.reaches_ms = later_ms).count, 0);
    ck_assert_uint_eq(READ(.reaches_ms = later_ms).next_offset, 2);
    ck_assert_uint_eq(READ(.reaches_ms = later_ms, .uncommitted = true).count, 1);
}

TEST(transact_lets_a_purge_pass_the_stable_offset)
{
    interleave();
    (void) await(talk_purge(leader(), 4), 0);
    ck_assert_uint_eq(READ().end_offset, 4);
    (void) await(talk_purge(leader(), 5), 0);
    ck_assert_uint_eq(READ().count, 1);
    transact(ABORT, P, 1);
    ck_assert_uint_eq(removal_logged(stream())->total, 0);
}

TEST(transact_lets_no_open_record_displace_another)
{
    transact(OPEN, P, 1);
    publish(PLAIN);
    publish(PLAIN);
    publish(P);
    STREAM(.per_key = 1);
    stream()->compaction.not_before_ms = 0;
    do {
        compaction_turn(stream());
        rig_settle();
    } while (stream()->compaction.pass != NULL);
    ck_assert(READ().count == 1 && READ().base_offset == 2);
    (void) await(POST(REMOVE, remove, .key = span_of("k"), .keep = 1), 0);
    STREAM(.table = true, .per_key = 1);
    (void) await(post_record(P), ERR_STALE_DELIVERY);
    (void) await(post_op(OPEN, Q, 1), ERR_BAD_REQUEST);
    let_time_pass();
    transact(ABORT, P, 1);
    ck_assert(READ().count == 1 && READ().base_offset == 2);
}

TEST(transact_lets_a_condition_on_a_key_wait)
{
    publish(PLAIN);
    (void) READ(.last_per_key = true); /* so the condition needs no scan */
    transact(OPEN, P, 1);
    publish(P);
    VIEW_WRITE(&meta, log_publish, WITH_MESSAGE(expect, expect, WITH(key_offset, 1)));
    uint64_t ticket = post_record(PLAIN);
    transact(COMMIT, P, 1);
    (void) await(ticket, ERR_WRONG_OFFSET);
}

/* --- groups --- */

static struct group_info_view group_info(uint64_t group)
{
    return group_info_view(await(POST(GROUP_INFO, log_group_ref, .group_id = group), 0));
}

static void join(uint64_t group, struct group_spec_view spec)
{
    (void) await(POST(ATTACH, log_attach, .consumer = group, .group_id = group,
                      .group = span_of("g"), .spec_view = &spec, .credit_messages = 99,
                      .credit_bytes = 1 << 20, .takes_skips = true),
                 0);
}

/* Acknowledge all that comes. Returns the consumer's offsets so far, as decimal digits. */
static uint64_t work(uint64_t consumer)
{
    uint64_t digits = 0;
    for (size_t i = 0; i < rig.delivery_count; i++) {
        const struct rig_delivery *each = &rig.deliveries[i];
        for (uint64_t at = each->first; each->consumer == consumer && at <= each->last; at++) {
            digits = digits * 10 + at;
            (void) talk_ack(leader(), consumer, at, at);
            rig_settle();
        }
    }
    return digits;
}

TEST(transact_gives_groups_of_all_kinds_only_committed_records)
{
    STREAM(.retention = RAILGUN__STREAM_SPEC__RETENTION__ACKED, .remove_acked = true);
    join(1, (struct group_spec_view){0});
    join(2, (struct group_spec_view){.mode = RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE});
    join(3, (struct group_spec_view){.mode = RAILGUN__GROUP_SPEC__MODE__MODE_KEYED});
    join(4, (struct group_spec_view){.filter = span_of("k")});
    interleave();
    join(5, (struct group_spec_view){FROM(.at = RAILGUN__START__AT__AT_LATEST)});
    let_time_pass();
    for (uint64_t group = 1; group <= 4; group++) {
        ck_assert_uint_eq(work(group), 1);
        ck_assert_uint_eq(group_info(group).lag, 0);
    }
    transact(ABORT, P, 1);
    transact(COMMIT, Q, 1);
    for (uint64_t group = 1; group <= 5; group++) {
        ck_assert_uint_eq(work(group), group < 5 ? 135 : 35);
    }
    ck_assert_uint_eq(removal_kept(stream(), 0, UINT64_MAX), 0);
}

static uint64_t post_position(uint64_t number, uint64_t floor)
{
    struct transaction_view is = {.producer = P, .number = number};
    struct group_control_view control = {.group = span_of("g"),
                                         .op = RAILGUN__GROUP_CONTROL__OP__SET_FLOOR,
                                         .floor = floor,
                                         .note = span_of("note"),
                                         .transaction_view = &is};
    return POST(GROUP_CONTROL, log_group_control, .group_id = GROUP, .control_view = &control);
}

TEST(transact_moves_a_group_only_at_the_commit)
{
    (void) await(talk_publish(leader(), 1, 9, 0), 0);
    (void) await(post_position(1, 10), ERR_OUT_OF_RANGE);
    (void) await(post_position(1, 2), 0);
    transact(ABORT, P, 1);
    ck_assert(!group_info(GROUP).position_pending && group_info(GROUP).next_offset == 0);
    /* The leader changes after none, one or both of the commit's entries. */
    for (uint64_t number = 2; number < 8; number++) {
        (void) post_position(number, 1);
        (void) await(post_position(number, number), 0);
        if (leader() + 1 < RIG_NODES) { /* node 0 leads another stream */
            rig_restart(leader() + 1, number % 2 == 0, 0);
        }
        ck_assert(group_info(GROUP).position_pending && group_info(GROUP).floor < number);
        (void) post_op(COMMIT, P, number);
        hand_over((number - 2) % 3);
        ck_assert(group_info(GROUP).position_pending || group_info(GROUP).floor == number);
        transact(COMMIT, P, number);
        struct group_info_view info = group_info(GROUP);
        ck_assert(!info.position_pending && info.floor == number && span_is(info.note, "note"));
    }
    (void) await(post_position(8, 8), 0);
    groups_drop(stream()->groups, GROUP);
    rig_settle();
    transact(COMMIT, P, 8);
    ck_assert_uint_eq(groups_count(stream()->groups), 0);
}

TEST(transact_ends_in_a_stream_that_is_deleted_or_another_one)
{
    interleave();
    (void) await(post_position(1, 1), 0);
    VIEW_WRITE(&meta, transact, .stream_id = span_of("another ID"));
    transact(ABORT, P, 1);
    stream_set_closed(stream(), true);
    (void) await(post_op(OPEN, P, 1), ERR_STREAM_DELETED);
    transact(COMMIT, P, 1);
    transact(ABORT, Q, 1);
    stream_set_closed(stream(), false);
    ck_assert(READ().count == 4 && group_info(GROUP).floor == 1);
}
