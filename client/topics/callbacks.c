/* callbacks: calls the callbacks for ephemeral messages and requests, in the order in which they
 * arrived. Does not copy the messages: callbacks read them in the inbox, before the socket is read
 * again. Runs on the I/O thread. */
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/reply_failure.h"

#include "client/topics/replies.h"
#include "client/topics/subscription.h"

enum { TOGETHER_MAX = 128 }; /* deliveries to push before the lock is taken again */

/* Push messages from the front of a delivery, until the end or until the subscription is closed.
 * `has_more`: other deliveries wait. Returns 0 or ERR_PROTOCOL, in both cases with *ret_count. Lock
 * not held. */
static int subscription_push(struct arrival *arrival, bool has_more, size_t *ret_count)
{
    struct rg_subscription *self = arrival->subscription;
    struct span *messages = &arrival->body.bytes;
    struct es_message message;
    size_t count = 0;
    int result = 0;
    self->triage.origin_us = arrival->origin_us;
    while (!self->channel.is_leaving &&
           (result = es_next(messages, &es_limits_none, &message)) == 1) {
        if (triage_admits(self, &message, has_more || messages->size != 0)) {
            struct rg_es_delivery delivery = delivery_of(&message);
            self->options.on_message(self->options.ud, self, &delivery);
        }
        count++;
    }
    *ret_count = count;
    return result < 0 ? ERR_PROTOCOL : 0;
}

/* Call the completion of a request. A reply that is a failure is not passed on: the first one
 * becomes the request's last result. Lock not held. */
static void result_call_back(const struct arrival *arrival)
{
    struct ask *ask = arrival->ask;
    struct es_message message;
    struct span failure;
    if (ask->done == NULL) {
        return;
    }
    if (arrival->has_message && reply_failure_find(arrival->body.bytes, &failure)) {
        ask->failure = ask->failure != NULL ? ask->failure : mem_text(failure.data, failure.size);
    } else if (arrival->has_message) {
        int result = es_message_read(arrival->body.bytes, &es_limits_none, &message);
        INVARIANT(result == 0); /* cannot fail: the message was checked when it arrived */
        struct rg_es_delivery delivery = delivery_of(&message);
        ask->done(ask->ud, 0, arrival->more || ask->failure != NULL, &delivery);
    } else if (ask->failure == NULL) {
        ask->done(ask->ud, arrival->result, arrival->more, NULL);
    }
    if (!arrival->more && ask->failure != NULL) {
        ask->done(ask->ud, error_note(ERR_RESPONDER_FAILED, "%s", ask->failure), false, NULL);
        MEM_FREE(ask->failure);
    }
}

static void result_handle(struct rg_client *client, struct arrival *arrival)
{
    client_unlock(client);
    result_call_back(arrival);
    client_lock(client);
    if (!arrival->more) {
        mem_free(arrival->ask);
    }
}

/* Consecutive deliveries that are pushed together. */
struct together {
    struct arrival *arrivals[TOGETHER_MAX];
    size_t counts[TOGETHER_MAX]; /* number of pushed messages in each delivery */
    size_t count;
    bool is_malformed;
};

/* Collect deliveries to push. A thread that closes one of their subscriptions waits until
 * together_give was called. Lock held. */
static void together_take(struct rg_client *client, struct together *self)
{
    self->count = 0;
    self->is_malformed = false;
    while (self->count < TOGETHER_MAX && !list_is_empty(&client->subs.arrivals)) {
        struct arrival *arrival = arrival_of(client->subs.arrivals.next);
        if (arrival->kind == ARRIVAL_RESULT) {
            break;
        }
        list_remove(&arrival->of_arrivals);
        if (arrival->subscription->channel.is_leaving) {
            arrival_free(client, arrival);
            continue;
        }
        arrival->subscription->channel.in_callback = true;
        self->arrivals[self->count++] = arrival;
    }
}

/* Push the messages to their subscriptions. Lock not held. */
static void together_call_back(struct together *self)
{
    for (size_t i = 0; i < self->count; i++) {
        struct arrival *arrival = self->arrivals[i];
        struct rg_subscription *subscription = arrival->subscription;
        self->counts[i] = 0;
        if (arrival->kind == ARRIVAL_EVENT) {
            subscription->options.on_event(subscription->options.ud, subscription, &arrival->event);
        } else if (subscription_push(arrival, i + 1 < self->count, &self->counts[i]) < 0) {
            self->is_malformed = true;
        }
    }
}

/* Record what was pushed, and free the deliveries. Lock held. */
static void together_give(struct rg_client *client, struct together *self)
{
    for (size_t i = 0; i < self->count; i++) {
        struct rg_subscription *subscription = self->arrivals[i]->subscription;
        subscription_delivered(subscription, self->counts[i]);
        subscription->channel.in_callback = false;
        if (subscription->channel.is_leaving && self->arrivals[i]->kind == ARRIVAL_MESSAGES) {
            /* the subscription is closing: its remaining messages go back to the server */
            subscription_queue(subscription, self->arrivals[i]);
        } else {
            arrival_free(client, self->arrivals[i]);
        }
        if (subscription->channel.is_leaving) {
            (void) pthread_cond_broadcast(&subscription->channel.changed);
        }
    }
    client->subs.is_malformed |= self->is_malformed;
}

void arrivals_call_back(struct rg_client *client)
{
    struct together together;
    while (!list_is_empty(&client->subs.arrivals)) {
        together_take(client, &together);
        if (together.count != 0) {
            client_unlock(client);
            together_call_back(&together);
            client_lock(client);
            together_give(client, &together);
            continue;
        }
        struct list *node = list_pop_front(&client->subs.arrivals);
        if (node != NULL) {
            struct arrival *arrival = arrival_of(node);
            result_handle(client, arrival);
            arrival_free(client, arrival);
        }
    }
}
