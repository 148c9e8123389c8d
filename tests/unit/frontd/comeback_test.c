/* A consumer is attached again: its old messages are taken back before new ones come. */
#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/frame.h"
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
