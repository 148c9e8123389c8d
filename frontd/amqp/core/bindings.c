/* bindings: binds and unbinds queues, native streams and exchanges. Owns nothing. It replaces all
 * bindings of a destination, so it must never do that to one that has changed since it was read. A
 * race may leave a surplus binding, but never a missing one. */
#include "frontd/amqp/core/objects.h"

#include "common/gateways/amqp_binding.h"
#include "common/wire/settings.h"

enum { CHANGES_MAX = 256, CHANGES_BYTES = 256 << 10 }; /* of one request */

static struct span lines_of(struct amqp_bound bound)
{
    return bound.stream != NULL     ? stream_spec_view(bound.stream->spec).bindings
           : bound.exchange != NULL ? exchange_spec_view(bound.exchange->spec).bindings
                                    : span_of("");
}

static void put_change(struct buf *ensure_all, const struct amqp_channel *channel,
                       struct ensure_view ensure)
{
    ensure.mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY;
    ensure.has_unchanged_since = true;
    ensure.unchanged_since = catalog_revision(channel->client->amqp->frontd->catalog);
    VIEW_WRITE(ensure_all, ensure_all, .ensures_view = &ensure);
}

static void put_lines(struct buf *ensure_all, const struct amqp_channel *channel,
                      struct amqp_bound bound, struct span lines)
{
    if (bound.stream != NULL) {
        put_change(ensure_all, channel,
                   (struct ensure_view){.kind = RAILGUN__KIND__KIND_STREAM,
                                        .name = bound.stream->name,
                                        WITH_MESSAGE(stream, stream_spec, WITH(bindings, lines))});
    } else if (bound.exchange != NULL) {
        put_change(
            ensure_all, channel,
            (struct ensure_view){.kind = RAILGUN__KIND__KIND_EXCHANGE,
                                 .name = bound.exchange->name,
                                 WITH_MESSAGE(exchange, exchange_spec, WITH(bindings, lines))});
    }
}

/* This change makes a concurrent deletion of the auto-delete exchange fail. */
static void put_count(struct buf *ensure_all, const struct amqp_channel *channel,
                      const struct amqp_object *source)
{
    LOCAL_BUF(spec);
    struct amqp_declared counted = source->declared;
    counted.binds++;
    amqp_exchange_put_spec(&spec, &counted);
    put_change(ensure_all, channel,
               (struct ensure_view){.kind = RAILGUN__KIND__KIND_EXCHANGE,
                                    .name = source->stored.exchange->name,
                                    .exchange = buf_span(&spec)});
}

bool amqp_unbind_all(struct amqp_channel *channel, struct span exchange)
{
    LOCAL_BUF(ensures);
    LOCAL_BUF(lines);
    struct amqp_bound bound[CHANGES_MAX];
    size_t count = amqp_routes_bound(channel->client->amqp->routing.routes,
                                     channel->client->gateway.session->namespace_, exchange, bound,
                                     CHANGES_MAX);
    for (size_t i = 0; i < count && ensures.size < CHANGES_BYTES; i++) {
        buf_set(&lines, lines_of(bound[i]));
        (void) amqp_bindings_remove_source(&lines, exchange); /* it has one */
        put_lines(&ensures, channel, bound[i], buf_span(&lines));
    }
    if (count != 0) {
        amqp_ask_ensures(channel, buf_span(&ensures), amqp_begin_again);
    }
    return count != 0;
}

/* --- the methods --- */

static bool is_of_queue(const struct amqp_method *method)
{
    return method->id == AMQP_QUEUE_BIND || method->id == AMQP_QUEUE_UNBIND;
}

static struct amqp_binding binding_of(const struct amqp_method *method)
{
    return (struct amqp_binding){method->exchange, method->key, method->arguments};
}

static void done(struct amqp_channel *channel)
{
    uint32_t id = channel->method.id;
    amqp_done(channel, &(struct amqp_method){
                           .id = id == AMQP_EXCHANGE_UNBIND ? AMQP_EXCHANGE_UNBIND_OK : id + 1});
}

static void changed(struct gateway_call *call)
{
    if (!amqp_ensures_have_failed(amqp_channel_of(call), amqp_bind)) {
        done(amqp_channel_of(call));
    }
}

static void remove_binding(struct amqp_channel *channel, const struct amqp_object *source,
                           const struct amqp_object *destination)
{
    LOCAL_BUF(lines);
    LOCAL_BUF(ensures);
    const struct amqp_binding binding = binding_of(&channel->method);
    buf_set(&lines, lines_of(destination->stored));
    if (!amqp_bindings_remove(&lines, &binding)) {
        done(channel);
    } else if (destination->stored.stream != NULL && amqp_is_locked(channel->client, destination)) {
        amqp_refuse_locked(channel, destination->stored.stream);
    } else {
        put_lines(&ensures, channel, destination->stored, buf_span(&lines));
        amqp_ask_ensures(channel, buf_span(&ensures),
                         source->declared.is_auto_delete ? amqp_begin_again : changed);
    }
}

