/* Consuming: pulling, pushing, credit, acknowledgements, attaching again. */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "client/base/client.h"
#include "client/railgun.h"
#include "common/base/err.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/hot.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "tests/lib/test.h"
#include "tests/unit/client/fake.h"

static struct rg_consumer *join(struct rg_client *client, const struct rg_consume_options *options)
{
    struct rg_consumer *consumer = NULL;
    struct rg_consume_options fixed = *(options != NULL ? options : FAKE_PREFETCH);
    if (fixed.prefetch_messages == 0) {
        fixed.prefetch_messages = FAKE_PREFETCH->prefetch_messages;
    }
    int result = rg_consume(client, "s", "g", &fixed, &consumer);
    ck_assert_msg(result == 0, "rg_consume: %d %s", result, rg_last_error(client));
    return consumer;
}

static void expect_message(struct rg_consumer *consumer, uint64_t offset)
{
    struct rg_record record;
    char text[32];
    int result = rg_consumer_next(consumer, 30000, &record);
    ck_assert_msg(result == 0, "%d at %" PRIu64, result, offset);
    ck_assert_uint_eq(record.offset, offset);
    (void) snprintf(text, sizeof(text), "m%" PRIu64, offset);
    ck_assert_mem_eq(record.payload.data, text, strlen(text));
    ck_assert_uint_eq(record.attempt, 1);
}

CLIENT_TEST(messages_are_pulled_in_order_and_acknowledged_as_ranges)
{
    struct rg_consumer *consumer = join(client, NULL);
    struct rg_record record;
    ck_assert_int_eq(rg_consumer_next(consumer, 0, &record), RG_ERR_AGAIN);
    fake_deliver(fake, 1, 5);
    fake_deliver(fake, 6, 3);
    for (uint64_t offset = 1; offset < 9; offset++) {
        expect_message(consumer, offset);
    }
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 8), 0);
    fake_await_acks(fake, "s1-8 ");
    ck_assert_int_eq(rg_ack(consumer, 0, 1), RG_ERR_USAGE);
    ck_assert_int_eq(rg_ack(consumer, 2, 1), RG_ERR_USAGE);
    rg_consumer_close(&consumer);
    ck_assert_uint_eq(fake_frames(fake, BODY(CANCEL)), 1);
}

/* Acknowledge messages 1 to 19 one by one, and give back message 20. Runs on the I/O thread, so
 * that nothing is sent in between. */
static void settle_each(void *ud, int result, uint64_t offset)
{
    struct rg_consumer *consumer = ud;
    (void) offset;
    ck_assert_int_eq(result, 0);
    for (uint64_t i = 1; i < 20; i++) {
        ck_assert_int_eq(rg_ack(consumer, i, i), 0);
    }
    ck_assert_int_eq(rg_nack(consumer, 20, 20, 0, true), 0);
}

CLIENT_TEST(neighbouring_acknowledgements_become_one_range)
{
    static const struct rg_message message;
    struct rg_consumer *consumer = join(client, NULL);
    fake_deliver(fake, 1, 20);
    for (uint64_t offset = 1; offset <= 20; offset++) {
        expect_message(consumer, offset);
    }
    client_lock(client);
    client->second_sender.is_stopping = true; /* it would send a part during a slow callback */
    client_unlock(client);
    ck_assert_int_eq(rg_publish_async(client, "s", &message, settle_each, consumer), 0);
    ck_assert_int_eq(rg_flush(client, 30000), 0);
    rg_consumer_close(&consumer);
    fake_await_acks(fake, "1-19 n20-20 ");
}

CLIENT_TEST(acknowledgements_go_out_by_themselves)
{
    struct rg_consumer *consumer = join(client, NULL);
    fake_deliver(fake, 1, 3);
    expect_message(consumer, 1);
    ck_assert_int_eq(rg_ack(consumer, 1, 1), 0);
    fake_await_acks(fake, "1-1 ");
    expect_message(consumer, 2);
    ck_assert_int_eq(rg_nack(consumer, 2, 2, 5, false), 0);
    fake_await_acks(fake, "1-1 n2-2 ");
    rg_consumer_close(&consumer);
}

/* Take a message. Acknowledge or give back both this message and the one before it. Then take the
 * next message. Runs on the I/O thread, so that nothing is sent in between. */
