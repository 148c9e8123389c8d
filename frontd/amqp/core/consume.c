/* consume: the methods basic.consume, basic.cancel and basic.get. Each step looks its consumer up
 * again, because the queue may have ended it meanwhile. */
#include "frontd/amqp/core/consumer.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/amqp_text.h"
#include "common/wire/large.h"

/* A client that is gone gets nothing. */
static bool is_in_vain(struct amqp_channel *channel)
{
    bool is_mute = channel->client->stage != AMQP_SERVES;
    if (is_mute) {
        amqp_done(channel, NULL);
    }
    return is_mute;
}

/* Get x-priority as Consume.priority. A queue's members have signed priorities, except that the
 * single active consumer is chosen by unsigned ones. */
static uint32_t priority_of(const struct amqp_method *method, const struct amqp_source *source)
{
    int64_t priority = 0;
    (void) amqp_value_integer(amqp_table_find(method->arguments, span_of("x-priority")), &priority);
    priority = priority < INT32_MIN ? INT32_MIN : priority > INT32_MAX ? INT32_MAX : priority;
    return (uint32_t) (source->has_single_consumer ? priority - INT32_MIN : priority);
}

static void join(struct amqp_channel *channel, enum amqp_consumer_kind kind,
                 const struct amqp_source *source, gateway_step_fn *next)
{
    const struct amqp_method *method = &channel->method;
    struct gateway_membership membership = {
        .stream = source->stream->name,
        .stream_id = uuid_span(&source->stream->id),
        .group = span_of(AMQP_GROUP),
        .name = span_of(kind == AMQP_GETS ? "basic.get" : STR_ESCAPE(128, method->consumer)),
        .marks = SESSION_CORR_OWN,
        .priority = priority_of(method, source),
        .is_passive = kind == AMQP_GETS,
        .is_sole = method->exclusive && !source->is_quorum,
    };
    (void) gateway_consumer_open(&amqp_consumer_new(channel, kind, source)->member, &channel->call,
                                 &membership); /* it needs no note */
    gateway_then(&channel->call, next);
}

/* The method's consumer; NULL if it has not joined, and the command has failed or is repeated. */
static struct amqp_consumer *joined(struct amqp_channel *channel, enum amqp_consumer_kind kind,
                                    gateway_step_fn *again)
{
    const struct amqp_method *method = &channel->method;
    struct amqp_consumer *self =
        amqp_consumer_find(channel, kind, kind == AMQP_GETS ? method->queue : method->consumer);
    if (self != NULL && channel->error == 0) {
        return self;
    }
    if (self != NULL) {
        amqp_consumer_drop(self);
    }
    if (channel->error == ERR_FENCED) {
        amqp_fail(channel, AMQP_ACCESS_REFUSED, "queue '%.*s' in vhost '%s' in exclusive use",
                  AMQP_TEXT(method->queue), channel->client->vhost);
    } else if (self == NULL || channel->error == ERR_TIMEOUT || !amqp_has_failed(channel, again)) {
        amqp_repeat(channel, again); /* the dropped member has given back what it may have got */
    }
    return NULL;
}

/* --- basic.consume --- */

static gateway_step_fn consume_find;

static void consume_end(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    struct amqp_consumer *self = joined(channel, AMQP_CONSUMES, consume_find);
    if (self != NULL) {
        self->state = AMQP_ACTIVE;
        channel->may_share = true;
        amqp_consumer_touch(self);
        amqp_done(channel, &(struct amqp_method){.id = AMQP_BASIC_CONSUME_OK,
                                                 .consumer = amqp_consumer_tag(self)});
    }
}

static void consume_arm(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    const struct amqp_consumer *self = joined(channel, AMQP_CONSUMES, consume_find);
    if (self != NULL) {
        const struct catalog_stream *stream =
            catalog_find_log_group(call->client->frontd->catalog, self->log_group);
        if (self->ends_queue && stream != NULL) {
            amqp_source_arm(channel, stream);
        }
        gateway_then(call, consume_end);
    }
}

static bool check_arguments(struct amqp_channel *channel, const struct amqp_source *source)
{
    struct span rest = channel->method.arguments;
    struct amqp_value value;
    int64_t number = 0;
    LOCAL_BUF(why);
    for (struct span name; amqp_table_next(&rest, &name, &value);) {
        if (span_is(name, "x-priority") && !amqp_value_integer(value, &number)) {
            buf_printf(&why, ": \"expected integer, got %s\"", amqp_text_type(value.type));
        } else if (span_begins_with(name, span_of("x-stream-"))) {
            buf_printf(&why, " of queue type rabbit_%s_queue",
                       source->is_quorum ? "quorum" : "classic");
        } else {
            continue;
        }
        amqp_fail(channel, AMQP_PRECONDITION_FAILED,
                  "invalid arg '%.*s' for queue '%.*s' in vhost '%s'%s", AMQP_TEXT(name),
                  AMQP_TEXT(channel->method.queue), channel->client->vhost, buf_text(&why));
        return false;
    }
    return true;
}

