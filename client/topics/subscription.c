/* subscription: subscribes, and handles deliveries and events. Owns the subscriptions. Queued
 * messages stay valid when the connection is lost: the server does not deliver them again. */
#include "client/base/to_wire.h"
#include "client/conn/conn.h"
#include "client/conn/server_clock.h"
#include "client/topics/subscription.h"

#include "client/topics/publish.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/fields.h"
#include "common/wire/scan.h"

enum {
    PULL_MESSAGES = 4096,
    RETURN_BYTES = 256 << 10, /* approximate size of an EsReturn */
};

/* Credit is counted in messages, so the credit in bytes is practically unlimited. */
#define CREDIT_BYTES_ENOUGH (UINT64_C(1) << 60)

/* --- deliveries and events --- */

int subscription_deliver(struct rg_client *client, uint32_t channel, struct span body)
{
    struct rg_subscription *self = subscription_of(channel_find(client, channel));
    if (self == NULL || body.size == 0) {
        return 0; /* the subscription was closed before this arrived */
    }
    struct arrival *arrival = arrival_messages(self);
    arrival->origin_us = server_clock_origin_us(client, client->conn.received_us);
    if (self->options.on_message != NULL && !self->channel.is_leaving) {
        arrival->body = slice_make(client->conn.inbox.chunk, body);
        list_push_back(&client->subs.arrivals, &arrival->of_arrivals);
        return 0; /* the message is checked when it is pushed */
    }
    struct es_message message;
    struct span rest = body;
    int result = 0;
    while ((result = es_next(&rest, &es_limits_none, &message)) == 1) {
        arrival->count++;
    }
    if (result < 0) {
        arrival_free(client, arrival);
        return ERR_PROTOCOL;
    }
    arrival->body = session_keep(client, body);
    subscription_delivered(self, arrival->count);
    subscription_queue(self, arrival);
    return 0;
}

void subscription_delivered(struct rg_subscription *self, size_t count)
{
    self->credit_left -= count < self->credit_left ? count : self->credit_left;
}

void subscription_event(struct rg_subscription *self, const Railgun__GroupEvent *event)
{
    if (event->type == RAILGUN__GROUP_EVENT__TYPE__EVENT_DROPPED) {
        arrival_event(self, (struct rg_es_event){
                                .type = RG_ES_DROPPED,
                                .code = ERR_OVERLOADED,
                                .count = event->count,
                                .first_topic = event->first_topic,
                                .last_topic = event->last_topic,
                                .detail = event->detail,
                            });
    } else if (event->type == RAILGUN__GROUP_EVENT__TYPE__EVENT_MISSED) {
        arrival_event(self, (struct rg_es_event){.type = RG_ES_MISSED, .detail = event->detail});
    }
}

/* --- attaching --- */

static void subscription_attached(struct channel *channel, struct span answer)
{
    (void) answer;
    if (channel->was_up) {
        arrival_event(subscription_of(channel), (struct rg_es_event){.type = RG_ES_UP});
    }
}

static void subscription_ended(struct channel *channel, bool was_attached)
{
    bool is_closed = channel->state == CHANNEL_CLOSED;
    if (was_attached || is_closed) {
        arrival_event(subscription_of(channel),
                      (struct rg_es_event){.type = is_closed ? RG_ES_CLOSED : RG_ES_DOWN,
                                           .code = channel->code,
                                           .detail = channel->detail});
    }
}

static void subscription_encode(struct channel *channel, struct buf *out)
{
    const struct rg_subscription *self = subscription_of(channel);
    buf_append(out, buf_span(&self->request));
    if (self->options.credit_messages != 0) {
        struct credit_view credit = {WITH(messages, self->credit_left),
                                     WITH(bytes, CREDIT_BYTES_ENOUGH)};
        VIEW_WRITE(out, es_subscribe, .credit_view = &credit);
    }
}