static void settle_too_much(void *ud, int result, uint64_t offset)
{
    struct rg_consumer *consumer = ud;
    struct rg_record record = {0};
    ck_assert_int_eq(result, 0);
    ck_assert_int_eq(rg_consumer_next(consumer, 0, &record), 0);
    ck_assert_int_eq(offset == 1 ? rg_ack(consumer, record.offset - 1, record.offset)
                                 : rg_nack(consumer, record.offset - 1, record.offset, 0, true),
                     0);
    ck_assert_int_eq(rg_consumer_next(consumer, 0, &record), 0);
}

CLIENT_TEST(an_acknowledgement_does_not_cover_what_is_taken_after_it)
{
    static const struct rg_message message;
    struct rg_consumer *consumer = join(client, NULL);
    fake_deliver(fake, 2, 1);
    fake_deliver(fake, 1, 1);
    ck_assert_int_eq(rg_ping(client, NULL), 0); /* both messages have arrived */
    ck_assert_int_eq(rg_publish_async(client, "s", &message, settle_too_much, consumer), 0);
    fake_await_acks(fake, "2-2 ");
    ck_assert_int_eq(rg_flush(client, 30000), 0);
    fake_deliver(fake, 4, 1);
    fake_deliver(fake, 3, 1);
    ck_assert_int_eq(rg_ping(client, NULL), 0);
    ck_assert_int_eq(rg_publish_async(client, "s", &message, settle_too_much, consumer), 0);
    fake_await_acks(fake, "2-2 n4-4 ");
    ck_assert_int_eq(rg_flush(client, 30000), 0);
    rg_consumer_close(&consumer);
    fake_await_acks(fake, "2-2 n4-4 ");
}

CLIENT_TEST(leaving_sends_what_is_acknowledged)
{
    struct rg_consumer *consumer = join(client, NULL);
    fake_deliver(fake, 1, 2);
    expect_message(consumer, 1);
    ck_assert_int_eq(rg_ack(consumer, 1, 1), 0);
    rg_consumer_close(&consumer);
    fake_await_acks(fake, "1-1 ");
    ck_assert_ptr_null(consumer);
    rg_consumer_close(&consumer);
}

TEST(closing_the_client_sends_what_is_acknowledged)
{
    struct fake *fake = fake_new();
    struct rg_client *client = fake_client(fake, NULL);
    struct rg_consumer *consumer = join(client, NULL);
    struct rg_record record;
    fake_deliver(fake, 1, 2);
    expect_message(consumer, 1);
    ck_assert_int_eq(rg_ack(consumer, 1, 1), 0);
    rg_close(&client);
    fake_await_acks(fake, "1-1 ");
    ck_assert_int_eq(rg_consumer_next(consumer, 30000, &record), RG_ERR_CLOSED);
    ck_assert_int_eq(rg_ack(consumer, 1, 1), 0);
    rg_consumer_close(&consumer);
    fake_destroy(&fake);
}

static bool refuse_ack(struct fake *fake, const struct frame_view *view)
{
    struct buf body = {0};
    struct buf result = {0};
    if (view->corr == 0) {
        return false;
    }
    pb_append_varint(&result, 1, 1);
    pb_append_varint(&result, 2, 2);
    pb_append_varint(&result, 3, 440);
    pb_append_bytes(&body, 1, buf_span(&result));
    fake_send(fake, view->channel, view->corr, BODY(ACK_OK), buf_span(&body));
    buf_release(&result);
    buf_release(&body);
    return true;
}

CLIENT_TEST(a_refused_acknowledgement_is_reported)
{
    struct rg_consumer *consumer = join(client, NULL);
    fake_handle(fake, BODY(ACK), refuse_ack);
    fake_deliver(fake, 1, 3);
    expect_message(consumer, 1);
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 1), RG_ERR_STALE_DELIVERY);
    ck_assert_ptr_nonnull(strstr(rg_last_error(client), "offsets 1..2"));
    /* the server has refused only offsets 1 and 2 */
    ck_assert_int_eq(rg_ack_sync(consumer, 3, 3), 0);
    /* this message was never delivered */
    ck_assert_int_eq(rg_ack_sync(consumer, 4, 4), RG_ERR_NOT_DELIVERED);
    /* an ack may be repeated */
    ck_assert_int_eq(rg_ack_sync(consumer, 3, 3), 0);
    rg_consumer_close(&consumer);
}

