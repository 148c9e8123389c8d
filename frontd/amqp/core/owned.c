/* owned: a connection's passive members that hold no messages. One stays in each of its exclusive
 * queues, so that it lasts as long as the connection. A visitor restarts the timer of x-expires.
 * Owns them, because they must not depend on the channel that has asked. */
#include "frontd/amqp/core/objects.h"

#include "common/base/err.h"
#include "common/base/mem.h"

enum { CHANNEL_COUNT = 1 << 29, REJOIN_MS = 500 };

struct amqp_owned {
    struct amqp_client *client;
    struct gateway_consumers consumers;
    struct hash64 *keepers; /* struct guest by log group */
    struct list guests;
    char word[UUID_TEXT_SIZE];
};

struct guest {
    struct gateway_call call; /* the first member */
    struct gateway_consumer consumer;
    struct amqp_owned *of;
    struct list link;
    uint64_t log_group;
    uint64_t asker; /* of a visitor: the corr that waits for its answer */
    bool is_lost;   /* a fault has ended the keeper's member, so the queue may end without it */
};

struct amqp_owned *amqp_owned_new(struct amqp_client *client)
{
    struct amqp_owned *self = MEM_NEW(struct amqp_owned);
    const struct uuid id = uuid_random();
    self->client = client;
    self->consumers = (struct gateway_consumers){.client = &client->gateway,
                                                 .channels_above = AMQP_OWNED_CHANNELS_ABOVE,
                                                 .channel_count = CHANNEL_COUNT};
    gateway_consumers_init(&self->consumers);
    self->keepers = hash64_new();
    list_init(&self->guests);
    (void) uuid_format(&id, self->word); /* returns the word */
    return self;
}

static void guest_free(struct guest *guest)
{
    gateway_call_end(&guest->call);
    gateway_consumer_forget(&guest->consumer);
    list_remove(&guest->link);
    mem_free(guest);
}

void amqp_owned_destroy(struct amqp_owned **self)
{
    if (*self != NULL) {
        LIST_EACH (struct guest, guest, &(*self)->guests, link) {
            guest_free(guest);
        }
        gateway_consumers_release(&(*self)->consumers);
        hash64_destroy(&(*self)->keepers);
        MEM_FREE(*self);
    }
}

struct span amqp_owned_word(const struct amqp_owned *self)
{
    return span_of(self->word);
}

static void guest_join(struct guest *guest, const struct catalog_stream *stream, const char *name)
{
    const struct gateway_membership membership = {
        .stream = stream->name,
        .stream_id = uuid_span(&stream->id),
        .group = span_of(AMQP_GROUP),
        .name = span_of(name),
        .marks = SESSION_CORR_OWN,
        .is_passive = true,
    };
    guest->log_group = stream->log_group;
    gateway_consumer_begin(&guest->consumer);
    (void) gateway_consumer_open(&guest->consumer, &guest->call, &membership);
}

static struct guest *guest_new(struct amqp_owned *self, gateway_answer_fn *on_answer)
{
    struct guest *guest = MEM_NEW(struct guest);
    guest->of = self;
    guest->consumer.of = &self->consumers;
    gateway_call_begin(&guest->call, &self->client->gateway, on_answer);
    list_push_back(&self->guests, &guest->link);
    return guest;
}

/* --- visitors --- */

static void on_visitor_answer(struct gateway_call *call, void *note,
                              const struct gateway_answer *answer)
{
    struct guest *guest = (struct guest *) call;
    struct gateway_client *client = call->client;
    struct gateway_answer passed = *answer; /* if nobody waits, its channel leads to no guest */
    (void) note;
    passed.corr = guest->asker;
    if (answer->error == 0) {
        gateway_consumer_close(&guest->consumer);
    }
    guest_free(guest);
    gateway_deliver(client, &passed);
}

void amqp_owned_visit(struct amqp_owned *self, const struct catalog_stream *stream,
                      struct gateway_call *call)
{
    struct guest *guest = guest_new(self, on_visitor_answer);
    guest->asker = gateway_expect(call, 0)->corr;
    guest_join(guest, stream, "declare");
}

/* --- keepers --- */

static const struct catalog_stream *stream_of(const struct guest *guest)
{
    return catalog_find_log_group(guest->call.client->frontd->catalog, guest->log_group);
}

static void keeper_pause(struct guest *guest)
{
    gateway_call_end(&guest->call);
    gateway_consumer_forget(&guest->consumer);
    (void) gateway_pause(&guest->call, REJOIN_MS, 0);
}

static void on_keeper_answer(struct gateway_call *call, void *note,
                             const struct gateway_answer *answer)
{
    struct guest *guest = (struct guest *) call;
    (void) note;
    if (answer->type == BODY(CONSUME_OK)) {
        guest->is_lost = false;
        return;
    }
    if (answer->error != 0) {
        keeper_pause(guest);
    } else if (stream_of(guest) != NULL) {
        guest_join(guest, stream_of(guest), "owner");
    } else {
        if (guest->is_lost) {
            amqp_close(guest->of->client, AMQP_CONNECTION_FORCED, 0,
                       "an exclusive queue has ended while this node could not reach it");
        }
        guest_free(hash64_remove(guest->of->keepers, guest->log_group));
    }
}

void amqp_owned_keep(struct amqp_owned *self, const struct catalog_stream *stream)
{
    struct guest *guest = hash64_get(self->keepers, stream->log_group);
    if (guest == NULL) {
        guest = guest_new(self, on_keeper_answer);
        (void) hash64_put(self->keepers, stream->log_group, guest); /* the key is new */
    }
    if (guest->consumer.channel == 0) {
        gateway_call_end(&guest->call);
        guest_join(guest, stream, "owner");
    }
}

void amqp_owned_frame(struct amqp_owned *self, const struct gateway_answer *frame)
{
    struct gateway_consumer *consumer = gateway_consumers_find(&self->consumers, frame->channel);
    struct guest *guest = consumer != NULL ? LIST_ENTRY(consumer, struct guest, consumer) : NULL;
    if (guest != NULL && guest->asker == 0 && frame->type == BODY(CANCEL)) {
        guest->is_lost = cancel_view(frame->body).code == (uint32_t) -ERR_NO_QUORUM;
        keeper_pause(guest);
    }
}

void amqp_owned_end(struct amqp_owned *self, struct gateway_call *call)
{
    HASH64_EACH (const struct guest, guest, self->keepers) {
        if (stream_of(guest) != NULL) {
            amqp_ask_control(call, stream_of(guest),
                             (struct group_control_view){.op = RAILGUN__GROUP_CONTROL__OP__END});
        }
    }
}
