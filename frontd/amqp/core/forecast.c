/* forecast: see the header. Owns nothing. Must cost nothing while all publishes are stored. */
#include "frontd/amqp/core/forecast.h"

#include "frontd/amqp/core/private.h"
#include "frontd/gateway/chains.h"
#include "frontd/stream/stored.h"

static bool has_troubled_target(const struct amqp_client *client,
                                const struct amqp_command *publish)
{
    const struct amqp_routing *routing = &client->amqp->routing;
    struct amqp_message message = {0};
    struct amqp_method method;
    if (!amqp_command_read_properties(publish, &message) ||
        !amqp_method_read(amqp_command_method(publish), &method)) {
        return false;
    }
    message.exchange = method.exchange;
    message.key = method.key;
    struct amqp_route route = amqp_routes_find(routing->routes, client->gateway.session->namespace_,
                                               method.exchange, &message, publish->sending.lot);
    for (size_t i = 0; i < route.target_count; i++) {
        if (chain_producers_have_trouble(routing->producers, &route.targets[i].stream->id)) {
            return true;
        }
    }
    return false;
}

bool amqp_forecast_is_blocked(const struct amqp_client *client)
{
    const struct session *session = client->gateway.session;
    if (client->input.missing_bytes == 0 ||
        !chain_producers_have_trouble(client->amqp->routing.producers, NULL)) {
        return false;
    }
    if (stored_is_full(session->frontd->stored, session->namespace_)) {
        return true;
    }
    HASH64_EACH (const struct amqp_command, publish, client->input.incomplete) {
        if (publish->header_size != 0 && has_troubled_target(client, publish)) {
            return true;
        }
    }
    return false;
}
