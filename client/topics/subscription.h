/* subscription: subscribers to ephemeral messages. */
#ifndef CLIENT_TOPICS_SUBSCRIPTION_H
#define CLIENT_TOPICS_SUBSCRIPTION_H

#include "client/conn/channel.h"
#include "client/topics/arrival.h"
#include "client/topics/triage.h"
#include "common/wire/client.pb-c.h"

struct rg_subscription {
    struct channel channel;
    struct rg_client *client;
    struct rg_subscribe_options options; /* a copy without the texts */
    struct buf request;                  /* encoded EsSubscribe, without credit */

    bool has_group;
    /* credit that was granted and not used; only with options.credit_messages */
    uint64_t credit_left;
    struct triage triage;

    /* For pulling: */
    struct list queue; /* struct arrival */
    size_t queued_messages;
    size_t queued_bytes;
    bool is_full;
    void (*wake)(void *ud); /* may be NULL */
    void *wake_ud;
    struct arrival *taken; /* used by the thread that pulls, like the next fields */
    struct span rest;
};

/* --- for the I/O thread; lock held --- */

/* Returns the subscription that this channel belongs to, or NULL. */
struct rg_subscription *subscription_of(struct channel *channel);
int subscription_deliver(struct rg_client *client, uint32_t channel, struct span body);
void subscription_event(struct rg_subscription *self, const Railgun__GroupEvent *event);
/* Before the client closes: for members of groups, return to the server the messages that the
 * program has not taken. Lock held, but released while waiting. */
void subscriptions_leave_groups(struct rg_client *client, uint64_t deadline_us);

/* --- between the files --- */

/* Call it when this many messages were delivered. */
void subscription_delivered(struct rg_subscription *self, size_t count);
/* Add an arrival to the queue for pulling, which then owns it. */
void subscription_queue(struct rg_subscription *self, struct arrival *arrival);
/* A subscription starts or stops waiting for the answer to its Cancel. During that time, the socket
 * is read even if queues are full. */
void subscriptions_set_leaving(struct rg_client *client, bool is_leaving);
/* Move all messages that the program has not taken to `out`, each as a `messages` field. Without a
 * group, move only requests, and drop the others. */
void subscription_take_unseen(struct rg_subscription *self, struct buf *out);
/* Drop everything in the queue for pulling. */
void subscription_drop_queue(struct rg_subscription *self);

#endif
