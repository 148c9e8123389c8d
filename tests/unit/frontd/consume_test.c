/* Consumers from Consume to Cancel: logd restarts, and clients that do not read or die. */
/* @rooms frontd/stream */
#include <signal.h>

#include "common/base/err.h"
#include "common/bus/dir.h"
#include "common/store/fs.h"
#include "common/wire/frame.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "tests/lib/test.h"
#include "tests/unit/frontd/front_lib.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

/* Deliver `count` records of `size` bytes. Returns the size of the batch. */
static size_t deliver(struct front *front, uint64_t base, unsigned count, size_t size)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct buf batch CLOSED_BY(buf_release) = {0};
    pb_append_varint(&meta, 2, base);
    pb_append_varint(&meta, 3, count);
    batch_fill(&batch, count, size);
    fake_event(&front->logd, RAILGUN__BUS_TYPE__BUS_LOG_DELIVER, front->seen.consumer,
               buf_span(&meta), buf_span(&batch));
    size_t bytes = batch.size;
    return bytes;
}

static void expect_deliver(struct client *client, uint32_t channel, uint64_t base, unsigned count)
{
    Railgun__Frame *frame = client_expect(client, BODY(DELIVER), 0);
    ck_assert_uint_eq(frame->channel, channel);
    ck_assert_uint_eq(frame->deliver->base_offset, base);
    ck_assert_uint_eq(frame->deliver->count, count);
    ck_assert_uint_eq(frame->deliver->batch->n_records, count);
    SCAN_FREE(&frame);
}

/* Start a node with one consumer on channel 3. */
static void open_consumer(struct front *front, struct client *client, const char *const *sets,
                          uint64_t messages, uint64_t bytes)
{
    front_open_node(front, sets);
    client_open(client, front);
    client_consume(client, 3, 2, "billing", messages, bytes);
    Railgun__Frame *frame = client_expect(client, BODY(CONSUME_OK), 2);
    SCAN_FREE(&frame);
}

static void send_ack(struct client *client, uint32_t channel, uint64_t corr, uint64_t up_to)
{
    Railgun__Ack ack = RAILGUN__ACK__INIT;
    ack.has_up_to = true;
    ack.up_to = up_to;
    client_send(client, channel, corr, BODY(ACK), &ack);
}

static void send_credit(struct client *client, uint32_t channel, uint64_t messages, uint64_t bytes)
{
    Railgun__Credit credit = RAILGUN__CREDIT__INIT;
    credit.has_messages = true;
    credit.messages = messages;
    credit.has_bytes = true;
    credit.bytes = bytes;
    client_send(client, channel, 0, BODY(CREDIT), &credit);
}

TEST_WITH(client, consume_attaches_delivers_and_acknowledges)
{
    struct front *front = client->front;
    client_consume(client, 3, 2, "billing", 50, 10000);
    Railgun__Frame *frame = client_expect(client, BODY(CONSUME_OK), 2);
    ck_assert_uint_eq(frame->channel, 3);
    ck_assert_uint_eq(frame->consume_ok->member, 1);
    ck_assert(!frame->consume_ok->created);
    ck_assert_uint_eq(frame->consume_ok->spec->max_in_flight, 100);
    ck_assert_uint_eq(frame->consume_ok->stream_id.len, 16);
    SCAN_FREE(&frame);
    ck_assert_uint_eq(front->seen.attach_messages, 50);
    ck_assert_uint_eq(front->seen.attach_bytes, 10000);
    ck_assert_uint_eq(front->seen.attach_group_id, 1);
    deliver(front, 1, 5, 100);
    expect_deliver(client, 3, 1, 5);
    send_ack(client, 3, 0, 3);
    FRONT_UNTIL(front, front->seen.acks_oneway == 1);
    send_ack(client, 3, 4, 5);
    frame = client_expect(client, BODY(ACK_OK), 4);
    SCAN_FREE(&frame);
    send_credit(client, 3, 7, 700);
    FRONT_UNTIL(front, front->seen.credit_messages == 7);
    ck_assert_uint_eq(front->seen.credit_bytes, 700);
    client_send(client, 3, 5, BODY(CANCEL), NULL);
    frame = client_expect(client, BODY(CANCEL_OK), 5);
    SCAN_FREE(&frame);
    ck_assert_uint_eq(front->seen.detaches, 1);
    ck_assert(!front->seen.detach_count_failed);
    send_ack(client, 3, 6, 5);
    client_expect_error(client, 6, 104);
    client_consume(client, 3, 7, "billing", 1, 1); /* the channel number can be used again */
    frame = client_expect(client, BODY(CONSUME_OK), 7);
    SCAN_FREE(&frame);
}

