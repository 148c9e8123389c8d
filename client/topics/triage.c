/* triage: see the header. Owns the probe. Must never drop the last waiting request before its
 * deadline: then a responder that has become faster would never be measured again. */
#include "client/topics/triage.h"

#include "common/base/minmax.h"

#include "client/conn/server_clock.h"
#include "client/topics/subscription.h"

enum {
    REPLY_TIMES = 4,   /* a request needs so many times the usual time, because handlers vary */
    AVERAGE_PARTS = 8, /* a probe changes the usual time by this part of the difference */
    PROBE_US = 1000,   /* between two probes */
};

struct time_limit {
    uint64_t timeout_us; /* 0: the message has no deadline */
    uint64_t left_us;
};

static struct time_limit time_limit_of(const struct triage *self, struct span reply_to,
                                       struct span raw, uint64_t now_us)
{
    /* If replies go to a topic, the fields of the deadline are not from the server. */
    if (reply_to.size == 0 || topic_is_reply(reply_to) || self->origin_us == 0) {
        return (struct time_limit){0};
    }
    struct es_message_view view = es_message_view(raw);
    int64_t left_us = (int64_t) (self->origin_us + view.due_ms * 1000 - now_us);
    uint64_t timeout_us = view.has_due_ms ? (uint64_t) view.timeout_ms * 1000 : 0;
    return (struct time_limit){timeout_us,
                               left_us > 0 ? min_u64((uint64_t) left_us, timeout_us) : 0};
}

static void probe_begin(struct rg_subscription *subscription, struct span reply_to, uint64_t now_us,
                        uint64_t left_us)
{
    struct rg_client *client = subscription->client;
    struct probe *probe = &client->subs.probe;
    subscription->triage.probe_us = now_us + PROBE_US;
    client_lock(client);
    if (probe->subscription == NULL || now_us >= probe->due_us) {
        *probe = (struct probe){subscription, hash_bytes(reply_to, 0), now_us, now_us + left_us};
    }
    client_unlock(client);
}

static bool has_queued(struct rg_subscription *subscription)
{
    client_lock(subscription->client);
    bool has = subscription->queued_messages != 0;
    client_unlock(subscription->client);
    return has;
}

static bool is_in_time(struct rg_subscription *subscription, const struct es_message *message,
                       bool has_more)
{
    struct triage *self = &subscription->triage;
    uint64_t now_us = client_now_us();
    struct time_limit limit = time_limit_of(self, message->reply_to, message->raw, now_us);
    if (limit.timeout_us == 0) {
        return true;
    }
    if (limit.left_us == 0) {
        client_lock(subscription->client);
        server_clock_check(subscription->client);
        client_unlock(subscription->client);
        return false;
    }
    uint64_t needed_us = min_u64(REPLY_TIMES * self->reply_us, limit.timeout_us / 2);
    if (limit.left_us < needed_us && (has_more || has_queued(subscription))) {
        return false;
    }
    if (now_us >= self->probe_us) {
        probe_begin(subscription, message->reply_to, now_us, limit.left_us);
    }
    return true;
}

bool triage_admits_request(struct rg_subscription *subscription, const struct es_message *message,
                           bool has_more)
{
    if (is_in_time(subscription, message, has_more)) {
        return true;
    }
    if (subscription->options.credit_messages != 0) {  /* the program cannot count this message */
        (void) rg_subscription_grant(subscription, 1); /* fails only if it is closed */
    }
    return false;
}

void triage_note_reply(struct rg_client *client, struct span reply_to)
{
    struct probe *probe = &client->subs.probe;
    if (probe->subscription == NULL || probe->reply_to_hash != hash_bytes(reply_to, 0)) {
        return;
    }
    struct triage *self = &probe->subscription->triage;
    uint64_t took_us = client_now_us() - probe->taken_us;
    uint64_t usual_us = self->reply_us != 0 ? self->reply_us : took_us;
    self->reply_us = (usual_us * (AVERAGE_PARTS - 1) + took_us) / AVERAGE_PARTS;
    probe->subscription = NULL;
}

uint32_t rg_time_left_ms(const struct rg_subscription *subscription,
                         const struct rg_es_delivery *delivery)
{
    if (subscription == NULL || delivery == NULL) {
        return UINT32_MAX;
    }
    struct time_limit limit = time_limit_of(
        &subscription->triage, span_make(delivery->reply_to.data, delivery->reply_to.size),
        span_make(delivery->raw.data, delivery->raw.size), client_now_us());
    return limit.timeout_us != 0 ? (uint32_t) (limit.left_us / 1000) : UINT32_MAX;
}
