/* share_session: see the header. Owns the consumers. */
#include "frontd/kafka/share/share_session.h"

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

/* --- consumers --- */

/* The records that it has taken for the present request are no longer locked. */
static void drop_taken(const struct share_consumer *consumer)
{
    if (consumer->part != NULL) {
        buf_reset(&consumer->part->taken);
    }
}

void share_consumer_close(struct share_consumer *consumer)
{
    gateway_consumer_close(&consumer->inner);
    drop_taken(consumer);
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
    consumer->inner.of = &self->channels;
    consumer->key = (struct share_key){*topic, index};
    list_push_back(&self->consumers, &consumer->link);
    const void *other = hash_put(self->by_key, key_span(&consumer->key), consumer);
    INVARIANT(other == NULL);
    return consumer;
}

void share_session_remove(struct share_session *self, struct share_consumer *consumer)
{
    INVARIANT(consumer->part == NULL);
    share_consumer_close(consumer);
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
        (struct share_consumer *) gateway_consumers_find(&self->channels, frame->channel);
    if (frame->type == BODY(PING)) {
        gateway_send(self->channels.client, 0, 0, BODY(PONG), frame->body);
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
        share_consumer_close(consumer);
    } else if (frame->type == BODY(CANCEL)) {
        gateway_consumer_forget(&consumer->inner);
        drop_taken(consumer);
    } else if (frame->type == BODY(GROUP_EVENT) && takes_back(frame->body)) {
        drop_taken(consumer);
    }
}

static void on_closed(struct kafka_consumers *base)
{
    struct share_session *self = (struct share_session *) base;
    gateway_consumers_release(&self->channels);
    hash_destroy_all(&self->by_key);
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
        self->by_key = hash_new();
        self->channels.client = call->session->outlet_ud;
        self->channels.channel_count = CHANNEL_MAX;
        gateway_consumers_init(&self->channels);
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
