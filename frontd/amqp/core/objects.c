/* objects: see the header. Owns nothing. Its frames need no rights, so callers must check them. */
#include "frontd/amqp/core/objects.h"

#include "common/base/err.h"
#include "common/gateways/amqp_policy.h"

/* --- finding --- */

void amqp_object_release(struct amqp_object *self)
{
    buf_release(&self->room);
}

void amqp_find_queue(const struct amqp_client *client, struct span name, struct amqp_object *object)
{
    const struct catalog_stream *stream =
        amqp_routes_stream(client->amqp->routing.routes, client->gateway.session->namespace_, name);
    object->stored.stream = stream;
    object->exists = stream != NULL &&
                     amqp_queue_read(stream->name, stream->spec, &object->room, &object->declared);
    object->declared.name = name;
    object->declared.vhost = span_of(client->vhost);
}

void amqp_find_exchange(const struct amqp_client *client, struct span name,
                        struct amqp_object *object)
{
    LOCAL_BUF(native);
    amqp_name_encode(&native, name);
    const struct catalog_exchange *stored = catalog_find_exchange(
        client->amqp->frontd->catalog, client->gateway.session->namespace_, buf_span(&native));
    object->stored.exchange = stored;
    object->exists =
        amqp_exchange_read(buf_span(&native), stored != NULL ? stored->spec : span_of(""),
                           &object->room, &object->declared);
    object->declared.name = name;
    object->declared.vhost = span_of(client->vhost);
}

bool amqp_name_queue(struct amqp_channel *channel)
{
    if (channel->method.queue.size == 0) {
        channel->method.queue = buf_span(&channel->last_queue);
    }
    if (channel->method.queue.size == 0) {
        amqp_fail(channel, AMQP_NOT_FOUND, "no previously declared queue");
        return false;
    }
    return true;
}

void amqp_strip_name(struct amqp_channel *channel, struct span *name)
{
    if (span_find(*name, '\n') == name->size && span_find(*name, '\r') == name->size) {
        return;
    }
    uint8_t *kept = gateway_new_array(&channel->call, name->size, 1);
    size_t size = 0;
    for (size_t i = 0; i < name->size; i++) {
        if (name->data[i] != '\n' && name->data[i] != '\r') {
            kept[size++] = name->data[i];
        }
    }
    *name = span_make(kept, size);
}

/* --- asking --- */

void amqp_ask_describe(struct gateway_call *call, const struct catalog_stream *stream)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, describe, .kind = RAILGUN__KIND__KIND_GROUP, .name = stream->name,
               .group = span_of(AMQP_GROUP));
    (void) gateway_ask(call, 0, SESSION_CORR_OWN, BODY(DESCRIBE), buf_span(&body));
}

void amqp_ask_control(struct gateway_call *call, const struct catalog_stream *stream,
                      struct group_control_view control)
{
    LOCAL_BUF(body);
    control.stream = stream->name;
    control.stream_id = uuid_span(&stream->id);
    control.group = span_of(AMQP_GROUP);
    (void) gateway_ask(call, 0, SESSION_CORR_OWN, BODY(GROUP_CONTROL),
                       group_control_view_write(&body, &control));
}

void amqp_ask_ensures(struct amqp_channel *channel, struct span ensure_all, gateway_step_fn *next)
{
    (void) gateway_ask(&channel->call, 0, SESSION_CORR_OWN, BODY(ENSURE_ALL), ensure_all);
    gateway_then(&channel->call, next);
}

bool amqp_ensures_have_failed(struct amqp_channel *channel, gateway_step_fn *again)
{
    LOCAL_BUF(all);
    buf_set(&all, channel->error == 0 ? buf_span(&channel->answer) : span_of(""));
    VIEW_EACH (ensure_outcome, outcome, ensure_all_ok_view(buf_span(&all)).outcomes) {
        if (outcome.has_refusal) {
            channel->error = gateway_answer_of(BODY(ERROR), outcome.refusal).error;
            buf_set(&channel->answer, outcome.refusal);
            break;
        }
    }
    return amqp_has_failed(channel, again);
}

/* Return the handler of topology.h for the channel's method; NULL for a method of the class
 * basic. */
static gateway_step_fn *handler_of(const struct amqp_channel *channel)
{
    switch (channel->method.id) {
    case AMQP_QUEUE_DECLARE:
        return amqp_queue_declare;
    case AMQP_QUEUE_PURGE:
        return amqp_queue_purge;
    case AMQP_QUEUE_DELETE:
        return amqp_queue_delete;
    case AMQP_EXCHANGE_DECLARE:
        return amqp_exchange_declare;
    case AMQP_EXCHANGE_DELETE:
        return amqp_exchange_delete;
    default:
        return channel->method.id >> 16 == AMQP_CLASS_BASIC ? NULL : amqp_bind;
    }
}

void amqp_begin_again(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    if (!amqp_ensures_have_failed(channel, handler_of(channel))) {
        amqp_when_fresh(channel, handler_of(channel));
    }
}