/* --- credit --- */

static bool has_credit_for_4(const struct fake *fake)
{
    return fake->credit >= 4;
}

CLIENT_TEST(credit_comes_back_as_messages_are_taken_and_never_exceeds_the_prefetch)
{
    struct rg_consume_options options = {.prefetch_messages = 8};
    struct rg_consumer *consumer = join(client, &options);
    ck_assert_uint_eq(fake_credit(fake), 8);
    uint64_t next = 1;
    uint64_t taken = 1;
    fake_deliver(fake, next, 8);
    next += 8;
    ck_assert_int_eq(rg_ping(client, NULL), 0);
    ck_assert_uint_eq(fake_credit(fake), 0); /* the program has taken no message */
    for (unsigned round = 0; round < 200; round++) {
        for (unsigned i = 0; i < 4; i++) {
            expect_message(consumer, taken++);
        }
        fake_await(fake, has_credit_for_4);
        fake_lock(fake);
        ck_assert(fake->credit + (next - taken) <= 8);
        fake_deliver(fake, next, 4);
        next += 4;
        fake_unlock(fake);
    }
    rg_consumer_close(&consumer);
}

CLIENT_TEST(a_server_that_exceeds_its_credit_is_disconnected, .reconnect_min_ms = 1)
{
    struct rg_consume_options options = {.prefetch_messages = 8};
    struct rg_consumer *consumer = join(client, &options);
    fake_deliver(fake, 1, 9);
    fake_await_frames(fake, BODY(CONSUME), 2);
    ck_assert_uint_eq(fake_connections(fake), 2);
    rg_consumer_close(&consumer);
}

static void deliver_mad(struct fake *fake, uint64_t base, uint32_t count, const char *batch)
{
    struct buf body = {0};
    pb_append_varint(&body, 2, base);
    pb_append_varint(&body, 3, count);
    pb_append_bytes(&body, 15, span_of(batch));
    fake_send(fake, FAKE_CHANNEL, 0, BODY(DELIVER), buf_span(&body));
    buf_release(&body);
}

CLIENT_TEST(a_malformed_delivery_ends_the_connection, .reconnect_min_ms = 1)
{
    struct rg_consumer *consumer = join(client, NULL);
    static const struct {
        uint64_t base;
        uint32_t count;
        const char *batch;
    } mad[] = {
        {1, 1, "\x0a\x05\x0a\x03\x61"},          {1, 2, "\x0a\x02\x0a"},         {1, 1, ""},
        {0, 1, "\x0a\x03\x0a\x01\x61"},          {1, 0, "\x0a\x03\x0a\x01\x61"}, {1, 1, "\xff\xff"},
        {UINT64_MAX, 1, "\x0a\x03\x0a\x01\x61"}, {1, 2, "\x0a\x03\x0a\x01\x61"},
    };
    for (unsigned i = 0; i < sizeof(mad) / sizeof(mad[0]); i++) {
        deliver_mad(fake, mad[i].base, mad[i].count, mad[i].batch);
        fake_await_frames(fake, BODY(CONSUME), 2 + i);
    }
    fake_deliver(fake, 1, 1);
    expect_message(consumer, 1);
    rg_consumer_close(&consumer);
}

/* --- events and pushing --- */

struct seen {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    unsigned events[RG_EVENT_SEEK + 1];
    struct rg_event last;
    char detail[128];
    uint64_t messages;
    uint64_t refuse; /* the offset that is refused */
};

static void on_event(void *ud, struct rg_consumer *consumer, const struct rg_event *event)
{
    struct seen *seen = ud;
    (void) consumer;
    pthread_mutex_lock(&seen->lock);
    seen->events[event->type]++;
    seen->last = *event;
    (void) snprintf(seen->detail, sizeof(seen->detail), "%s", event->detail);
    pthread_cond_broadcast(&seen->changed);
    pthread_mutex_unlock(&seen->lock);
}

