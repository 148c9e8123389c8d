/* exchanges: exchange.declare and delete. Owns a channel's `promised`. A client that declares an
 * auto-delete exchange must be able to bind it, also if its last binding is gone or going. */
#include "frontd/amqp/core/objects.h"

enum { SWEPT_MAX = 64 }; /* in one step */
enum { PROMISED_BYTES = 16 << 10 };

static void ask_delete(struct amqp_channel *channel, const struct catalog_exchange *exchange)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, delete, .kind = RAILGUN__KIND__KIND_EXCHANGE, .name = exchange->name,
               WITH(unchanged_since, catalog_revision(channel->client->amqp->frontd->catalog)));
    (void) gateway_ask(&channel->call, 0, SESSION_CORR_OWN, BODY(DELETE), buf_span(&body));
    gateway_then(&channel->call, amqp_begin_again);
}

bool amqp_sweep_exchanges(struct amqp_channel *channel)
{
    const struct amqp_client *client = channel->client;
    size_t count = 0;
    WALK_EACH (const struct catalog_exchange, unused, amqp_routes_walk_unused,
               client->amqp->routing.routes) {
        if (count < SWEPT_MAX &&
            span_equal(unused->namespace_, client->gateway.session->namespace_)) {
            ask_delete(channel, unused);
            count++;
        }
    }
    return count != 0;
}

/* Both members are NULL if the method's exchange is the source of no binding. */
static struct amqp_bound first_bound(const struct amqp_channel *channel)
{
    struct amqp_bound bound = {0};
    (void) amqp_routes_bound(channel->client->amqp->routing.routes,
                             channel->client->gateway.session->namespace_, channel->method.exchange,
                             &bound, 1);
    return bound;
}

/* Go on with `next`, which then has an error if the first binding's queue is ending. */
static void probe_bound(struct amqp_channel *channel, gateway_step_fn *next)
{
    const struct catalog_stream *stream = first_bound(channel).stream;
    if (stream != NULL && stream_spec_view(stream->spec).queue) {
        amqp_ask_describe(&channel->call, stream);
    }
    gateway_then(&channel->call, next);
}

static void refuse_native(struct amqp_channel *channel)
{
    amqp_fail(channel, AMQP_PRECONDITION_FAILED,
              "using the native exchange '%.*s'" AMQP_UNSUPPORTED,
              AMQP_TEXT(channel->method.exchange));
}

/* --- declare --- */

void amqp_create_exchange(struct amqp_channel *channel, const struct amqp_declared *exchange)
{
    LOCAL_BUF(ensures);
    LOCAL_BUF(name);
    LOCAL_BUF(spec);
    if (amqp_exchange_delays(exchange)) {
        amqp_put_relay(channel->client, &ensures);
    }
    amqp_name_encode(&name, exchange->name);
    amqp_exchange_put_spec(&spec, exchange);
    VIEW_WRITE(&ensures, ensure_all,
               WITH_MESSAGE(ensures, ensure, .kind = RAILGUN__KIND__KIND_EXCHANGE,
                            .name = buf_span(&name), .version = 1,
                            .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
                            .exchange = buf_span(&spec)));
    amqp_ask_ensures(channel, buf_span(&ensures), amqp_begin_again);
}

static void declare_create(struct amqp_channel *channel, struct amqp_declared wanted)
{
    LOCAL_BUF(room);
    LOCAL_BUF(problem);
    if (!amqp_allows_new_name(channel, &wanted) || !amqp_allows_passing_on(channel, &wanted)) {
        return;
    }
    amqp_take_policy(channel->client, &wanted, &room);
    if (amqp_exchange_check(&wanted, &problem)) {
        amqp_create_exchange(channel, &wanted);
    } else {
        amqp_fail_precondition(channel, &problem);
    }
}

static struct amqp_declared wanted_by(const struct amqp_channel *channel,
                                      const struct amqp_method *method)
{
    return (struct amqp_declared){
        .name = method->exchange,
        .vhost = span_of(channel->client->vhost),
        .type = method->type,
        .arguments = method->arguments,
        .is_exchange = true,
        .is_durable = method->durable,
        .is_auto_delete = method->auto_delete,
        .is_internal = method->internal,
    };
}

/* After a reconnect, an auto-delete exchange may only last as long as the client's old queue. */
static void promise_to_bind(struct amqp_channel *channel)
{
    LOCAL_BUF(room);
    const struct catalog_stream *stream = first_bound(channel).stream;
    if (stream == NULL || channel->promised.size >= PROMISED_BYTES) {
        return;
    }
    struct amqp_declared queue =
        amqp_declared_read(stream->name, stream_spec_view(stream->spec).gateway, &room);
    if (amqp_queue_may_end(&queue)) {
        amqp_put_field(&channel->promised, channel->method.exchange,
                       (struct amqp_value){'x', amqp_command_method(channel->running)});
    }
}

