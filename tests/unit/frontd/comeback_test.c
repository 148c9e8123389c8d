/* A consumer is attached again: its old messages are taken back before new ones come. */
#include <signal.h>

#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/frame.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "tests/lib/test.h"
#include "tests/unit/frontd/front_lib.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

static void expect(struct client *client, uint32_t field, uint64_t corr)
{
    Railgun__Frame *frame = client_expect(client, field, corr);
    SCAN_FREE(&frame);
}

/* A consumer with a credit of 10 gets the messages 1 to 4. */
static void consume_four(struct client *client)
{
    struct front *front = client->front;
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct buf batch CLOSED_BY(buf_release) = {0};
    client_consume(client, 3, 1, "billing", 10, 100000);
    expect(client, BODY(CONSUME_OK), 1);
    pb_append_varint(&meta, DELIVER__BASE_OFFSET, 1);
    pb_append_varint(&meta, DELIVER__COUNT, 4);
    batch_fill(&batch, 4, 10);
    fake_event(&front->logd, RAILGUN__BUS_TYPE__BUS_LOG_DELIVER, front->seen.consumer,
               buf_span(&meta), buf_span(&batch));
    expect(client, BODY(DELIVER), 0);
}

static void expect_rewound(struct client *client)
{
    Railgun__Frame *frame = client_expect(client, BODY(GROUP_EVENT), 0);
    ck_assert_int_eq(frame->group_event->type, RAILGUN__GROUP_EVENT__TYPE__EVENT_REWOUND);
    ck_assert_uint_eq(frame->group_event->range->first, 1);
    ck_assert_uint_eq(frame->group_event->range->last, 4);
    SCAN_FREE(&frame);
}

TEST_WITH(client, a_leader_that_hands_over_takes_the_messages_back_and_causes_no_error)
{
    struct front *front = client->front;
    struct buf cancel CLOSED_BY(buf_release) = {0};
    consume_four(client);
    pb_append_varint(&cancel, CANCEL__CODE, -ERR_NOT_LEADER);
    fake_event(&front->logd, RAILGUN__BUS_TYPE__BUS_LOG_CANCEL, front->seen.consumer,
               buf_span(&cancel), (struct span){0});
    expect_rewound(client);
    /* The client has not answered the Ping, so it gets its credit late. */
    FRONT_UNTIL(front, front->seen.attaches == 2);
    ck_assert_uint_eq(front->seen.attach_messages, 0);
    FRONT_UNTIL(front, front->seen.credit_messages == 6);
    client_publish(client, "orders", 2, 1, 10);
    expect(client, BODY(PUBLISH_OK), 2); /* the client got no other frame before this one */
}

TEST_WITH(client, an_older_library_loses_its_channel_if_a_sync_acknowledgement_was_in_vain)
{
    Railgun__Ack ack = RAILGUN__ACK__INIT;
    ack.has_up_to = ack.has_sync = ack.sync = 1;
    ack.up_to = 1;
    consume_four(client);
    fake_stop(&client->front->logd);
    expect_rewound(client);
    client_send(client, 3, 2, BODY(ACK), &ack);
    client_expect_error(client, 2, -ERR_TIMEOUT);
    Railgun__Frame *frame = client_expect(client, BODY(CANCEL), 0);
    ck_assert_uint_eq(frame->cancel->code, -ERR_NO_QUORUM);
    SCAN_FREE(&frame);
}

enum { DAY_MS = 86400000 };

TEST_WITH(client, a_drain_may_be_long_and_a_second_cancel_ends_it)
{
    struct front *front = client->front;
    Railgun__Cancel drain = {MESSAGE(cancel), WITH(drain, true), WITH(drain_ms, DAY_MS)};
    consume_four(client);
    client_send(client, 3, 2, BODY(CANCEL), &drain);
    FRONT_UNTIL(front, front->seen.detaches == 1);
    ck_assert_uint_eq(front->seen.detach_drain_ms, DAY_MS);
    client_send(client, 3, 3, BODY(CANCEL), NULL);
    expect(client, BODY(CANCEL_OK), 3);
}

static void consume_strictly(struct client *client, uint32_t number, bool is_back)
{
    Railgun__Comeback comeback = {MESSAGE(comeback)};
    Railgun__GroupSpec spec = {MESSAGE(group_spec), .filter = (char[]){"other"}};
    Railgun__Consume consume = {MESSAGE(consume), .stream = (char[]){"orders"}, .spec = &spec,
                                WITH(strict, true), WITH(returns, true)};
    consume.group = (char[]){"billing"};
    consume.comeback = is_back ? &comeback : NULL;
    client_send(client, number, number, BODY(CONSUME), &consume);
}

TEST_WITH(client, a_consumer_that_returns_accepts_other_settings_of_its_group)
{
    consume_strictly(client, 1, false);
    client_expect_error(client, 1, -ERR_DIFFERS);
    consume_strictly(client, 2, true);
    expect(client, BODY(CONSUME_OK), 2);
}

TEST(at_a_stop_a_member_may_be_away_for_its_announced_silence_unless_it_has_died)
{
    struct front front CLOSED_BY(front_close);
    struct client clients[2];
    Railgun__Ping ping = {MESSAGE(ping), WITH(patience_ms, DAY_MS)};
    front_open_node(&front, NULL);
    for (size_t i = 0; i < 2; i++) {
        client_open(&clients[i], &front);
        client_send(&clients[i], 0, 1, BODY(PING), &ping);
        expect(&clients[i], BODY(PONG), 1);
        consume_strictly(&clients[i], 2, true);
        expect(&clients[i], BODY(CONSUME_OK), 2);
    }
    ck_assert_int_eq(kill(front.pid, SIGTERM), 0);
    expect(&clients[0], BODY(GO_AWAY), 0);
    client_close(&clients[0]);
    FRONT_UNTIL(&front, front.seen.detaches >= 1);
    ck_assert_uint_lt(front.seen.detach_return_ms, DAY_MS);
    FRONT_UNTIL(&front, front.seen.detaches == 2);
    ck_assert_uint_gt(front.seen.detach_return_ms, DAY_MS);
    client_close(&clients[1]);
    ck_assert_int_eq(front_wait_exit(&front), 0);
}
