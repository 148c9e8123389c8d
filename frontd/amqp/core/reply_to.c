/* reply_to: RabbitMQ's direct reply-to. A channel subscribes to a random topic, and replies are
 * ephemeral messages. Anyone with the address may reply. */
#include "frontd/amqp/core/private.h"

#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/es.h"
#include "common/wire/fields.h"

#include "frontd/topics/switch/sieve.h"
#include "frontd/topics/switch/slow_subscriber.h"

#define ADDRESS_START AMQP_REPLY_QUEUE "."
#define PROPERTIES    "amqp-properties"

/* Many clients read nothing while they work. That must not slow down the servers that reply. */
enum { UNREAD_REPLY_BYTES = 64 << 20 };

struct amqp_replies {
    struct gateway_call call; /* of the replies that the channel sends */
    struct buf tag;           /* these two are empty without a consumer */
    struct buf address;
};

bool amqp_is_reply_queue(struct span name)
{
    return span_is(name, AMQP_REPLY_QUEUE) || span_begins_with(name, span_of(ADDRESS_START));
}

static void reply_answered(struct gateway_call *call, void *note,
                           const struct gateway_answer *answer)
{
    (void) call;
    amqp_publish_end(*(struct amqp_command **) note,
                     answer->error == 0 ? AMQP_STORED : AMQP_REFUSED);
}

static struct amqp_replies *replies_of(struct amqp_channel *channel)
{
    if (channel->replies == NULL) {
        channel->replies = MEM_NEW(struct amqp_replies);
        gateway_call_begin(&channel->replies->call, &channel->client->gateway, reply_answered);
    }
    return channel->replies;
}

void amqp_replies_free(struct amqp_channel *channel)
{
    if (channel->replies != NULL) {
        gateway_call_end(&channel->replies->call);
        buf_release(&channel->replies->tag);
        buf_release(&channel->replies->address);
        MEM_FREE(channel->replies);
    }
}

void amqp_replies_send(struct amqp_command *publish)
{
    const struct amqp_message *message = &publish->sending.message;
    struct uuid id;
    LOCAL_BUF(properties);
    LOCAL_BUF(headers);
    LOCAL_BUF(body);
    if (message->key.size < strlen(ADDRESS_START) ||
        uuid_parse(span_after(message->key, strlen(ADDRESS_START)), &id) != 0) {
        amqp_publish_end(publish, AMQP_UNROUTABLE);
        return;
    }
    LOCAL_BUF(table);
    struct amqp_message shown = *message;
    amqp_message_set_header(&shown, "BCC", (struct amqp_value){0}, &table);
    amqp_properties_write(&properties, &shown);
    es_header_append(&headers, span_of(PROPERTIES), buf_span(&properties));
    gateway_begin_owned(&body);
    es_append(&body, span_of(STR_FORMAT(64, SIEVE_AMQP_REPLIES "%s", UUID_TEXT(&id))),
              message->body, span_of(""), buf_span(&headers), span_of(""));
    gateway_ask_owned(&replies_of(publish->channel)->call, SESSION_CORR_OWN, BODY(ES_PUBLISH),
                      &body)
        ->note = mem_copy(&publish, sizeof(struct amqp_command *));
}

/* --- the consumer --- */

struct span amqp_replies_address(const struct amqp_channel *channel)
{
    return channel->replies != NULL ? buf_span(&channel->replies->address) : span_of("");
}

bool amqp_replies_have_tag(const struct amqp_channel *channel, struct span tag)
{
    return amqp_replies_address(channel).size != 0 &&
           span_equal(buf_span(&channel->replies->tag), tag);
}

static void subscribed(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    if (channel->error != 0) {
        buf_reset(&channel->replies->address);
    }
    if (!amqp_has_failed(channel, amqp_replies_consume)) {
        amqp_done(channel, &(struct amqp_method){.id = AMQP_BASIC_CONSUME_OK,
                                                 .consumer = channel->method.consumer});
    }
}

void amqp_replies_consume(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    struct amqp_replies *self = replies_of(channel);
    struct uuid id = uuid_random();
    LOCAL_BUF(body);
    if (self->address.size != 0 || !channel->method.no_ack) {
        amqp_fail(channel, AMQP_PRECONDITION_FAILED, "reply consumer %s",
                  channel->method.no_ack ? "already set" : "cannot acknowledge");
        return;
    }
    slow_subscriber_allow_lag(call->client->session, UNREAD_REPLY_BYTES);
    buf_set(&self->tag, channel->method.consumer);
    buf_printf(&self->address, ADDRESS_START "%s", UUID_TEXT(&id));
    pb_append_bytes(&body, ES_SUBSCRIBE__MATCHERS,
                    span_of(STR_FORMAT(64, SIEVE_AMQP_REPLIES "%s", UUID_TEXT(&id))));
    pb_append_varint(&body, ES_SUBSCRIBE__POLICY, RAILGUN__ES_SUBSCRIBE__POLICY__WAIT);
    (void) gateway_ask(call, AMQP_REPLY_CHANNELS_ABOVE + channel->number, SESSION_CORR_OWN,
                       BODY(ES_SUBSCRIBE), buf_span(&body)); /* it needs no note */
    gateway_then(call, subscribed);
}

void amqp_replies_cancel(struct amqp_channel *channel)
{
    if (amqp_replies_address(channel).size != 0) {
        buf_reset(&channel->replies->address);
        gateway_send(&channel->client->gateway, AMQP_REPLY_CHANNELS_ABOVE + channel->number, 0,
                     BODY(CANCEL), span_of(""));
    }
}

static void deliver(struct amqp_channel *channel, const struct es_message *reply)
{
    struct amqp_message message = {0};
    struct span rest = reply->raw;
    struct span name;
    struct span value;
    if (batch_header_next(&rest, &name, &value) != 1 || !span_is(name, PROPERTIES) ||
        !amqp_properties_read(value, &message)) {
        message = (struct amqp_message){0};
    }
    message.body = reply->payload;
    ++*channel->client->amqp->sent;
    amqp_send(channel,
              &(struct amqp_method){.id = AMQP_BASIC_DELIVER,
                                    .consumer = buf_span(&channel->replies->tag),
                                    .tag = ++channel->last_tag,
                                    .key = amqp_replies_address(channel)},
              &message);
}

void amqp_replies_frame(struct amqp_channel *channel, const struct gateway_answer *frame)
{
    struct es_limits limits = es_limits_accepted();
    struct span rest = frame->body;
    if (channel == NULL || amqp_replies_address(channel).size == 0) {
        return;
    }
    if (frame->type == BODY(CANCEL)) {
        amqp_close(channel->client, AMQP_CONNECTION_FORCED, 0, "the reply consumer was lost");
    }
    for (struct es_message reply;
         frame->type == BODY(ES_DELIVER) && es_next(&rest, &limits, &reply) == 1;) {
        deliver(channel, &reply);
    }
}