TEST_WITH(client, an_ack_does_not_pass_publishes_that_wait_for_their_turn)
{
    struct front *front = client->front;
    client_consume(client, 3, 2, "billing", 50, 10000);
    Railgun__Frame *frame = client_expect(client, BODY(CONSUME_OK), 2);
    SCAN_FREE(&frame);
    deliver(front, 1, 5, 100);
    expect_deliver(client, 3, 1, 5);
    front->hold_publishes = true;
    for (unsigned i = 0; i < 30; i++) {
        client_publish(client, "orders", 10 + i, 500, 100);
    }
    send_ack(client, 3, 0, 5);
    FRONT_UNTIL(front, front->seen.acks_oneway == 1);
    ck_assert_uint_eq(front->seen.publishes, 30);
    front_release_publishes(front);
}

/* logd refuses an Ack with too many ranges. If the client got no error, it would believe that the
 * messages are acknowledged, and they would stay with this consumer. */
TEST_WITH(client, an_unanswered_ack_with_too_many_ranges_ends_the_connection)
{
    enum { TOO_MANY = 65537, ACK_RANGES = 1 };
    struct buf frame CLOSED_BY(buf_release) = {0};
    struct buf body CLOSED_BY(buf_release) = {0};
    client_consume(client, 3, 2, "billing", 50, 10000);
    Railgun__Frame *answer = client_expect(client, BODY(CONSUME_OK), 2);
    SCAN_FREE(&answer);
    for (unsigned i = 0; i < TOO_MANY; i++) {
        pb_append_bytes(&body, ACK_RANGES, span_of("\x08\x01\x10\x01"));
    }
    frame_append(&frame, 3, 0, BODY(ACK), buf_span(&body));
    client_send_bytes(client, buf_span(&frame));
    client_expect_error(client, 0, 413);
    client_expect_end(client);
}

TEST(consume_creates_a_missing_group)
{
    struct front front CLOSED_BY(front_close);
    struct client client;
    front_open_node(&front, NULL);
    for (uint64_t round = 0; round < 2; round++) {
        front.late_changes = round == 1;
        client_open(&client, &front);
        client_consume(&client, 1, 2, round == 0 ? "fresh" : "fresher", 50, 10000);
        Railgun__Frame *frame = client_expect(&client, BODY(CONSUME_OK), 2);
        ck_assert(frame->consume_ok->created);
        SCAN_FREE(&frame);
        ck_assert_uint_eq(front.seen.attach_group_id, 2 + round);
        client_close(&client);
    }
}

/* Ask for an absent stream. Returns whether frontd has asked the catalogue's leader about it. */
static bool asks_leader(struct client *client)
{
    char stream[] = "absent";
    Railgun__Describe describe = RAILGUN__DESCRIBE__INIT;
    describe.has_kind = true;
    describe.kind = RAILGUN__KIND__KIND_STREAM;
    describe.name = stream;
    unsigned asked = client->front->revisions_asked;
    client_send(client, 0, 1, BODY(DESCRIBE), &describe);
    Railgun__Frame *frame = client_expect(client, BODY(ERROR), 1);
    ck_assert_int_eq(frame->error->code, -ERR_NOT_FOUND);
    SCAN_FREE(&frame);
    return client->front->revisions_asked > asked;
}

TEST_WITH(client, the_only_frontd_of_a_lone_node_knows_by_itself_what_is_absent)
{
    FRONT_UNTIL(client->front, !asks_leader(client));
}