static int on_message(void *ud, struct rg_consumer *consumer, const struct rg_record *record)
{
    struct seen *seen = ud;
    (void) consumer;
    pthread_mutex_lock(&seen->lock);
    seen->messages++;
    bool is_refused = record->offset == seen->refuse;
    pthread_cond_broadcast(&seen->changed);
    pthread_mutex_unlock(&seen->lock);
    return is_refused ? 1 : 0;
}

static void seen_await(struct seen *seen, enum rg_event_type type, unsigned count)
{
    AWAIT(seen, seen->events[type] >= count, "%u of %u events of type %d", seen->events[type],
          count, (int) type);
}

static bool acked_all_but_3(const struct fake *fake)
{
    struct buf log = fake->ack_log;
    return log.size >= 5 && memmem(log.data, log.size, "n3-3 ", 5) != NULL &&
           memmem(log.data, log.size, "-9 ", 3) != NULL;
}

TEST(pushed_messages_are_acknowledged_by_their_result)
{
    struct fake *fake CLOSED_BY(fake_destroy) = fake_new();
    struct seen seen = {AWAIT_INIT};
    seen.refuse = 3;
    struct rg_client *client CLOSED_BY(rg_close) = fake_client(fake, NULL);
    struct rg_consume_options options = {
        .on_message = on_message, .on_event = on_event, .auto_ack = true, .ud = &seen};
    struct rg_consumer *consumer = join(client, &options);
    struct rg_record record;
    ck_assert_int_eq(rg_consumer_next(consumer, 0, &record), RG_ERR_USAGE);
    fake_deliver(fake, 1, 9);
    fake_await(fake, acked_all_but_3);
    rg_consumer_close(&consumer);
    ck_assert_uint_eq(seen.messages, 9);
    ck_assert_uint_eq(seen.events[RG_EVENT_UP], 1);
}

CLIENT_TEST(auto_ack_needs_a_callback)
{
    struct rg_consume_options options = {.auto_ack = true};
    struct rg_consumer *consumer = NULL;
    ck_assert_int_eq(rg_consume(client, "s", "g", &options, &consumer), RG_ERR_USAGE);
}

CLIENT_TEST(group_events_are_passed_on)
{
    struct seen seen = {AWAIT_INIT};
    struct rg_consume_options options = {.on_event = on_event, .ud = &seen};
    struct rg_consumer *consumer = join(client, &options);
    Railgun__GroupEvent event = RAILGUN__GROUP_EVENT__INIT;
    Railgun__OffsetRange range = RAILGUN__OFFSET_RANGE__INIT;
    char text[] = "retention";
    range.has_first = range.has_last = true;
    range.first = 3;
    range.last = 9;
    event.has_type = true;
    event.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_GAP;
    event.range = &range;
    event.detail = text;
    fake_send_message(fake, FAKE_CHANNEL, 0, BODY(GROUP_EVENT), &event.base);
    seen_await(&seen, RG_EVENT_GAP, 1);
    ck_assert_uint_eq(seen.last.first, 3);
    ck_assert_uint_eq(seen.last.last, 9);
    ck_assert_str_eq(seen.detail, "retention");
    rg_consumer_close(&consumer);
}

CLIENT_TEST(after_a_deadline_nothing_comes_that_was_taken_back)
{
    struct seen seen = {AWAIT_INIT};
    struct rg_consume_options options = {.on_event = on_event, .ud = &seen};
    struct rg_consumer *consumer = join(client, &options);
    Railgun__GroupEvent event = RAILGUN__GROUP_EVENT__INIT;
    Railgun__OffsetRange range = RAILGUN__OFFSET_RANGE__INIT;
    fake_deliver(fake, 1, 4);
    fake_deliver(fake, 5, 2);
    fake_deliver(fake, 7, 1);
    expect_message(consumer, 1);
    range.has_first = range.has_last = true;
    range.first = 1;
    range.last = 6;
    event.has_type = true;
    event.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_DEADLINE;
    event.range = &range;
    fake_send_message(fake, FAKE_CHANNEL, 0, BODY(GROUP_EVENT), &event.base);
    seen_await(&seen, RG_EVENT_DEADLINE, 1);
    fake_deliver(fake, 2, 1);
    expect_message(consumer, 7);
    expect_message(consumer, 2);
    ck_assert_int_eq(rg_ack_sync(consumer, 3, 3), RG_ERR_NOT_DELIVERED);
    rg_consumer_close(&consumer);
}

