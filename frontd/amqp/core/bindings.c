/* bindings: binds and unbinds queues, native streams and exchanges. Owns nothing. Must never undo
 * another client's bind: a race may leave a surplus binding, but never a missing one. */
#include "frontd/amqp/core/objects.h"

#include "common/gateways/amqp_binding.h"
#include "common/wire/bindings.h"

enum { CHANGES_MAX = 256 }; /* of one request */

static void put_if_unchanged(struct buf *ensure_all, const struct amqp_channel *channel,
                             struct ensure_view ensure)
{
    ensure.mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY;
    ensure.has_unchanged_since = true;
    ensure.unchanged_since = catalog_revision(channel->client->amqp->frontd->catalog);
    VIEW_WRITE(ensure_all, ensure_all, .ensures_view = &ensure);
}

static struct ensure_view ensure_of(struct amqp_bound bound)
{
    return (struct ensure_view){
        .kind = bound.stream != NULL ? RAILGUN__KIND__KIND_STREAM : RAILGUN__KIND__KIND_EXCHANGE,
        .name = bound.stream != NULL ? bound.stream->name : bound.exchange->name,
        .mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY,
    };
}

static struct line_set *lines_of(struct amqp_bound bound)
{
    return bound.stream != NULL ? bound.stream->bindings : bound.exchange->bindings;
}

static bool needs_whole_text(const struct amqp_channel *channel)
{
    return !catalog_has_level(channel->client->amqp->frontd->catalog, CLUSTER_LEVEL_SEVEN);
}

/* Below level 7, a change replaces all bindings of the destination. */
static void put_whole_text(struct buf *ensure_all, const struct amqp_channel *channel,
                           struct amqp_bound bound, struct binding_change_view change)
{
    LOCAL_BUF(spec);
    struct ensure_view ensure = ensure_of(bound);
    struct line_set *lines = line_set_new(line_set_text(lines_of(bound)));
    line_set_change(lines, change.removed, change.added);
    if (bound.stream != NULL) {
        ensure.stream = VIEW_WRITE(&spec, stream_spec, WITH(bindings, line_set_text(lines)));
    } else {
        ensure.exchange = VIEW_WRITE(&spec, exchange_spec, WITH(bindings, line_set_text(lines)));
    }
    put_if_unchanged(ensure_all, channel, ensure);
    line_set_destroy(&lines);
}

/* Append the Ensure of a bind or an unbind. Other clients may change the destination meanwhile, but
 * it must not be a new one of the same name. */
static void put_change(struct buf *ensure_all, const struct amqp_channel *channel,
                       struct amqp_bound bound, struct binding_change_view change)
{
    if (needs_whole_text(channel)) {
        put_whole_text(ensure_all, channel, bound, change);
        return;
    }
    struct ensure_view ensure = ensure_of(bound);
    change.has_created_us = true;
    change.created_us =
        bound.stream != NULL ? bound.stream->created_us : bound.exchange->created_us;
    ensure.binding_change_view = &change;
    VIEW_WRITE(ensure_all, ensure_all, .ensures_view = &ensure);
}

/* Append an Ensure that removes lines from a deleted exchange. The destination must be unchanged,
 * because another client may declare the exchange again, and make the same binding. */
static void put_removal(struct buf *ensure_all, const struct amqp_channel *channel,
                        struct amqp_bound bound, struct span lines)
{
    const struct binding_change_view change = {.removed = lines};
    if (needs_whole_text(channel)) {
        put_whole_text(ensure_all, channel, bound, change);
        return;
    }
    struct ensure_view ensure = ensure_of(bound);
    ensure.binding_change_view = &change;
    put_if_unchanged(ensure_all, channel, ensure);
}

/* This change makes a concurrent deletion of the auto-delete exchange fail. */
static void put_count(struct buf *ensure_all, const struct amqp_channel *channel,
                      const struct amqp_object *source)
{
    LOCAL_BUF(spec);
    struct amqp_declared counted = source->declared;
    counted.binds++;
    amqp_exchange_put_spec(&spec, &counted);
    put_if_unchanged(ensure_all, channel,
                     (struct ensure_view){.kind = RAILGUN__KIND__KIND_EXCHANGE,
                                          .name = source->stored.exchange->name,
                                          .exchange = buf_span(&spec)});
}

bool amqp_unbind_all(struct amqp_channel *channel, struct span exchange)
{
    LOCAL_BUF(ensures);
    LOCAL_BUF(lines);
    struct amqp_bound bound[CHANGES_MAX];
    struct amqp_routes *routes = channel->client->amqp->routing.routes;
    size_t count = amqp_routes_bound(routes, channel->client->gateway.session->namespace_, exchange,
                                     bound, CHANGES_MAX);
    for (size_t i = 0; i < count && ensures.size < BINDINGS_REQUEST_MAX; i++) {
        buf_reset(&lines);
        amqp_routes_put_lines_from(routes, bound[i], exchange, BINDINGS_REQUEST_MAX, &lines);
        struct span rest = buf_span(&lines);
        put_removal(&ensures, channel, bound[i], bindings_take_lines(&rest));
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
    amqp_routes_put_lines(channel->client->amqp->routing.routes, destination->stored, &binding,
                          &lines);
    if (lines.size == 0) {
        done(channel);
    } else if (destination->stored.stream != NULL && amqp_is_locked(channel->client, destination)) {
        amqp_refuse_locked(channel, destination->stored.stream);
    } else {
        put_change(&ensures, channel, destination->stored,
                   (struct binding_change_view){.removed = buf_span(&lines)});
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
    amqp_routes_put_lines(channel->client->amqp->routing.routes, destination->stored, &binding,
                          &lines);
    if (lines.size != 0) {
        done(channel);
    } else if (needs_whole_text(channel) &&
               line_set_size(lines_of(destination->stored)) + line.size >= BINDINGS_REQUEST_MAX) {
        amqp_fail_about(channel, AMQP_PRECONDITION_FAILED, "more than 256 KiB of bindings for ",
                        &destination->declared, " " NEEDS_UPGRADE);
    } else {
        put_change(&ensures, channel, destination->stored,
                   (struct binding_change_view){.added = buf_span(&line)});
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
