/* connections: lists the AMQP connections of all nodes, and closes one. A connection's name is
 * "ADDRESS -> ID". Must never show a caller without the role operator another user's connection. */
#include "frontd/amqp/monitor/private.h"

#include "common/base/clock.h"
#include "common/base/str.h"

#define PROTOCOL "amqp"
#define ARROW    " -> "

void connections_ask(struct manage_call *call)
{
    LOCAL_BUF(body);
    struct session *session = manage_session(call);
    struct span name = manage_param(call, "NAME");
    /* Each node lists only some hundred connections, so it gets a text that they must contain. */
    struct span text = name.data != NULL                  ? str_take(&name, ' ')
                       : manage_has(call, ACCESS_OPERATE) ? span_of(PROTOCOL)
                                                          : span_or_empty(session->who.user);
    session->has_marked_corrs = true; /* the session ends with this call */
    VIEW_WRITE(&body, describe, .kind = RAILGUN__KIND__KIND_CONNECTIONS, .name = text);
    (void) gateway_ask(&call->frames, 0, SESSION_CORR_OWN, BODY(DESCRIBE), buf_span(&body));
}

static bool is_shown(const struct manage_call *call, const struct connection_info_view *info)
{
    const struct session *session = manage_session(call);
    return span_is(info->protocol, PROTOCOL) &&
           (manage_has(call, ACCESS_OPERATE) || span_is(info->user, or_empty(session->who.user))) &&
           (web_param(call->web, "VHOST") == NULL ||
            span_equal(info->namespace_, session->namespace_));
}

uint64_t connections_count(const struct manage_call *call, struct span answer)
{
    uint64_t count = 0;
    VIEW_EACH (frontd_connections, frontd, describe_ok_view(answer).frontds) {
        VIEW_EACH (connection_info, info, frontd.connections) {
            count += is_shown(call, &info);
        }
        if (manage_has(call, ACCESS_OPERATE) && frontd.count > frontd.connections.count) {
            count += frontd.count - frontd.connections.count;
        }
    }
    return count;
}

static void add(struct manage_call *call, uint32_t node, const struct connection_info_view *info)
{
    LOCAL_BUF(name);
    LOCAL_BUF(vhost);
    struct span user = users_login_of(call, info->user);
    struct span only = manage_param(call, "USER");
    buf_append(&name, info->address);
    buf_append_text(&name, ARROW);
    buf_append(&name, info->id);
    if ((only.data != NULL && !span_equal(only, user)) || !listing_wants(call, buf_span(&name))) {
        return;
    }
    struct span host = info->address;
    uint64_t port = 0;
    while (host.size != 0 && host.data[--host.size] != ':') {
    }
    (void) str_to_u64(span_after(info->address, host.size + (host.size != 0)), &port); /* or 0 */
    vhosts_put_name(call, info->namespace_, &vhost);
    listing_add(call,
                json_pack("{so so so so so so ss ss ss sb so so s{so}}", "name",
                          value_of_text(buf_span(&name)), "user", value_of_text(user), "vhost",
                          value_of_text(buf_span(&vhost)), "node", probes_node_name(node),
                          "peer_host", value_of_text(host), "peer_port", value_of_number(port),
                          "protocol", "AMQP 0-9-1", "type", "network", "state", "running", "ssl",
                          info->encrypted, "connected_at",
                          value_of_number(clock_real_us() / 1000 - info->age_ms),
                          "user_provided_name", value_of_text(info->client), "client_properties",
                          "connection_name", value_of_text(info->client)));
}

static bool on_connections(struct manage_call *call, const struct gateway_answer *answer)
{
    if (answer->error != 0) {
        return false;
    }
    VIEW_EACH (frontd_connections, frontd, describe_ok_view(answer->body).frontds) {
        VIEW_EACH (connection_info, info, frontd.connections) {
            if (is_shown(call, &info)) {
                add(call, frontd.node, &info);
            }
        }
    }
    return true;
}

bool connections_source(struct manage_call *call)
{
    call->on_answer = on_connections;
    connections_ask(call);
    return true;
}

static void respond_closed(struct manage_call *call)
{
    manage_respond(call, 204, NULL);
}

void connection_delete(struct manage_call *call)
{
    LOCAL_BUF(body);
    const char *arrow = strstr(or_empty(web_param(call->web, "NAME")), ARROW);
    if (arrow == NULL) {
        manage_refuse_missing(call);
        return;
    }
    manage_ask(call, BODY(CLUSTER),
               VIEW_WRITE(&body, cluster, .op = RAILGUN__CLUSTER__OP__CLOSE_CONNECTION,
                          .connection = span_of(arrow + strlen(ARROW))));
    manage_then(call, respond_closed);
}