static const struct channel_kind subscription_kind = {
    .request = RAILGUN__FRAME__BODY_ES_SUBSCRIBE,
    .answer = RAILGUN__FRAME__BODY_ES_SUBSCRIBE_OK,
    .encode = subscription_encode,
    .attached = subscription_attached,
    .ended = subscription_ended,
};

struct rg_subscription *subscription_of(struct channel *channel)
{
    return channel != NULL && channel->kind == &subscription_kind
               ? LIST_ENTRY(channel, struct rg_subscription, channel)
               : NULL;
}

/* --- creating and closing --- */

static void subscription_free(struct rg_subscription *self)
{
    client_lock(self->client);
    subscription_drop_queue(self);
    arrivals_drop(self->client, self);
    if (self->client->subs.probe.subscription == self) {
        self->client->subs.probe.subscription = NULL;
    }
    client_unlock(self->client);
    buf_release(&self->request);
    channel_release(&self->channel);
    mem_free(self);
}

static int options_check(const struct rg_subscribe_options *options)
{
    if (((unsigned) options->policy & ~(unsigned) (RG_NO_ECHO | RG_PREFER_NEAR)) > RG_WAIT) {
        return error_note(ERR_USAGE, "rg_subscribe: unknown policy %d", (int) options->policy);
    }
    if (options->matcher_count > 64) {
        return error_note(ERR_TOO_LARGE, "more than 64 matchers");
    }
    if (options->matchers == NULL && options->matcher_count != 0) {
        return error_note(ERR_USAGE, "rg_subscribe: the matchers are NULL");
    }
    for (size_t i = 0; i < options->matcher_count; i++) {
        if (options->matchers[i] == NULL) {
            return error_note(ERR_USAGE, "rg_subscribe: a matcher is NULL");
        }
        const char *problem = topic_check_matcher(span_of(options->matchers[i]));
        if (problem != NULL) {
            return error_note(ERR_BAD_REQUEST, "matcher \"%s\": %s", options->matchers[i], problem);
        }
    }
    int result = ephemeral_check_name("group", options->group);
    return result < 0 ? result : ephemeral_check_name("exchange", options->exchange);
}

static void request_build(struct buf *out, const char *client_name,
                          const struct rg_subscribe_options *options)
{
    unsigned policy = (unsigned) options->policy & ~(unsigned) (RG_NO_ECHO | RG_PREFER_NEAR);
    Railgun__EsSubscribe request = {
        MESSAGE(es_subscribe),
        .exchange = borrowed(options->exchange),
        .n_matchers = options->matcher_count,
        .group = borrowed(options->group),
        .consumer = borrowed(options->name != NULL ? options->name : client_name),
        UNLESS_0(no_echo, (options->policy & RG_NO_ECHO) != 0),
        UNLESS_0(prefer_near, (options->policy & RG_PREFER_NEAR) != 0),
        /* both enums have the same numbers */
        UNLESS_0(policy, (Railgun__EsSubscribe__Policy) policy),
        UNLESS_0(max_messages, options->max_messages),
        UNLESS_0(max_bytes, options->max_bytes),
        UNLESS_0(sticky_by_key, options->sticky_by_key),
    };
    memcpy(&request.matchers, &options->matchers, sizeof(request.matchers)); /* casts away const */
    scan_pack(out, &request.base);
}

static struct rg_subscription *subscription_new(struct rg_client *client,
                                                const struct rg_subscribe_options *options)
{
    struct rg_subscription *self = MEM_NEW(struct rg_subscription);
    channel_init(&self->channel, client, &subscription_kind);
    self->client = client;
    self->options = *options;
    self->options.exchange = NULL; /* texts belong to the caller; copies are in the request */
    self->options.matchers = NULL;
    self->options.group = NULL;
    self->options.name = NULL;
    self->has_group = options->group != NULL && options->group[0] != 0;
    if (self->options.pull_messages == 0) {
        self->options.pull_messages = PULL_MESSAGES;
    }
    request_build(&self->request, client->name, options);
    self->credit_left = options->credit_messages;
    list_init(&self->queue);
    return self;
}