static void consume_find(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    struct amqp_source source;
    if (!is_in_vain(channel) && amqp_source_find(channel, &source) &&
        check_arguments(channel, &source)) {
        join(channel, AMQP_CONSUMES, &source, consume_arm);
    }
}

void amqp_consume(struct gateway_call *call)
{
    enum { TAG_SIZE = 64 };
    struct amqp_channel *channel = amqp_channel_of(call);
    struct span *tag = &channel->method.consumer;
    if (tag->size == 0) {
        struct uuid id = uuid_random();
        *tag = span_of(str_format(gateway_new_array(call, TAG_SIZE, 1), TAG_SIZE, "amq.ctag-%s",
                                  UUID_TEXT(&id)));
    }
    if (amqp_consumer_find(channel, AMQP_CONSUMES, *tag) != NULL ||
        amqp_replies_have_tag(channel, *tag)) {
        amqp_fail(channel, AMQP_NOT_ALLOWED, "attempt to reuse consumer tag '%.*s'",
                  AMQP_TEXT(*tag));
    } else if (span_is(channel->method.queue, AMQP_REPLY_QUEUE)) {
        amqp_replies_consume(call);
    } else {
        amqp_when_fresh(channel, consume_find);
    }
}

/* --- basic.cancel --- */

static void cancel_end(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    amqp_done(channel, &(struct amqp_method){.id = AMQP_BASIC_CANCEL_OK,
                                             .consumer = channel->method.consumer});
}

void amqp_cancel(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    struct amqp_consumer *self =
        amqp_consumer_find(channel, AMQP_CONSUMES, channel->method.consumer);
    if (self != NULL) {
        amqp_consumer_leave(self);
    } else if (amqp_replies_have_tag(channel, channel->method.consumer)) {
        amqp_replies_cancel(channel);
    }
    amqp_when(channel, amqp_consumers_are_idle, cancel_end);
}

/* --- basic.get --- */

static gateway_step_fn get_find;

static void get_end(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    struct amqp_consumer *self = joined(channel, AMQP_GETS, get_find);
    if (self == NULL) {
        return;
    }
    struct pull_ok_view ok = pull_ok_view(buf_span(&channel->answer));
    gateway_consumer_end_pull(&self->member);
    self->used_ms = amqp_now_ms(channel->client);
    if (self->got.size != 0) {
        amqp_confirms_flush(channel);
        amqp_deliver(self, buf_span(&self->got), deliver_view(buf_span(&self->got)).batch,
                     queue_counts_view(ok.queue).ready);
        buf_release(&self->got);
        amqp_done(channel, NULL);
    } else if (ok.has_queue) {
        amqp_done(channel, &(struct amqp_method){.id = AMQP_BASIC_GET_EMPTY});
    } else {
        amqp_repeat(channel, get_find); /* no leader has answered */
    }
}

static void get_pull(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    struct amqp_consumer *self = joined(channel, AMQP_GETS, get_find);
    if (self != NULL) {
        self->state = AMQP_ACTIVE;
        self->no_ack = channel->method.no_ack;
        self->used_ms = UINT64_MAX;
        (void) gateway_consumer_pull(&self->member, call, 1, LARGE_BATCH_BYTES, 0);
        gateway_then(call, get_end);
    }
}

static void get_find(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    struct amqp_source source;
    if (is_in_vain(channel) || !amqp_source_find(channel, &source)) {
        return;
    }
    if (amqp_consumer_find(channel, AMQP_GETS, channel->method.queue) != NULL) {
        get_pull(call);
    } else {
        join(channel, AMQP_GETS, &source, get_pull);
    }
}

/* Else the session would give logd no credit, and the queue would look empty. */
static bool has_output_room(struct amqp_channel *channel)
{
    const struct gateway_client *gateway = &channel->client->gateway;
    if (conn_outbound_bytes(gateway->conn) < gateway->frontd->settings->outbound_bytes_max / 2) {
        return true;
    }
    conn_want_room(gateway->conn);
    return false;
}

void amqp_get(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    if (!has_output_room(channel)) {
        amqp_when(channel, has_output_room, amqp_get);
    } else if (amqp_consumer_find(channel, AMQP_GETS, channel->method.queue) != NULL) {
        get_pull(call);
    } else {
        amqp_when_fresh(channel, get_find);
    }
}
