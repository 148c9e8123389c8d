/* second_sender: a thread that sends while the I/O thread is in a callback, which may take long. It
 * sends heartbeats, so that the server does not close the connection, and everything that callbacks
 * and other threads want to send. For groups with ack_wait it extends the deadlines of messages,
 * three times during each ack_wait. It also watches the programs of all consumers (busy.h). The
 * thread starts with the first callback or consumer. Reads only in stand_in.c. */
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"

#include "client/conn/conn.h"
#include "client/consume/consume.h"
#include "client/io/io.h"
#include "client/publish/publish.h"

enum {
    EXTEND_BYTES_MAX = 16 << 10, /* fewer than the 4,096 ranges that an Extend may have */
    PAUSE_US_MIN = 1000,
    /* send only after this time: most callbacks end sooner, and then the I/O thread sends */
    PATIENCE_US = 2000,
    WATCH_US = 20000, /* how long the thread stays awake after the last request to send */
};

/* Queue the Extend if it has at least `size_min` bytes. */
static void extend_flush(struct rg_consumer *self, struct buf *body, size_t size_min)
{
    if (body->size >= size_min) {
        channel_send(&self->channel, RAILGUN__FRAME__BODY_EXTEND, buf_span(body));
        buf_reset(body);
    }
}

/* Name all offsets that the consumer holds. Lock held. */
static void extend_all(struct rg_consumer *self)
{
    LOCAL_BUF(body);
    struct range range;
    for (uint64_t at = 0; acks_find_held(&self->acks, at, &range); at = range.last + 1) {
        acks_append_range(&body, EXTEND__RANGES, range.first, range.last);
        extend_flush(self, &body, EXTEND_BYTES_MAX);
    }
    LIST_EACH (const struct delivery, delivery, &self->deliveries, of_queue) {
        if (delivery->limit != 0) {
            acks_append_range(&body, EXTEND__RANGES, delivery->head.base_offset,
                              delivery->head.last_offset);
            extend_flush(self, &body, EXTEND_BYTES_MAX);
        }
    }
    extend_flush(self, &body, 1);
}

/* Extend the deadlines. Returns when to do it again. */
static uint64_t extend_if_due(struct rg_consumer *self, uint64_t now_us)
{
    if (self->ack_wait_ms == 0 || self->channel.state != CHANNEL_UP) {
        return UINT64_MAX;
    }
    if (now_us < self->extend_us) {
        return self->extend_us;
    }
    extend_all(self);
    self->extend_us = now_us + self->ack_wait_ms * 1000 / EXTENDS_IN_WAIT;
    return self->extend_us;
}

/* Send everything that is due. Returns when to check again. */
static uint64_t second_sender_turn(struct rg_client *client, uint64_t now_us)
{
    struct second_sender *self = &client->second_sender;
    uint64_t next_us = now_us + client->heartbeat_us;
    if (client->state != CLIENT_UP && client->state != CLIENT_DRAINING) {
        LIST_EACH (struct channel, channel, &client->channels.all, of_client) {
            if (consumer_of(channel) != NULL) { /* a drain must end, also if no server returns */
                next_us = min_u64(next_us, consumer_drain_check(consumer_of(channel), now_us));
            }
        }
        return next_us;
    }
    if (self->is_hurried && now_us < self->hurried_us + PATIENCE_US) {
        return self->hurried_us + PATIENCE_US;
    }
    if (self->is_hurried) {
        /* ignore the returned time: the next second_sender_hurry checks again */
        (void) publish_turn(client, now_us);
        self->is_hurried = false;
    }
    LIST_EACH (struct channel, channel, &client->channels.all, of_client) {
        struct rg_consumer *consumer = consumer_of(channel);
        if (consumer != NULL) {
            next_us = min_u64(next_us, busy_check(consumer, now_us));
            next_us = min_u64(next_us, consumer_drain_check(consumer, now_us));
            next_us = min_u64(next_us, extend_if_due(consumer, now_us));
        }
    }
    consumers_send_acks(client, now_us);
    next_us = min_u64(next_us, commits_turn(client, now_us));
    session_ping_if_quiet(client, now_us);
    conn_write_soon(client);
    uint64_t ping_us = client->conn.sent_us + client->heartbeat_us;
    return ping_us > now_us && ping_us < next_us ? ping_us : next_us;
}

static void *second_sender_main(void *ud)
{
    struct rg_client *client = ud;
    struct second_sender *self = &client->second_sender;
    client_lock(client);
    while (!self->is_stopping) {
        uint64_t now_us = client_now_us();
        uint64_t next_us = stand_in_turn(client, now_us);
        next_us = min_u64(next_us, second_sender_turn(client, now_us));
        uint64_t least_us = now_us + PAUSE_US_MIN;
        self->is_watching = now_us < self->hurried_us + WATCH_US;
        if (self->is_watching && next_us > now_us + PATIENCE_US) {
            next_us = now_us + PATIENCE_US;
        }
        /* wait until something changes or is due */
        (void) cond_wait_until(&self->changed, &client->lock,
                               next_us > least_us ? next_us : least_us);
    }
    client_unlock(client);
    return NULL;
}

void second_sender_start(struct rg_client *client)
{
    struct second_sender *self = &client->second_sender;
    self->is_wanted = false;
    if (!self->is_running) {
        /* If this fails, the next callback tries again. Only long callbacks are affected. */
        self->is_running = pthread_create(&self->thread, NULL, second_sender_main, client) == 0;
    }
}

void second_sender_begin(struct rg_client *client)
{
    second_sender_start(client);
    client->second_sender.is_calling = true;
}

void second_sender_end(struct rg_client *client)
{
    client->second_sender.is_calling = false;
    client->second_sender.is_hurried = false;
}

void second_sender_stop(struct rg_client *client)
{
    struct second_sender *self = &client->second_sender;
    if (!self->is_running) {
        return;
    }
    self->is_stopping = true;
    (void) pthread_cond_signal(&self->changed);
    client_unlock(client);
    (void) pthread_join(self->thread, NULL); /* cannot fail: the thread runs and was not joined */
    client_lock(client);
    self->is_running = false;
}