static const struct catalog_stream *relay_of(const struct amqp_client *client)
{
    const struct catalog_stream *stream =
        session_stream(client->gateway.session, span_of(AMQP_RELAY_STREAM));
    return stream != NULL && amqp_relay_is_marked(stream_spec_view(stream->spec).gateway) ? stream
                                                                                          : NULL;
}

void amqp_take_policy(const struct amqp_client *client, struct amqp_declared *object,
                      struct buf *room)
{
    const struct catalog_stream *relay = relay_of(client);
    if (relay != NULL) {
        struct span settings = stream_spec_view(relay->spec).gateway;
        object->policy =
            amqp_policies_match(client->amqp->policies, settings, object, room).definition;
    }
}

void amqp_take_default_type(const struct amqp_client *client, struct amqp_declared *queue,
                            struct buf *room)
{
    const struct catalog_stream *relay = relay_of(client);
    if (relay != NULL) {
        amqp_default_type_apply(stream_spec_view(relay->spec).gateway, queue, room);
    }
}

void amqp_put_relay(const struct amqp_client *client, struct buf *ensure_all)
{
    const struct catalog_stream *relay = relay_of(client);
    if (relay == NULL || catalog_find_group(client->amqp->frontd->catalog, relay,
                                            span_of(AMQP_RELAY_GROUP)) == NULL) {
        amqp_relay_put_ensures(ensure_all);
    }
}

bool amqp_revive_relay(struct amqp_channel *channel)
{
    LOCAL_BUF(ensures);
    if (session_stream(channel->client->gateway.session, span_of(AMQP_RELAY_STREAM)) != NULL) {
        return false;
    }
    amqp_relay_put_ensures(&ensures);
    amqp_ask_ensures(channel, buf_span(&ensures), amqp_begin_again);
    return true;
}

/* --- refusing --- */

void amqp_fail_about(struct amqp_channel *channel, enum amqp_code code, const char *before,
                     const struct amqp_declared *object, const char *after)
{
    LOCAL_BUF(shown);
    struct amqp_declared here = *object;
    here.vhost = span_of(channel->client->vhost);
    amqp_declared_show(&shown, &here);
    amqp_fail(channel, code, "%s%s%s", before, buf_text(&shown), after);
}

void amqp_fail_precondition(struct amqp_channel *channel, struct buf *problem)
{
    amqp_fail(channel, AMQP_PRECONDITION_FAILED, "%s", buf_text(problem));
}

void amqp_fail_locked(struct amqp_channel *channel)
{
    amqp_fail_about(channel, AMQP_RESOURCE_LOCKED, "cannot obtain exclusive access to locked ",
                    &(struct amqp_declared){.name = channel->method.queue},
                    ". It could be originally declared on another connection or the exclusive "
                    "property value does not match that of the original declaration.");
}

bool amqp_allows_new_name(struct amqp_channel *channel, const struct amqp_declared *object)
{
    bool is_reserved = span_begins_with(object->name, span_of("amq."));
    if (is_reserved) {
        amqp_fail(channel, AMQP_ACCESS_REFUSED, "%s name '%.*s' contains reserved prefix 'amq.*'",
                  object->is_exchange ? "exchange" : "queue", AMQP_TEXT(object->name));
    }
    return !is_reserved;
}

bool amqp_is_named_exchange(struct amqp_channel *channel, struct span name)
{
    if (name.size == 0) {
        amqp_fail(channel, AMQP_ACCESS_REFUSED, "operation not permitted on the default exchange");
    }
    return name.size != 0;
}

bool amqp_is_locked(const struct amqp_client *client, const struct amqp_object *queue)
{
    return queue->declared.owner.size != 0 &&
           !span_equal(queue->declared.owner, amqp_owned_word(client->owned));
}

/* Go on with amqp_refuse_locked, now that it is known whether the locked queue is ending. */
static void locked_described(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    if (channel->error != ERR_STREAM_DELETED && channel->error != ERR_NOT_FOUND) {
        amqp_fail_locked(channel);
    } else if (handler_of(channel) != NULL) {
        amqp_repeat(channel, handler_of(channel));
    } else {
        amqp_fail_about(channel, AMQP_NOT_FOUND, "no ",
                        &(struct amqp_declared){.name = channel->method.queue}, "");
    }
}

void amqp_refuse_locked(struct amqp_channel *channel, const struct catalog_stream *stream)
{
    amqp_ask_describe(&channel->call, stream);
    gateway_then(&channel->call, locked_described);
}

bool amqp_is_usable(struct amqp_channel *channel, const struct amqp_object *queue, const char *use)
{
    if (queue->stored.stream == NULL) {
        amqp_fail_about(channel, AMQP_NOT_FOUND, "no ", &queue->declared, "");
    } else if (!queue->exists) {
        amqp_fail(channel, AMQP_PRECONDITION_FAILED, "%s the native stream '%.*s'" AMQP_UNSUPPORTED,
                  use, AMQP_TEXT(queue->declared.name));
    } else if (amqp_is_locked(channel->client, queue)) {
        amqp_refuse_locked(channel, queue->stored.stream);
    } else {
        return true;
    }
    return false;
}