TEST_WITH(client, a_group_that_a_consumer_at_another_frontd_has_just_created_is_found)
{
    struct front *front = client->front;
    char stream[] = "orders";
    char group[] = "fresh";
    Railgun__Describe describe = RAILGUN__DESCRIBE__INIT;
    describe.has_kind = describe.has_only_settings = describe.only_settings = true;
    describe.kind = RAILGUN__KIND__KIND_GROUP;
    describe.name = stream;
    describe.group = group;
    struct bus_dir dir;
    ck_assert_int_eq(bus_dir_open(&dir, front->run_dir), 0);
    LOCAL_FD(other_frontd, bus_dir_lock(&dir, "frontd-1"));
    bus_dir_close(&dir);
    ck_assert_int_ge(other_frontd, 0);
    FRONT_UNTIL(front, asks_leader(client));
    unsigned asked = front->revisions_asked;
    front->revision++; /* raftd has the change, but has not sent it yet */
    client_send(client, 0, 2, BODY(DESCRIBE), &describe);
    FRONT_UNTIL(front, front->revisions_asked > asked);
    front->revision--;
    front_add_group(front, 1024, group);
    Railgun__Frame *frame = client_expect(client, BODY(DESCRIBE_OK), 2);
    ck_assert_str_eq(frame->describe_ok->group->name, group);
    SCAN_FREE(&frame);
}

TEST_WITH(client, consume_refuses_a_different_configuration)
{
    Railgun__Consume consume = RAILGUN__CONSUME__INIT;
    Railgun__GroupSpec spec = RAILGUN__GROUP_SPEC__INIT;
    char orders[] = "orders";
    char billing[] = "billing";
    consume.stream = orders;
    consume.group = billing;
    consume.spec = &spec;
    spec.has_max_in_flight = true;
    spec.max_in_flight = 7;
    spec.has_mode = true; /* the same mode as the stored group */
    client_send(client, 1, 2, BODY(CONSUME), &consume);
    Railgun__Frame *frame = client_expect(client, BODY(ERROR), 2);
    ck_assert_uint_eq(frame->error->code, 444);
    ck_assert_uint_eq(frame->error->n_diff, 1);
    ck_assert_str_eq(frame->error->diff[0]->path, "max_in_flight");
    ck_assert_str_eq(frame->error->diff[0]->current, "100");
    ck_assert_str_eq(frame->error->diff[0]->wanted, "7");
    SCAN_FREE(&frame);
    spec.max_in_flight = 100;
    client_send(client, 2, 4, BODY(CONSUME), &consume);
    frame = client_expect(client, BODY(CONSUME_OK), 4);
    SCAN_FREE(&frame);
}

TEST(consume_is_refused_on_bad_channels_and_names)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    open_consumer(&front, &client, NULL, 10, 10000);
    client_consume(&client, 3, 10, "billing", 1, 1);
    client_expect_error(&client, 10, 104);
    client_consume(&client, 0, 11, "billing", 1, 1);
    client_expect_error(&client, 11, 104);
    client_consume(&client, 4, 14, "no good", 1, 1);
    client_expect_error(&client, 14, 400);
    send_ack(&client, 9, 15, 1);
    client_expect_error(&client, 15, 104);
    client_send(&client, 9, 16, BODY(CANCEL), NULL);
    client_expect_error(&client, 16, 104);
    send_ack(&client, 9, 0, 1); /* an ack without corr gets no error */
    /* as if the client had sent the credit before it got the server's Cancel */
    send_credit(&client, 9, 1, 1);
    client_send(&client, 0, 17, BODY(PING), NULL);
    Railgun__Frame *frame = client_expect(&client, BODY(PONG), 17);
    SCAN_FREE(&frame);
}

TEST(channels_may_use_any_number_up_to_a_maximum_count)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    const char *sets[] = {"limits.channels=2", NULL};
    const uint32_t numbers[] = {2, 70000, UINT32_MAX, 1};
    open_consumer(&front, &client, sets, 10, 10000); /* opens a consumer on channel 3 */
    for (uint64_t corr = 10; corr < 30; corr += 10) {
        for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
            client_consume(&client, numbers[i], corr, "billing", 1, 1);
            Railgun__Frame *frame = client_expect(&client, BODY(CONSUME_OK), corr);
            SCAN_FREE(&frame);
            client_consume(&client, 4, corr + 1, "billing", 1, 1); /* this is the third consumer */
            client_expect_error(&client, corr + 1, 104);
            client_send(&client, numbers[i], corr + 2, BODY(CANCEL), NULL);
            frame = client_expect(&client, BODY(CANCEL_OK), corr + 2);
            SCAN_FREE(&frame);
        }
    }
}