int rg_subscribe(struct rg_client *client, const struct rg_subscribe_options *options,
                 struct rg_subscription **ret_subscription)
{
    static const struct rg_subscribe_options defaults;
    int result = client_check_blocking(client, "rg_subscribe");
    if (result < 0) {
        return result;
    }
    if (ret_subscription == NULL) {
        return error_note(ERR_USAGE, "rg_subscribe: ret_subscription is NULL");
    }
    options = options != NULL ? options : &defaults;
    result = options_check(options);
    if (result < 0) {
        return result;
    }
    struct rg_subscription *self = subscription_new(client, options);
    *ret_subscription = self; /* set it first: callbacks may come before this function returns */
    result = channel_open(&self->channel);
    if (result < 0) {
        *ret_subscription = NULL;
        subscription_free(self);
    }
    return result;
}

/* Send one EsReturn with messages from the front of *rest. Returns false if the connection is
 * lost. */
static bool subscription_return_some(struct rg_subscription *self, struct span *rest)
{
    struct es_message message;
    struct buf body = {0};
    struct es_subscribe_view request = es_subscribe_view(buf_span(&self->request));
    VIEW_WRITE(&body, es_return, .has_exchange = request.has_exchange, .exchange = request.exchange,
               .has_group = request.has_group, .group = request.group);
    while (body.size < RETURN_BYTES && es_next(rest, &es_limits_none, &message) == 1) {
        buf_append(&body, message.field);
    }
    return channel_ask(&self->channel, RAILGUN__FRAME__BODY_ES_RETURN, body);
}

/* Return to the server the messages that the program has not taken. */
static void subscription_return_unseen(struct rg_subscription *self)
{
    LOCAL_BUF(unseen);
    subscription_take_unseen(self, &unseen);
    struct span rest = buf_span(&unseen);
    while (rest.size != 0 && subscription_return_some(self, &rest)) {
    }
}

/* The subscription is closing: drop its events. Its queue gets the messages that were not pushed
 * yet. */
static void arrivals_withdraw(struct rg_client *client, struct rg_subscription *subscription)
{
    LIST_EACH (struct arrival, arrival, &client->subs.arrivals, of_arrivals) {
        if (arrival->kind == ARRIVAL_MESSAGES && arrival->subscription == subscription) {
            list_remove(&arrival->of_arrivals);
            subscription_queue(subscription, arrival);
        }
    }
    arrivals_drop(client, subscription);
}

/* Unsubscribe, and give back all messages. Lock held. */
static void subscription_leave(struct rg_subscription *self)
{
    arrivals_withdraw(self->client, self);
    channel_leave(&self->channel);
    subscriptions_set_leaving(self->client, true);
    if (channel_ask(&self->channel, RAILGUN__FRAME__BODY_CANCEL, (struct buf){0})) {
        subscription_return_unseen(self);
    }
    subscriptions_set_leaving(self->client, false);
}

void subscriptions_leave_groups(struct rg_client *client, uint64_t deadline_us)
{
    LIST_EACH (struct channel, channel, &client->channels.all, of_client) {
        struct rg_subscription *self = subscription_of(channel);
        if (self != NULL && self->has_group && channel->state == CHANNEL_UP &&
            client->state == CLIENT_UP && client_now_us() < deadline_us) {
            subscription_leave(self);
            /* so that the program still gets the event that the subscription is closed */
            channel->is_leaving = false;
        }
    }
}

void rg_subscription_close(struct rg_subscription **subscription)
{
    if (subscription != NULL && *subscription != NULL && (*subscription)->client->is_forked) {
        *subscription = NULL;
    }
    if (subscription == NULL || *subscription == NULL ||
        client_is_io_thread((*subscription)->client)) {
        return;
    }
    struct rg_subscription *self = *subscription;
    struct rg_client *client = self->client;
    *subscription = NULL;
    client_lock(client);
    subscription_leave(self);
    channel_remove(&self->channel);
    client_unlock(client);
    subscription_free(self);
}