static void add_line(struct amqp_channel *channel, const struct amqp_object *source,
                     const struct amqp_object *destination)
{
    LOCAL_BUF(line);
    LOCAL_BUF(lines);
    LOCAL_BUF(ensures);
    const struct amqp_binding binding = binding_of(&channel->method);
    amqp_binding_put(&line, &binding);
    buf_set(&lines, lines_of(destination->stored));
    if (!amqp_bindings_add(&lines, buf_span(&line))) {
        done(channel);
    } else if (lines.size > SPEC_STREAM_BINDINGS_LIMIT) {
        amqp_fail_about(channel, AMQP_PRECONDITION_FAILED, "more than 256 KiB of bindings for ",
                        &destination->declared, AMQP_UNSUPPORTED);
    } else {
        put_lines(&ensures, channel, destination->stored, buf_span(&lines));
        if (source->declared.is_auto_delete) {
            put_count(&ensures, channel, source);
        }
        amqp_ask_ensures(channel, buf_span(&ensures), changed);
    }
}

static void add_binding(struct amqp_channel *channel, const struct amqp_object *source,
                        const struct amqp_object *destination)
{
    LOCAL_BUF(problem);
    const struct amqp_binding binding = binding_of(&channel->method);
    const struct catalog_stream *stream = destination->stored.stream;
    if (amqp_revive_exchange(channel, source) || amqp_revive_exchange(channel, destination)) {
        return;
    }
    if (!source->exists || (!destination->exists && stream == NULL)) {
        amqp_fail_about(channel, AMQP_NOT_FOUND, "no ",
                        source->exists ? &destination->declared : &source->declared, "");
    } else if (!amqp_exchange_check_binding(&source->declared, &binding, &problem)) {
        amqp_fail_precondition(channel, &problem);
    } else if (stream != NULL && amqp_is_locked(channel->client, destination)) {
        amqp_refuse_locked(channel, stream);
    } else if (stream == NULL && destination->stored.exchange == NULL) {
        amqp_create_exchange(channel, &destination->declared); /* it was only implied */
    } else {
        add_line(channel, source, destination);
    }
}

static void decide(struct gateway_call *call)
{
    LOCAL_AMQP_OBJECT(source);
    LOCAL_AMQP_OBJECT(destination);
    struct amqp_channel *channel = amqp_channel_of(call);
    const struct amqp_method *method = &channel->method;
    if (amqp_has_failed(channel, amqp_bind)) {
        return;
    }
    amqp_find_exchange(channel->client, method->exchange, &source);
    if (is_of_queue(method)) {
        amqp_find_queue(channel->client, method->queue, &destination);
    } else {
        amqp_find_exchange(channel->client, method->destination, &destination);
    }
    bool may_be_unused = !source.exists || source.declared.binds + destination.declared.binds != 0;
    if (may_be_unused && amqp_sweep_exchanges(channel)) {
        return;
    }
    if (method->id == AMQP_QUEUE_BIND || method->id == AMQP_EXCHANGE_BIND) {
        add_binding(channel, &source, &destination);
    } else {
        remove_binding(channel, &source, &destination);
    }
}

/* Returns false if the command has failed. */
static bool allow_destination(struct amqp_channel *channel)
{
    struct amqp_method *method = &channel->method;
    if (!is_of_queue(method)) {
        amqp_strip_name(channel, &method->destination);
        return amqp_is_named_exchange(channel, method->destination) &&
               amqp_allows_exchange(channel, AMQP_WRITE, method->destination);
    }
    if (method->queue.size == 0 && method->key.size == 0) {
        method->key = buf_span(&channel->last_queue);
    }
    if (!amqp_name_queue(channel)) {
        return false;
    }
    amqp_strip_name(channel, &method->queue);
    return amqp_allows_queue(channel, AMQP_WRITE, method->queue);
}

void amqp_bind(struct gateway_call *call)
{
    LOCAL_AMQP_OBJECT(queue);
    struct amqp_channel *channel = amqp_channel_of(call);
    struct amqp_method *method = &channel->method;
    amqp_strip_name(channel, &method->exchange);
    if (!allow_destination(channel) || !amqp_is_named_exchange(channel, method->exchange) ||
        !amqp_allows_exchange(channel, AMQP_READ, method->exchange)) {
        return;
    }
    amqp_find_queue(channel->client, method->queue, &queue);
    if (method->id == AMQP_QUEUE_BIND && queue.exists && amqp_queue_may_end(&queue.declared)) {
        amqp_ask_describe(call, queue.stored.stream); /* if it is ending, it takes no binding */
    }
    gateway_then(call, decide);
}