CLIENT_TEST(after_a_seek_nothing_comes_that_was_delivered_before)
{
    struct seen seen = {AWAIT_INIT};
    struct rg_consume_options options = {.on_event = on_event, .ud = &seen};
    struct rg_consumer *consumer = join(client, &options);
    struct rg_record record;
    Railgun__GroupEvent event = RAILGUN__GROUP_EVENT__INIT;
    fake_deliver(fake, 1, 2);
    fake_deliver(fake, 3, 2);
    ck_assert_int_eq(rg_consumer_next(consumer, 30000, &record), 0);
    event.has_type = true;
    event.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_SEEK;
    fake_send_message(fake, FAKE_CHANNEL, 0, BODY(GROUP_EVENT), &event.base);
    seen_await(&seen, RG_EVENT_SEEK, 1);
    fake_deliver(fake, 1, 1);
    ck_assert_int_eq(rg_consumer_next(consumer, 30000, &record), 0);
    ck_assert_uint_eq(record.offset, 1);
    rg_consumer_close(&consumer);
}

static bool take(struct fake *fake, const struct frame_view *view)
{
    (void) fake;
    ck_assert_uint_eq(view->corr, 0); /* the client does not ask for an answer */
    return true;
}

CLIENT_TEST(an_ack_wait_that_is_set_later_is_extended_automatically_too)
{
    fake_handle(fake, BODY(EXTEND), take);
    struct rg_consumer *consumer = join(client, NULL);
    struct rg_record record;
    Railgun__GroupEvent event = RAILGUN__GROUP_EVENT__INIT;
    fake_deliver(fake, 1, 2);
    ck_assert_int_eq(rg_consumer_next(consumer, 30000, &record), 0);
    event.has_type = event.has_count = true;
    event.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_ACK_WAIT;
    event.count = 30;
    fake_send_message(fake, FAKE_CHANNEL, 0, BODY(GROUP_EVENT), &event.base);
    fake_await_frames(fake, BODY(EXTEND), 2);
    rg_consumer_close(&consumer);
}

TEST(a_consumer_that_the_server_ends_is_closed)
{
    struct fake *fake CLOSED_BY(fake_destroy) = fake_new();
    struct seen seen = {AWAIT_INIT};
    struct rg_client *client CLOSED_BY(rg_close) = fake_client(fake, NULL);
    struct rg_consume_options options = {.on_event = on_event, .ud = &seen};
    struct rg_consumer *consumer = join(client, &options);
    struct rg_record record;
    struct buf body = {0};
    pb_append_varint(&body, 1, 447);
    pb_append_bytes(&body, 2, span_of("gone"));
    fake_send(fake, FAKE_CHANNEL, 0, BODY(CANCEL), buf_span(&body));
    seen_await(&seen, RG_EVENT_CLOSED, 1);
    ck_assert_int_eq(seen.last.code, ERR_STREAM_DELETED);
    ck_assert_int_eq(rg_consumer_next(consumer, 30000, &record), RG_ERR_CLOSED);
    ck_assert_ptr_nonnull(strstr(rg_last_error(client), "gone"));
    rg_consumer_close(&consumer);
    ck_assert_uint_eq(fake_frames(fake, BODY(CANCEL)), 0);
    buf_release(&body);
}

TEST(a_consumer_ended_by_a_temporary_error_attaches_again)
{
    struct fake *fake CLOSED_BY(fake_destroy) = fake_new();
    struct seen seen = {AWAIT_INIT};
    struct rg_options client_options = {.reconnect_min_ms = 1};
    struct rg_client *client CLOSED_BY(rg_close) = fake_client(fake, &client_options);
    struct rg_consume_options options = {.on_event = on_event, .ud = &seen};
    struct rg_consumer *consumer = join(client, &options);
    struct buf body = {0};
    pb_append_varint(&body, 1, 511);
    fake_send(fake, FAKE_CHANNEL, 0, BODY(CANCEL), buf_span(&body));
    seen_await(&seen, RG_EVENT_UP, 2);
    ck_assert_uint_eq(seen.events[RG_EVENT_DOWN], 1);
    ck_assert_uint_eq(fake_connections(fake), 1);
    fake_deliver(fake, 1, 1);
    expect_message(consumer, 1);
    rg_consumer_close(&consumer);
    buf_release(&body);
}