bool amqp_revive_exchange(struct amqp_channel *channel, const struct amqp_object *exchange)
{
    struct amqp_method method;
    struct span name = exchange->declared.name;
    struct amqp_value declare = amqp_table_find(buf_span(&channel->promised), name);
    if (!exchange->declared.is_exchange || exchange->stored.exchange != NULL || declare.type == 0) {
        return false;
    }
    (void) amqp_method_read(declare.bytes, &method); /* it was checked */
    method.exchange = name;
    if (amqp_allows_exchange(channel, AMQP_CONFIGURE, name)) {
        declare_create(channel, wanted_by(channel, &method));
    }
    return true;
}

static void declare_agreed(struct amqp_channel *channel, const struct amqp_declared *exchange)
{
    const struct amqp_method *method = &channel->method;
    if (!method->passive && amqp_exchange_delays(exchange) && amqp_revive_relay(channel)) {
        return;
    }
    if (!method->passive && method->auto_delete) {
        promise_to_bind(channel);
    }
    amqp_done(channel, &(struct amqp_method){.id = AMQP_EXCHANGE_DECLARE_OK});
}

static void declare_decide(struct gateway_call *call)
{
    LOCAL_BUF(problem);
    LOCAL_AMQP_OBJECT(exchange);
    struct amqp_channel *channel = amqp_channel_of(call);
    const struct amqp_method *method = &channel->method;
    const struct amqp_declared wanted = wanted_by(channel, method);
    amqp_find_exchange(channel->client, method->exchange, &exchange);
    if (amqp_has_failed(channel, amqp_exchange_declare) ||
        (exchange.declared.is_auto_delete && amqp_sweep_exchanges(channel))) {
        return;
    }
    if (exchange.exists &&
        (method->passive || amqp_exchange_agrees(&wanted, &exchange.declared, &problem))) {
        declare_agreed(channel, &exchange.declared);
    } else if (exchange.exists) {
        amqp_fail_precondition(channel, &problem);
    } else if (method->passive) {
        amqp_fail_about(channel, AMQP_NOT_FOUND, "no ", &wanted, "");
    } else if (exchange.stored.exchange != NULL) {
        refuse_native(channel);
    } else {
        declare_create(channel, wanted);
    }
}

void amqp_exchange_declare(struct gateway_call *call)
{
    LOCAL_BUF(problem);
    LOCAL_AMQP_OBJECT(exchange);
    struct amqp_channel *channel = amqp_channel_of(call);
    struct amqp_method *method = &channel->method;
    if (!method->passive && !amqp_exchange_check_type(method->type, &problem)) {
        amqp_fail_precondition(channel, &problem);
        return;
    }
    amqp_strip_name(channel, &method->exchange);
    if (!amqp_is_named_exchange(channel, method->exchange) ||
        (!method->passive && !amqp_allows_exchange(channel, AMQP_CONFIGURE, method->exchange))) {
        return;
    }
    amqp_find_exchange(channel->client, method->exchange, &exchange);
    if (exchange.declared.is_auto_delete) {
        probe_bound(channel, declare_decide);
    } else {
        gateway_then(call, declare_decide);
    }
}

/* --- delete --- */

static void delete_refuse(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    const struct amqp_declared exchange = {.name = channel->method.exchange, .is_exchange = true};
    if (!amqp_has_failed(channel, amqp_exchange_delete)) {
        amqp_fail_about(channel, AMQP_PRECONDITION_FAILED, "", &exchange, " in use");
    }
}

/* A command that begins again must not delete an exchange that was declared meanwhile. */
static bool is_first_seen(struct amqp_channel *channel, const struct catalog_exchange *exchange)
{
    uint64_t *created_us = channel->work;
    if (created_us == NULL) {
        channel->work = created_us = gateway_new_array(&channel->call, 1, sizeof(*created_us));
        *created_us = exchange->created_us;
    }
    return *created_us == exchange->created_us;
}

void amqp_exchange_delete(struct gateway_call *call)
{
    LOCAL_AMQP_OBJECT(exchange);
    struct amqp_channel *channel = amqp_channel_of(call);
    struct amqp_method *method = &channel->method;
    amqp_strip_name(channel, &method->exchange);
    if (!amqp_is_named_exchange(channel, method->exchange)) {
        return;
    }
    amqp_find_exchange(channel->client, method->exchange, &exchange);
    if (span_begins_with(method->exchange, span_of("amq."))) {
        amqp_fail_about(channel, AMQP_ACCESS_REFUSED, "deletion of system ", &exchange.declared,
                        " not allowed");
        return;
    }
    if (!amqp_allows_exchange(channel, AMQP_CONFIGURE, method->exchange) ||
        amqp_sweep_exchanges(channel)) {
        return;
    }
    struct amqp_bound bound = first_bound(channel);
    if (exchange.stored.exchange == NULL || !is_first_seen(channel, exchange.stored.exchange)) {
        amqp_done(channel, &(struct amqp_method){.id = AMQP_EXCHANGE_DELETE_OK});
    } else if (!exchange.exists) {
        refuse_native(channel);
    } else if (method->if_unused && (bound.stream != NULL || bound.exchange != NULL)) {
        probe_bound(channel, delete_refuse);
    } else if (!amqp_unbind_all(channel, method->exchange)) {
        ask_delete(channel, exchange.stored.exchange);
    }
}
