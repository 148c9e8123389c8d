/* Busy workers and writers read the socket themselves. The I/O thread must still do its work. */
#include <pthread.h>
#include <stdio.h>

#include "client/railgun.h"
#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/test.h"
#include "tests/unit/client/fake.h"

enum { MESSAGES = 200, WAIT_MS = 30000 };

/* The credit for one message brings the next one. */
static bool deliver_next(struct fake *fake, const struct frame_view *view)
{
    (void) view;
    fake_deliver(fake, ++fake->next_offset, 1);
    return true;
}

static bool deliver_next_after_event(struct fake *fake, const struct frame_view *view)
{
    struct buf event = {0};
    pb_append_varint(&event, GROUP_EVENT__TYPE, RAILGUN__GROUP_EVENT__TYPE__EVENT_RESUMED);
    fake_send(fake, FAKE_CHANNEL, 0, BODY(GROUP_EVENT), buf_span(&event));
    buf_release(&event);
    return deliver_next(fake, view);
}

static bool hang_up(struct fake *fake, const struct frame_view *view)
{
    (void) view;
    fake_hang_up(fake);
    return true;
}

struct events {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    pthread_t worker;
    unsigned counts[RG_EVENT_SEEK + 1];
};

#define EVENTS_OF_THIS_THREAD                                                                      \
    {                                                                                              \
        .lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER,                    \
        .worker = pthread_self()                                                                   \
    }

static void count_event(void *ud, struct rg_consumer *consumer, const struct rg_event *event)
{
    struct events *events = ud;
    (void) consumer;
    ck_assert(!pthread_equal(pthread_self(), events->worker));
    pthread_mutex_lock(&events->lock);
    events->counts[event->type]++;
    pthread_cond_broadcast(&events->changed);
    pthread_mutex_unlock(&events->lock);
}

static struct rg_consumer *join(struct fake *fake, struct rg_client *client, struct events *events)
{
    struct rg_consume_options options = {
        .prefetch_messages = 1, .on_event = count_event, .ud = events};
    struct rg_consumer *consumer = NULL;
    FAKE_SET(fake, next_offset, 1);
    fake_handle(fake, BODY(CREDIT), deliver_next);
    ck_assert_int_eq(rg_consume(client, "s", "g", &options, &consumer), 0);
    fake_deliver(fake, 1, 1);
    return consumer;
}

static void work(struct rg_consumer *consumer, uint64_t first, uint64_t last)
{
    for (uint64_t offset = first; offset <= last; offset++) {
        struct rg_record record;
        ck_assert_int_eq(rg_consumer_next(consumer, WAIT_MS, &record), 0);
        ck_assert_uint_eq(record.offset, offset);
        ck_assert_int_eq(rg_ack_sync(consumer, offset, offset), 0);
    }
}

CLIENT_TEST(events_between_the_messages_of_a_busy_worker_come_on_the_io_thread)
{
    struct events events = EVENTS_OF_THIS_THREAD;
    struct rg_consumer *consumer = join(fake, client, &events);
    work(consumer, 1, MESSAGES);
    fake_handle(fake, BODY(CREDIT), deliver_next_after_event);
    work(consumer, MESSAGES + 1, MESSAGES + 10);
    AWAIT(&events, events.counts[RG_EVENT_RESUMED] == 10, "events are missing");
    ck_assert_uint_eq(fake_frames(fake, BODY(ACK)), MESSAGES + 10);
    rg_consumer_close(&consumer);
}

CLIENT_TEST(a_busy_worker_attaches_again_if_the_connection_ends_while_it_reads)
{
    struct events events = EVENTS_OF_THIS_THREAD;
    struct rg_consumer *consumer = join(fake, client, &events);
    struct rg_record record;
    work(consumer, 1, MESSAGES);
    fake_handle(fake, BODY(CREDIT), hang_up);
    ck_assert_int_eq(rg_consumer_next(consumer, 50, &record), RG_ERR_AGAIN);
    AWAIT(&events, events.counts[RG_EVENT_UP] == 2, "it has not attached again");
    fake_deliver(fake, MESSAGES + 1, 1);
    work(consumer, MESSAGES + 1, MESSAGES + 1);
    rg_consumer_close(&consumer);
}

static void *take_for_ever(void *consumer)
{
    struct rg_record record;
    while (rg_consumer_next(consumer, WAIT_MS, &record) == 0) {
    }
    return NULL;
}