static bool refuse_consume(struct fake *fake, const struct frame_view *view)
{
    fake_send_error(fake, view->channel, view->corr, ERR_NOT_FOUND, "no stream 's'");
    return true;
}

static bool refuse_once(struct fake *fake, const struct frame_view *view)
{
    if (fake->frames[BODY(CONSUME)] != 0) {
        return false;
    }
    fake_send_error(fake, view->channel, view->corr, ERR_NO_QUORUM, "starting");
    return true;
}

CLIENT_TEST(a_refused_group_is_an_error_at_once_and_a_busy_one_is_tried_again,
            .reconnect_min_ms = 1)
{
    struct rg_consumer *consumer = NULL;
    fake_handle(fake, BODY(CONSUME), refuse_consume);
    ck_assert_int_eq(rg_consume(client, "s", "g", NULL, &consumer), RG_ERR_NOT_FOUND);
    ck_assert_str_eq(rg_last_error(client), "no stream 's'");
    ck_assert_ptr_null(consumer);
    fake_lock(fake);
    fake->frames[BODY(CONSUME)] = 0;
    fake->handlers[BODY(CONSUME)] = refuse_once;
    fake_unlock(fake);
    consumer = join(client, NULL);
    ck_assert_uint_eq(fake_frames(fake, BODY(CONSUME)), 2);
    rg_consumer_close(&consumer);
}

CLIENT_TEST(an_attach_without_an_answer_is_cancelled, .request_timeout_ms = 150)
{
    struct rg_consumer *consumer = NULL;
    fake_handle(fake, BODY(CONSUME), fake_say_nothing);
    int result = rg_consume(client, "s", "g", NULL, &consumer);
    ck_assert_msg(result == RG_ERR_TIMEOUT || result == RG_ERR_CLOSED, "%d", result);
    fake_ping(client);
    fake_await_frames(fake, BODY(CANCEL), 1);
}

/* --- lost connections --- */

static bool start_is_kept(struct fake *fake, const struct frame_view *view)
{
    Railgun__Consume *consume = NULL;
    ck_assert_int_eq(SCAN_UNPACK(view->body, railgun__consume, &consume), 0);
    ck_assert_str_eq(consume->stream, "s");
    ck_assert_str_eq(consume->group, "g");
    ck_assert_str_eq(consume->consumer, "me");
    ck_assert_int_eq(consume->start->at, RAILGUN__START__AT__AT_LAST_N);
    ck_assert_uint_eq(consume->start->offset, 7);
    ck_assert_uint_eq(consume->credit->messages, 4096);
    SCAN_FREE(&consume);
    (void) fake;
    return false;
}

CLIENT_TEST(consumers_attach_again_and_drop_earlier_deliveries, .reconnect_min_ms = 1)
{
    struct seen seen = {AWAIT_INIT};
    fake_handle(fake, BODY(CONSUME), start_is_kept);
    struct rg_consume_options options = {
        .consumer = "me", .start = {RG_START_LAST_N, 7}, .on_event = on_event, .ud = &seen};
    struct rg_consumer *consumer = join(client, &options);
    fake_deliver(fake, 1, 5);
    fake_deliver(fake, 6, 5);
    expect_message(consumer, 1);
    expect_message(consumer, 2);
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 1), 0);
    fake_hang_up(fake);
    seen_await(&seen, RG_EVENT_UP, 2);
    ck_assert_uint_eq(seen.events[RG_EVENT_DOWN], 1);

    /* Offset 2 was delivered on the lost connection, so its acknowledgement must not be sent. */
    ck_assert_int_eq(rg_ack(consumer, 2, 2), 0);
    ck_assert_int_eq(rg_ack_sync(consumer, 2, 2), RG_ERR_NOT_DELIVERED);
    fake_deliver(fake, 4, 2);
    expect_message(consumer, 4); /* deliveries that were still queued are dropped */
    ck_assert_int_eq(rg_ack(consumer, 2, 4), 0);
    ck_assert_int_eq(rg_ack_sync(consumer, 5, 5), 0);
    fake_lock(fake);
    const char *log = buf_text(&fake->ack_log);
    ck_assert_msg(strcmp(log, "s1-1 s4-5 ") == 0 || strcmp(log, "s1-1 4-4 s5-5 ") == 0, "%s", log);
    fake_unlock(fake);
    rg_consumer_close(&consumer);
}

