/* A message is delivered again while the program still has its first copy. */
#include "client/consume/wakeup.h"
#include "client/railgun.h"
#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/test.h"
#include "tests/unit/client/fake.h"

#define EVENT(name) RAILGUN__GROUP_EVENT__TYPE__EVENT_##name

static void expect_message(struct rg_consumer *consumer, uint64_t offset)
{
    struct rg_record record;
    ck_assert_int_eq(rg_consumer_next(consumer, 30000, &record), 0);
    ck_assert_uint_eq(record.offset, offset);
}

static void tell(struct fake *fake, uint64_t type, uint64_t first, uint64_t last)
{
    struct buf body CLOSED_BY(buf_release) = {0};
    pb_append_varint(&body, GROUP_EVENT__TYPE, type);
    size_t range = pb_begin(&body, GROUP_EVENT__RANGE);
    pb_append_varint(&body, OFFSET_RANGE__FIRST, first);
    pb_append_varint(&body, OFFSET_RANGE__LAST, last);
    pb_end(&body, range);
    fake_send(fake, FAKE_CHANNEL, 0, BODY(GROUP_EVENT), buf_span(&body));
}

/* The program takes message 1. Then 1 to 3 are taken back and delivered again. */
static struct rg_consumer *take_one_too_long(struct fake *fake, struct rg_client *client)
{
    struct rg_consumer *consumer = NULL;
    ck_assert_int_eq(rg_consume(client, "s", "g", FAKE_PREFETCH, &consumer), 0);
    fake_deliver(fake, 1, 3);
    expect_message(consumer, 1);
    tell(fake, EVENT(DEADLINE), 1, 3);
    fake_deliver(fake, 1, 3);
    fake_ping(client);
    return consumer;
}

CLIENT_TEST(a_delivery_is_stale_after_a_newer_one_or_a_new_leader)
{
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = take_one_too_long(fake, client);
    uint64_t old = consumer_stamp(consumer);
    ck_assert(consumer_is_stale(consumer, 1, old));
    expect_message(consumer, 1);
    uint64_t fresh = consumer_stamp(consumer);
    ck_assert(consumer_is_stale(consumer, 1, old) && !consumer_is_stale(consumer, 1, fresh));
    fake_deliver(fake, 3, 1);
    fake_ping(client);
    ck_assert(consumer_is_stale(consumer, 3, fresh) && !consumer_is_stale(consumer, 1, fresh));
    tell(fake, EVENT(REWOUND), 1, 3);
    fake_ping(client);
    ck_assert(consumer_is_stale(consumer, 1, fresh));
}

CLIENT_TEST(a_sync_acknowledgement_drops_the_copy_that_waits)
{
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = take_one_too_long(fake, client);
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 1), 0);
    expect_message(consumer, 2);
    expect_message(consumer, 3);
}

CLIENT_TEST(a_sync_nack_drops_the_copy_that_waits_but_not_the_next_one)
{
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = take_one_too_long(fake, client);
    ck_assert_int_eq(rg_nack_sync(consumer, 1, 1, &(struct rg_nack){.delay_ms = 1000}), 0);
    fake_deliver(fake, 1, 1);
    expect_message(consumer, 2);
    expect_message(consumer, 3);
    expect_message(consumer, 1);
}

static bool deliver_then_answer(struct fake *fake, const struct frame_view *view)
{
    fake_deliver(fake, 1, 2);
    fake_send(fake, view->channel, view->corr, BODY(ACK_OK), (struct span){0});
    return true;
}

CLIENT_TEST(a_copy_that_overtakes_the_answer_to_a_reject_is_dropped)
{
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    ck_assert_int_eq(rg_consume(client, "s", "g", FAKE_PREFETCH, &consumer), 0);
    fake_deliver(fake, 1, 1);
    expect_message(consumer, 1);
    fake_handle(fake, BODY(ACK), deliver_then_answer);
    ck_assert_int_eq(rg_nack_sync(consumer, 1, 1, &(struct rg_nack){.reject = true}), 0);
    expect_message(consumer, 2);
}

static bool deliver_then_refuse(struct fake *fake, const struct frame_view *view)
{
    struct buf body CLOSED_BY(buf_release) = {0};
    size_t result = pb_begin(&body, ACK_OK__RESULTS);
    pb_append_varint(&body, ACK_RESULT__FIRST, 1);
    pb_append_varint(&body, ACK_RESULT__LAST, 1);
    pb_append_varint(&body, ACK_RESULT__CODE, -ERR_STALE_DELIVERY);
    pb_end(&body, result);
    fake_deliver(fake, 1, 2);
    fake_send(fake, view->channel, view->corr, BODY(ACK_OK), buf_span(&body));
    return true;
}

CLIENT_TEST(a_stale_acknowledgement_drops_nothing)
{
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    ck_assert_int_eq(rg_consume(client, "s", "g", FAKE_PREFETCH, &consumer), 0);
    fake_deliver(fake, 1, 1);
    expect_message(consumer, 1);
    fake_handle(fake, BODY(ACK), deliver_then_refuse);
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 1), RG_ERR_STALE_DELIVERY);
    expect_message(consumer, 1);
}

CLIENT_TEST(old_copies_may_be_acknowledged_while_the_new_ones_are_taken)
{
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    ck_assert_int_eq(rg_consume(client, "s", "g", FAKE_PREFETCH, &consumer), 0);
    fake_deliver(fake, 1, 3);
    for (uint64_t offset = 1; offset <= 3; offset++) {
        expect_message(consumer, offset);
    }
    tell(fake, EVENT(REWOUND), 1, 3);
    fake_deliver(fake, 1, 4);
    fake_ping(client);
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 3), RG_ERR_NOT_DELIVERED);
    expect_message(consumer, 1);
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 3), 0);
    expect_message(consumer, 4);
}

/* Another consumer may have it by now, and acknowledge it. */
CLIENT_TEST(a_message_that_is_taken_back_from_the_middle_of_a_delivery_is_not_shown)
{
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    ck_assert_int_eq(rg_consume(client, "s", "g", FAKE_PREFETCH, &consumer), 0);
    fake_deliver(fake, 1, 3);
    tell(fake, EVENT(DEADLINE), 2, 2);
    fake_ping(client);
    expect_message(consumer, 1);
    expect_message(consumer, 3);
}

CLIENT_TEST(an_in_memory_group_that_is_created_again_repeats_nothing_that_was_settled)
{
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    struct buf cancel CLOSED_BY(buf_release) = {0};
    ck_assert_int_eq(rg_consume(client, "s", NULL, FAKE_PREFETCH, &consumer), 0);
    fake_deliver(fake, 1, 2);
    expect_message(consumer, 1);
    expect_message(consumer, 2);
    ck_assert_int_eq(rg_ack_sync(consumer, 2, 2), 0);
    pb_append_varint(&cancel, CANCEL__CODE, -ERR_EPHEMERAL_LOST);
    fake_send(fake, FAKE_CHANNEL, 0, BODY(CANCEL), buf_span(&cancel));
    fake_await_frames(fake, BODY(CONSUME), 2);
    fake_deliver(fake, 1, 3);
    expect_message(consumer, 1);
    expect_message(consumer, 3);
    fake_await_acks(fake, "s2-2 2-2 ");
}