TEST(consumers_are_attached_again_when_logd_restarts)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    open_consumer(&front, &client, NULL, 50, 100000);
    size_t bytes = deliver(&front, 1, 20, 100);
    expect_deliver(&client, 3, 1, 20);
    uint64_t consumer = front.seen.consumer;
    fake_stop(&front.logd);
    FRONT_UNTIL(&front, front.logd.link == NULL);
    Railgun__Frame *frame = client_expect(&client, BODY(GROUP_EVENT), 0);
    ck_assert_int_eq(frame->group_event->type, RAILGUN__GROUP_EVENT__TYPE__EVENT_REWOUND);
    SCAN_FREE(&frame);
    send_ack(&client, 3, 10, 10);
    frame = client_expect(&client, BODY(ERROR), 10);
    ck_assert_uint_eq(frame->error->code, 408);
    ck_assert_ptr_nonnull(strstr(frame->error->detail, "restarted"));
    SCAN_FREE(&frame);
    send_credit(&client, 3, 5, 500);
    fake_start(&front, &front.logd, "logd-0");
    FRONT_UNTIL(&front, front.seen.attaches == 2);
    ck_assert_uint_eq(front.seen.consumer, consumer);
    FRONT_UNTIL(&front, front.seen.attach_messages + front.seen.credit_messages == 35);
    ck_assert_uint_eq(front.seen.attach_bytes + front.seen.credit_bytes, 100500 - bytes);
    deliver(&front, 1, 30, 100); /* logd delivers the messages again, and some more */
    expect_deliver(&client, 3, 1, 30);
    FRONT_UNTIL(&front, (send_ack(&client, 3, 0, 30), front.seen.acks_oneway != 0));
    ck_assert_uint_eq(front.seen.detaches, 0);
}

TEST(consumers_leave_with_their_connection)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    open_consumer(&front, &client, NULL, 50, 100000);
    client_consume(&client, 4, 3, "billing", 1, 1);
    Railgun__Frame *frame = client_expect(&client, BODY(CONSUME_OK), 3);
    SCAN_FREE(&frame);
    client_close(&client);
    FRONT_UNTIL(&front, front.seen.detaches == 2);
    ck_assert(front.seen.detach_count_failed);
    deliver(&front, 1, 5, 100); /* ignored, because the consumer has left */
    client_open(&client, &front);
}

TEST(consumers_that_left_while_logd_was_away_are_not_attached_again)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct client other CLOSED_BY(client_close);
    open_consumer(&front, &client, NULL, 50, 100000);
    client_open(&other, &front);
    client_consume(&other, 1, 2, "billing", 1, 1);
    Railgun__Frame *frame = client_expect(&other, BODY(CONSUME_OK), 2);
    SCAN_FREE(&frame);
    fake_stop(&front.logd);
    FRONT_UNTIL(&front, front.logd.link == NULL);
    client_send(&client, 3, 9, BODY(CANCEL), NULL);
    frame = client_expect(&client, BODY(CANCEL_OK), 9);
    SCAN_FREE(&frame);
    fake_start(&front, &front.logd, "logd-0");
    FRONT_UNTIL(&front, front.seen.attaches == 3);
    send_ack(&client, 3, 10, 1);
    client_expect_error(&client, 10, 104);
    ck_assert_uint_eq(front.seen.attaches, 3);
}

TEST(waiting_acks_are_not_sent_to_a_restarted_logd)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    front_open_node(&front, NULL);
    fake_stop(&front.logd);
    FRONT_UNTIL(&front, front.logd.link == NULL);
    front.window_messages = 4;
    fake_start(&front, &front.logd, "logd-0");
    FRONT_UNTIL(&front, front.logd.link != NULL);
    client_open(&client, &front);
    client_consume(&client, 3, 2, "billing", 10, 10000);
    Railgun__Frame *frame = client_expect(&client, BODY(CONSUME_OK), 2);
    SCAN_FREE(&frame);
    front.hold_credit = true;
    for (uint64_t i = 1; i <= 20; i++) {
        send_ack(&client, 3, 0, i);
    }
    send_ack(&client, 3, 9, 21);
    FRONT_UNTIL(&front, front.seen.acks_oneway == 4);
    client_send(&client, 0, 10, BODY(PING), NULL); /* after this, frontd has handled all acks */
    frame = client_expect(&client, BODY(PONG), 10);
    SCAN_FREE(&frame);
    fake_stop(&front.logd);
    client_expect_error(&client, 9, 408);
    front.hold_credit = false;
    front.seen.acks_oneway = 0;
    fake_start(&front, &front.logd, "logd-0");
    FRONT_UNTIL(&front, front.seen.attaches == 2);
    /* frontd handles this frame after all waiting ones */
    client_consume(&client, 4, 11, "billing", 10, 10000);
    frame = client_expect(&client, BODY(CONSUME_OK), 11);
    SCAN_FREE(&frame);
    ck_assert_uint_eq(front.seen.acks_oneway, 0);
    ck_assert_uint_eq(front.seen.acks, 0);
}