CLIENT_TEST(a_waiting_acknowledgement_ends_with_the_connection, .reconnect_min_ms = 1)
{
    struct rg_consumer *consumer = join(client, NULL);
    fake_handle(fake, BODY(ACK), fake_answer_by_hanging_up);
    fake_deliver(fake, 1, 1);
    expect_message(consumer, 1);
    ck_assert_int_eq(rg_ack_sync(consumer, 1, 1), RG_ERR_TIMEOUT);
    rg_consumer_close(&consumer);
}

CLIENT_TEST(pulling_survives_lost_connections, .reconnect_min_ms = 1, .reconnect_max_ms = 2)
{
    struct rg_consumer *consumer = join(client, NULL);
    for (unsigned i = 1; i <= 20; i++) {
        fake_deliver(fake, 100 * i, 10);
        expect_message(consumer, 100 * i);
        expect_message(consumer, 100 * i + 1);
        ck_assert_int_eq(rg_ack(consumer, 100 * i, 100 * i + 1), 0);
        fake_hang_up(fake);
        fake_await_frames(fake, BODY(CONSUME), i + 1);
    }
    rg_consumer_close(&consumer);
}

static bool refuse_the_first(struct fake *fake, const struct frame_view *view)
{
    if (fake->frames[BODY(CONSUME)] == 0) {
        fake_send_error(fake, view->channel, view->corr, RG_ERR_NO_QUORUM, "no raftd");
    }
    return true;
}

/* The server refuses the first attempt, and does not answer the second one. rg_consume times out
 * during the second attempt, and must report the error of the first. */
CLIENT_TEST(joining_reports_why_it_was_refused_even_if_it_tries_again, .reconnect_min_ms = 1400,
            .request_timeout_ms = 1500)
{
    struct rg_consumer *consumer = NULL;
    fake_handle(fake, BODY(CONSUME), refuse_the_first);
    int result = rg_consume(client, "s", "g", NULL, &consumer);
    ck_assert_msg(result == RG_ERR_NO_QUORUM, "%d: %s", result, rg_last_error(client));
    ck_assert_str_eq(rg_last_error(client), "no raftd");
}

/* The server may have attached the consumer, and would then keep messages for it. */
CLIENT_TEST(draining_ends_an_attachment_that_is_not_answered_yet, .reconnect_min_ms = 1)
{
    struct rg_consumer *consumer = join(client, NULL);
    fake_handle(fake, BODY(CONSUME), fake_say_nothing);
    fake_hang_up(fake);
    fake_await_frames(fake, BODY(CONSUME), 2);
    ck_assert_int_eq(rg_consumer_drain(consumer, 0), 0);
    fake_await_frames(fake, BODY(CANCEL), 1);
    rg_consumer_close(&consumer);
}

/* Messages that the program has not taken are given back. Those that it has taken can still be
 * acknowledged. */
CLIENT_TEST(a_consumer_finishes_before_it_moves_to_another_server, .reconnect_min_ms = 1)
{
    struct rg_consumer *consumer = join(client, NULL);
    struct buf body = {0};
    fake_deliver(fake, 1, 1);
    expect_message(consumer, 1);
    fake_deliver(fake, 2, 3);
    fake_handle(fake, BODY(CANCEL), fake_say_nothing);
    pb_append_varint(&body, 1, 5000);
    fake_send(fake, 0, 0, BODY(GO_AWAY), buf_span(&body));
    fake_await_frames(fake, BODY(CANCEL), 1);
    ck_assert_int_eq(rg_ack(consumer, 1, 1), 0);
    fake_await_acks(fake, "n2-4 1-1 ");
    ck_assert_uint_eq(fake_connections(fake), 1);
    fake_send(fake, FAKE_CHANNEL, fake_last_corr(fake), BODY(CANCEL_OK), (struct span){0});
    fake_await_frames(fake, BODY(CONSUME), 2);
    fake_deliver(fake, 2, 1);
    expect_message(consumer, 2);
    fake_handle(fake, BODY(CANCEL), NULL);
    rg_consumer_close(&consumer);
    buf_release(&body);
}

