/* subscription_pull: takes delivered messages one by one. When the queue is full, the socket is not
 * read until half of the queue was taken, so that the server's queue fills and its policy decides
 * what to drop. Runs on the thread that pulls, and takes the client's lock for each delivery, not
 * for each message. */
#include "common/base/err.h"
#include "common/base/invariant.h"

#include "client/base/event_loop.h"
#include "client/topics/subscription.h"

enum { PULL_BYTES_MAX = 16 << 20 };

/* Read the socket again after a pause. */
static void subscriptions_read_on(struct rg_client *client)
{
    /* the server was not silent: this client did not read the socket */
    client->conn.received_us = client_now_us();
    client_wake(client);
}

void subscriptions_set_leaving(struct rg_client *client, bool is_leaving)
{
    bool were_full = subscriptions_are_full(client);
    client->subs.leaving = is_leaving ? client->subs.leaving + 1 : client->subs.leaving - 1;
    if (were_full) {
        subscriptions_read_on(client);
    }
}

static void subscription_set_full(struct rg_subscription *self, bool is_full)
{
    struct rg_client *client = self->client;
    if (self->is_full == is_full) {
        return;
    }
    self->is_full = is_full;
    if (is_full) {
        client->subs.full++;
        return;
    }
    client->subs.full--;
    subscriptions_read_on(client);
}

void subscription_queue(struct rg_subscription *self, struct arrival *arrival)
{
    self->queued_messages += arrival->count;
    self->queued_bytes += arrival->body.bytes.size;
    list_push_back(&self->queue, &arrival->of_arrivals);
    if (self->queued_messages >= self->options.pull_messages ||
        self->queued_bytes >= PULL_BYTES_MAX) {
        subscription_set_full(self, true);
    }
    (void) pthread_cond_broadcast(&self->channel.changed);
    if (self->wake != NULL) {
        self->wake(self->wake_ud);
    }
}

void subscription_set_wakeup(struct rg_subscription *subscription, void (*wake)(void *ud), void *ud)
{
    client_lock(subscription->client);
    subscription->wake = wake;
    subscription->wake_ud = ud;
    client_unlock(subscription->client);
}

static struct arrival *subscription_unqueue(struct rg_subscription *self)
{
    struct arrival *arrival = LIST_POP(&self->queue, struct arrival, of_arrivals);
    if (arrival == NULL) {
        return NULL;
    }
    self->queued_messages -= arrival->count;
    self->queued_bytes -= arrival->body.bytes.size;
    if (self->queued_messages <= self->options.pull_messages / 2 &&
        self->queued_bytes <= PULL_BYTES_MAX / 2) {
        subscription_set_full(self, false);
    }
    return arrival;
}

static void unseen_append(struct span messages, bool has_group, struct buf *out)
{
    struct es_message message;
    while (es_next(&messages, &es_limits_none, &message) == 1) {
        if (has_group || message.reply_to.size != 0) {
            buf_append(out, message.field);
        }
    }
}

void subscription_take_unseen(struct rg_subscription *self, struct buf *out)
{
    struct arrival *arrival = NULL;
    unseen_append(self->rest, self->has_group, out);
    self->rest = (struct span){0};
    while ((arrival = subscription_unqueue(self)) != NULL) {
        unseen_append(arrival->body.bytes, self->has_group, out);
        arrival_free(self->client, arrival);
    }
}

void subscription_drop_queue(struct rg_subscription *self)
{
    struct arrival *arrival = NULL;
    while ((arrival = subscription_unqueue(self)) != NULL) {
        arrival_free(self->client, arrival);
    }
    subscription_set_full(self, false);
    if (self->taken != NULL) {
        arrival_free(self->client, self->taken);
        self->taken = NULL;
        self->rest = (struct span){0};
    }
}

/* Open the next delivery, waiting for one. Returns 0, or ERR_AGAIN or ERR_CLOSED, noted for
 * rg_last_error. */
static int subscription_open_next(struct rg_subscription *self, uint64_t until_us)
{
    int result = 0;
    if (self->taken != NULL) {
        arrival_free(self->client, self->taken);
        self->taken = NULL;
    }
    while ((self->taken = subscription_unqueue(self)) == NULL) {
        result = channel_wait(&self->channel, until_us);
        if (result < 0) {
            return result;
        }
    }
    self->rest = self->taken->body.bytes;
    self->triage.origin_us = self->taken->origin_us;
    return 0;
}

int rg_subscription_next(struct rg_subscription *subscription, uint32_t timeout_ms,
                         struct rg_es_delivery *ret_delivery)
{
    struct es_message message;
    if (subscription == NULL || ret_delivery == NULL) {
        return error_note(ERR_USAGE, "rg_subscription_next: an argument is NULL");
    }
    int checked = client_check(subscription->client, "rg_subscription_next");
    if (checked < 0) {
        return checked;
    }
    if (subscription->options.on_message != NULL) {
        return error_note(ERR_USAGE, "rg_subscription_next: its messages are pushed");
    }
    for (uint64_t until_us = 0;;) {
        int result = es_next(&subscription->rest, &es_limits_none, &message);
        if (result == 1 && !triage_admits(subscription, &message, subscription->rest.size != 0)) {
            continue;
        }
        if (result == 1) {
            *ret_delivery = delivery_of(&message);
            return 0;
        }
        INVARIANT(result == 0); /* cannot fail: the message was checked when it arrived */
        if (until_us == 0) {
            until_us = client_now_us() + (uint64_t) timeout_ms * 1000;
        }
        client_lock(subscription->client);
        result = subscription_open_next(subscription, until_us);
        client_unlock(subscription->client);
        if (result < 0) {
            return result;
        }
    }
}

bool rg_es_header(const struct rg_es_delivery *delivery, size_t *cursor,
                  struct rg_header *ret_header)
{
    /* an EsMessage has its headers in the same field as a Record */
    return delivery != NULL &&
           rg_record_header(&(struct rg_record){.raw = delivery->raw}, cursor, ret_header);
}