TEST(consume_waits_for_logd_and_gives_up_in_time)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    const char *sets[] = {"timeouts.request=300ms", NULL};
    front_open_node(&front, sets);
    client_open(&client, &front);
    fake_stop(&front.logd);
    FRONT_UNTIL(&front, front.logd.link == NULL);
    client_consume(&client, 1, 2, "billing", 1, 1);
    client_expect_error(&client, 2, 511);
}

TEST(logd_may_cancel_a_consumer_and_send_it_events)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct buf meta CLOSED_BY(buf_release) = {0};
    open_consumer(&front, &client, NULL, 50, 100000);
    pb_append_varint(&meta, 1, RAILGUN__GROUP_EVENT__TYPE__EVENT_FULL);
    fake_event(&front.logd, RAILGUN__BUS_TYPE__BUS_LOG_EVENT, front.seen.consumer, buf_span(&meta),
               (struct span){0});
    Railgun__Frame *frame = client_expect(&client, BODY(GROUP_EVENT), 0);
    ck_assert_uint_eq(frame->channel, 3);
    ck_assert_int_eq(frame->group_event->type, RAILGUN__GROUP_EVENT__TYPE__EVENT_FULL);
    SCAN_FREE(&frame);
    buf_reset(&meta);
    pb_append_varint(&meta, 1, 447);
    fake_event(&front.logd, RAILGUN__BUS_TYPE__BUS_LOG_CANCEL, front.seen.consumer, buf_span(&meta),
               (struct span){0});
    frame = client_expect(&client, BODY(CANCEL), 0);
    ck_assert_uint_eq(frame->channel, 3);
    ck_assert_uint_eq(frame->cancel->code, 447);
    SCAN_FREE(&frame);
    send_ack(&client, 3, 10, 1);
    client_expect_error(&client, 10, 104);
    ck_assert_uint_eq(front.seen.detaches, 0);
}

/* This logd always delivers as much as it is allowed to. */
TEST_WITHIN(a_client_that_does_not_read_is_sent_only_so_much, 30)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct client other CLOSED_BY(client_close);
    const char *sets[] = {"limits.outbound=1M", NULL};
    const uint64_t granted = UINT64_C(1) << 40;
    uint64_t delivered = 0;
    uint64_t base = 1;
    open_consumer(&front, &client, sets, granted, granted);
    client_open(&other, &front);
    unsigned quiet = 0;
    while (quiet < 50) { /* nothing new for many turns: everything that is allowed was sent */
        uint64_t told = front.seen.attach_bytes + front.seen.credit_bytes;
        quiet++;
        while (told - delivered >= 20000) {
            delivered += deliver(&front, base, 100, 100);
            base += 100;
            quiet = 0;
        }
        front_turn(&front);
    }
    /* The limit of frontd, plus the bytes that the kernel buffers in both sockets. */
    ck_assert_uint_gt(delivered, 300000);
    ck_assert_uint_lt(delivered, 16 << 20);
    client_send(&other, 0, 2, BODY(PING), NULL);
    Railgun__Frame *frame = client_expect(&other, BODY(PONG), 2);
    SCAN_FREE(&frame);
    /* The client reads again: everything arrives, and frontd may send more. */
    uint64_t read = 0;
    for (uint64_t expected = 1; expected < base; expected += 100) {
        expect_deliver(&client, 3, expected, 100);
        read += 100;
    }
    ck_assert_uint_eq(read, base - 1);
    FRONT_UNTIL(&front, front.seen.attach_bytes + front.seen.credit_bytes - delivered >= 20000);
}