CLIENT_TEST(a_worker_that_always_gets_a_message_can_be_cancelled)
{
    struct events events = EVENTS_OF_THIS_THREAD;
    struct rg_consumer *consumer = join(fake, client, &events);
    pthread_t worker;
    void *result = NULL;
    ck_assert_int_eq(pthread_create(&worker, NULL, take_for_ever, consumer), 0);
    fake_await_frames(fake, BODY(CREDIT), MESSAGES);
    fake_ping(client); /* another thread gets its answer meanwhile */
    ck_assert_int_eq(pthread_cancel(worker), 0);
    ck_assert_int_eq(pthread_join(worker, &result), 0);
    ck_assert_ptr_eq(result, PTHREAD_CANCELED);
    fake_ping(client);
    rg_consumer_close(&consumer);
}

static void publish_many(struct rg_client *client)
{
    for (unsigned i = 0; i < MESSAGES; i++) {
        ck_assert_int_eq(rg_publish(client, "s", "x", 1, NULL), 0);
    }
}

/* The heartbeat and the deadlines are too far away to wake the I/O thread. */
TEST(a_writer_that_has_just_been_busy_obeys_goaway_without_another_call)
{
    struct fake *one = fake_new();
    struct fake *other = fake_new();
    struct rg_options options = {.heartbeat_ms = 600000, .request_timeout_ms = 600000};
    struct rg_client *client = NULL;
    char addresses[128];
    FAKE_SET(one, heartbeat_ms, options.heartbeat_ms);
    (void) snprintf(addresses, sizeof(addresses), "%s,%s?order=listed", one->address,
                    other->address);
    ck_assert_int_eq(rg_connect(addresses, &options, &client), 0);
    publish_many(client);
    fake_send(one, 0, 0, BODY(GO_AWAY), (struct span){0});
    fake_await_connections(other, 1);
    publish_many(client);
    ck_assert_uint_eq(fake_records(one), MESSAGES);
    ck_assert_uint_eq(fake_records(other), MESSAGES);
    rg_close(&client);
    fake_destroy(&one);
    fake_destroy(&other);
}

CLIENT_TEST(a_writer_that_has_just_been_busy_connects_again_and_gets_other_answers)
{
    static const struct rg_message message;
    publish_many(client);
    fake_hang_up(fake);
    fake_await_connections(fake, 2);
    publish_many(client);
    ck_assert_int_eq(rg_publish_async(client, "s", &message, NULL, NULL), 0);
    ck_assert_int_eq(rg_flush(client, WAIT_MS), 0);
    publish_many(client);
    fake_ping(client);
    ck_assert_uint_eq(fake_records(fake), 3 * MESSAGES + 1);
}

/* --- frames that cause output --- */

/* The heartbeat and the deadlines are too far away to wake the I/O thread. */
static struct rg_client *connect_without_timers(struct fake *fake)
{
    struct rg_options options = {
        .heartbeat_ms = 600000, .request_timeout_ms = 600000, .repeat_with_ids = true};
    FAKE_SET(fake, heartbeat_ms, options.heartbeat_ms);
    return fake_client(fake, &options);
}

static bool lose_every_other_answer(struct fake *fake, const struct frame_view *view)
{
    bool *is_lost = fake->ud;
    *is_lost = !*is_lost;
    if (*is_lost) {
        fake_send_error(fake, 0, view->corr, ERR_TIMEOUT, "logd was lost");
    }
    return *is_lost;
}

TEST(a_publish_is_repeated_at_once_if_its_caller_reads_that_the_outcome_is_unknown)
{
    const struct rg_message message = {.payload = {"x", 1}, .id = {"a", 1}};
    const struct rg_expect named = {.stream_id = (const uint8_t *) "the-first-stream"};
    bool is_lost = false;
    struct fake *fake = fake_new();
    FAKE_SET(fake, ud, &is_lost);
    fake_handle(fake, BODY(PUBLISH), lose_every_other_answer);
    struct rg_client *client = connect_without_timers(fake);
    for (unsigned i = 0; i < MESSAGES; i++) {
        ck_assert_int_eq(rg_publish_batch(client, "s", &message, 1, &named, NULL), 0);
    }
    ck_assert_uint_eq(fake_records(fake), MESSAGES);
    rg_close(&client);
    fake_destroy(&fake);
}
