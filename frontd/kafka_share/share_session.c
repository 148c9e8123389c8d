/* share_session: see the header. Owns the consumers. Must never use a channel's number again soon:
 * frames of its last consumer may still come. */
#include "frontd/kafka_share/share_session.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"

enum { CHANNEL_MAX = UINT16_MAX };

int share_error_of(int error)
{
    enum kafka_error code = kafka_error_of(error);
    if (code == KAFKA_OK || code == KAFKA_TOPIC_AUTHORIZATION_FAILED ||
        code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION || code == KAFKA_STORAGE_ERROR) {
        return code;
    }
    return error == ERR_BAD_CONFIG || error == ERR_QUOTA ? KAFKA_UNKNOWN_SERVER_ERROR
                                                         : KAFKA_NOT_LEADER_OR_FOLLOWER;
}

void share_session_send(const struct share_session *self, uint32_t channel, uint32_t type,
                        struct span body)
{
    struct gateway_client *client = self->session->outlet_ud;
    gateway_send(client, channel, type == BODY(CANCEL) ? ++client->corr : 0, type, body);
}

/* --- consumers --- */

void share_consumer_open(struct share_session *self, struct share_consumer *consumer)
{
    INVARIANT(consumer->channel == 0 && hash64_count(self->by_channel) < CHANNEL_MAX);
    do {
        self->last_channel = self->last_channel % CHANNEL_MAX + 1;
    } while (hash64_get(self->by_channel, self->last_channel) != NULL);
    consumer->channel = self->last_channel;
    (void) hash64_put(self->by_channel, consumer->channel, consumer); /* the number is free */
}

static void forget_channel(struct share_session *self, struct share_consumer *consumer)
{
    (void) hash64_remove(self->by_channel, consumer->channel); /* returns the consumer */
    consumer->channel = 0;
    if (consumer->part != NULL) { /* these records are no longer locked */
        buf_reset(&consumer->part->taken);
    }
}

void share_consumer_close(struct share_session *self, struct share_consumer *consumer)
{
    if (consumer->channel != 0) {
        share_session_send(self, consumer->channel, BODY(CANCEL), span_of(""));
        forget_channel(self, consumer);
    }
}

static struct span key_span(const struct share_key *key)
{
    return span_make(key, sizeof(*key));
}

struct share_consumer *share_session_find(const struct share_session *self,
                                          const struct uuid *topic, int64_t index)
{
    const struct share_key key = {*topic, index};
    return hash_get(self->by_key, key_span(&key));
}

struct share_consumer *share_session_add(struct share_session *self, const struct uuid *topic,
                                         int64_t index)
{
    if (hash_count(self->by_key) == CHANNEL_MAX) {
        return NULL;
    }
    struct share_consumer *consumer = MEM_NEW(struct share_consumer);
    consumer->key = (struct share_key){*topic, index};
    list_push_back(&self->consumers, &consumer->link);
    const void *other = hash_put(self->by_key, key_span(&consumer->key), consumer);
    INVARIANT(other == NULL);
    return consumer;
}

void share_session_remove(struct share_session *self, struct share_consumer *consumer)
{
    INVARIANT(consumer->part == NULL);
    share_consumer_close(self, consumer);
    (void) hash_remove(self->by_key, key_span(&consumer->key)); /* returns the consumer */
    list_remove(&consumer->link);
    mem_free(consumer);
}

/* --- the session --- */

static bool takes_back(struct span event)
{
    uint32_t type = group_event_view(event).type;
    return type == RAILGUN__GROUP_EVENT__TYPE__EVENT_SEEK ||
           type == RAILGUN__GROUP_EVENT__TYPE__EVENT_REWOUND;
}

static void on_frame(struct kafka_consumers *base, const struct gateway_answer *frame)
{
    struct share_session *self = (struct share_session *) base;
    struct share_consumer *consumer =
        frame->channel != 0 ? hash64_get(self->by_channel, frame->channel) : NULL;
    if (frame->type == BODY(PING)) {
        share_session_send(self, 0, BODY(PONG), frame->body);
    } else if (frame->type == BODY(GO_AWAY)) {
        self->is_leaving = true;
        if (self->request != NULL) {
            loop_timer_start(self->request->call->frontd->loop, &self->request->timer, 0);
        }
    } else if (consumer == NULL) {
        return;
    } else if (frame->type == BODY(DELIVER) && consumer->part != NULL &&
               consumer->part->credit != 0) {
        share_pull_deliver(self->request, consumer->part, frame);
    } else if (frame->type == BODY(DELIVER)) { /* nobody would get these records */
        share_consumer_close(self, consumer);
    } else if (frame->type == BODY(CANCEL)) {
        forget_channel(self, consumer);
    } else if (frame->type == BODY(GROUP_EVENT) && consumer->part != NULL &&
               takes_back(frame->body)) {
        buf_reset(&consumer->part->taken);
    }
}

static void on_closed(struct kafka_consumers *base)
{
    struct share_session *self = (struct share_session *) base;
    hash_destroy_all(&self->by_key);
    hash64_destroy(&self->by_channel);
    buf_release(&self->name);
    buf_release(&self->member);
    mem_free(self);
}

struct share_session *share_session_of(struct kafka_call *call)
{
    struct kafka_consumers **place = kafka_consumers_of(call);
    if (*place == NULL) {
        struct share_session *self = MEM_NEW(struct share_session);
        self->base = (struct kafka_consumers){on_frame, on_closed};
        self->session = call->session;
        self->by_key = hash_new();
        self->by_channel = hash64_new();
        list_init(&self->consumers);
        *place = &self->base;
    }
    return (struct share_session *) *place;
}

bool share_session_is_of(const struct share_session *self, struct span name, struct span member)
{
    return span_equal(name, buf_span(&self->name)) && span_equal(member, buf_span(&self->member));
}

void share_session_begin(struct share_session *self, struct span name, struct span member)
{
    bool is_same = share_session_is_of(self, name, member);
    LIST_EACH (struct share_consumer, consumer, &self->consumers, link) {
        consumer->is_wanted = false;
        if (!is_same) {
            share_session_remove(self, consumer);
        }
    }
    buf_set(&self->name, name);
    buf_set(&self->member, member);
}