CLIENT_TEST(several_consumers_share_a_connection)
{
    struct rg_consumer *consumers[8];
    for (size_t i = 0; i < 8; i++) {
        consumers[i] = join(client, NULL);
        fake_deliver(fake, 10 * i + 1, 1);
    }
    for (size_t i = 8; i-- > 0;) {
        expect_message(consumers[i], 10 * i + 1);
        rg_consumer_close(&consumers[i]);
    }
    ck_assert_uint_eq(fake_connections(fake), 1);
}

/* --- attempts --- */

CLIENT_TEST(redeliveries_carry_their_attempt)
{
    struct rg_consumer *consumer = join(client, NULL);
    struct buf body = {0};
    struct buf batch = {0};
    struct buf again = {0};
    for (unsigned i = 0; i < 6; i++) {
        batch_append(&batch, span_of("x"), (struct span){0}, (struct span){0}, (struct span){0});
    }
    pb_append_varint(&body, 2, 10);
    pb_append_varint(&body, 3, 6);
    static const uint64_t ranges[2][4] = {{9, 11, 3, 2}, {14, 14, 2, 1}};
    for (size_t i = 0; i < 2; i++) {
        buf_reset(&again);
        for (uint32_t k = 0; k < 4; k++) {
            pb_append_varint(&again, k + 1, ranges[i][k]);
        }
        pb_append_bytes(&body, 5, buf_span(&again));
    }
    pb_append_bytes(&body, 15, buf_span(&batch));
    fake_send(fake, FAKE_CHANNEL, 0, BODY(DELIVER), buf_span(&body));
    static const uint32_t attempts[6] = {3, 3, 1, 1, 2, 1};
    static const uint32_t failures[6] = {2, 2, 0, 0, 1, 0};
    for (unsigned i = 0; i < 6; i++) {
        struct rg_record record;
        ck_assert_int_eq(rg_consumer_next(consumer, 30000, &record), 0);
        ck_assert_uint_eq(record.offset, 10 + i);
        ck_assert_uint_eq(record.attempt, attempts[i]);
        ck_assert_uint_eq(record.failed, failures[i]);
    }
    buf_release(&again);
    buf_release(&batch);
    buf_release(&body);
    rg_consumer_close(&consumer);
}

static void *ask_in_vain(void *consumer)
{
    struct rg_record record;
    ck_assert_int_eq(rg_consumer_next(consumer, 0, &record), RG_ERR_AGAIN);
    return NULL;
}

static bool is_in_handler;

static bool note_in_handler(struct fake *fake, const struct frame_view *view)
{
    (void) fake;
    is_in_handler = extend_view(view->body).in_handler;
    return true;
}

CLIENT_TEST(only_the_thread_that_has_a_suspect_asks_for_a_batch)
{
    struct rg_consumer *consumer = join(client, NULL);
    pthread_t other;
    LOCAL_BUF(batch);
    LOCAL_BUF(body);
    fake_handle(fake, BODY(EXTEND), note_in_handler);
    batch_append(&batch, span_of("m1"), (struct span){0}, (struct span){0}, (struct span){0});
    fake_send(fake, FAKE_CHANNEL, 0, BODY(DELIVER),
              VIEW_WRITE(&body, deliver, .base_offset = 1, .count = 1, .announce = true,
                         .isolate_ms = 20000, .batch = buf_span(&batch)));
    expect_message(consumer, 1);
    ck_assert_int_eq(pthread_create(&other, NULL, ask_in_vain, consumer), 0);
    ck_assert_int_eq(pthread_join(other, NULL), 0);
    AWAIT(fake, is_in_handler, "another thread has asked for a batch");
    (void) ask_in_vain(consumer);
    AWAIT(fake, !is_in_handler, "the same thread has not asked for a batch");
    rg_job_begin(consumer);
    AWAIT(fake, is_in_handler, "a job is a batch");
    rg_job_end(consumer);
    AWAIT(fake, !is_in_handler, "the job has not ended");
    rg_consumer_close(&consumer);
}
