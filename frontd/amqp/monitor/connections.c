/* connections: lists the AMQP connections of all nodes, and closes one. A connection's name is
 * "ADDRESS -> ID". Must never show a caller without the role operator another user's connection. */
#include "frontd/amqp/monitor/private.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/mode.h"

#define PROTOCOL "amqp"
#define ARROW    " -> "

/* Each node lists only some hundred connections, so it gets a text that they must match. */
static struct span put_filter(const struct manage_call *call, struct buf *out)
{
    struct span name = manage_param(call, "NAME");
    /* a frontd of release 0.5.0 only searches for a part of a text */
    const char *exact = catalog_has_level(manage_catalog(call), CLUSTER_LEVEL_SEVEN) ? "user=" : "";
    if (name.data != NULL) {
        buf_append(out, str_take(&name, ' '));
    } else if (!manage_has(call, ACCESS_OPERATE)) {
        buf_printf(out, "%s%s", exact, or_empty(manage_session(call)->who.user));
    } else if (web_param(call->web, "USER") != NULL) {
        buf_printf(out, "%s%s", exact, users_name_in_path(call));
    } else {
        buf_append_text(out, PROTOCOL);
    }
    return buf_span(out);
}

void connections_ask(struct manage_call *call)
{
    LOCAL_BUF(body);
    LOCAL_BUF(filter);
    manage_session(call)->has_marked_corrs = true; /* the session ends with this call */
    VIEW_WRITE(&body, describe, .kind = RAILGUN__KIND__KIND_CONNECTIONS,
               .name = put_filter(call, &filter));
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

static void ask_to_close(struct manage_call *call, struct span id)
{
    LOCAL_BUF(body);
    manage_ask(
        call, BODY(CLUSTER),
        VIEW_WRITE(&body, cluster, .op = RAILGUN__CLUSTER__OP__CLOSE_CONNECTION, .connection = id));
}

void connection_delete(struct manage_call *call)
{
    const char *arrow = strstr(or_empty(web_param(call->web, "NAME")), ARROW);
    if (arrow == NULL) {
        manage_refuse_missing(call);
        return;
    }
    ask_to_close(call, span_of(arrow + strlen(ARROW)));
    manage_then(call, respond_closed);
}

/* Note the user's connections in the cursor's lines. A connection may end before it is closed. */
static bool on_users_connections(struct manage_call *call, const struct gateway_answer *answer)
{
    struct span body = answer->type == BODY(DESCRIBE_OK) ? answer->body : span_of("");
    VIEW_EACH (frontd_connections, frontd, describe_ok_view(body).frontds) {
        call->lacks_connections |= !frontd.has_count || frontd.count > frontd.connections.count;
        VIEW_EACH (connection_info, info, frontd.connections) {
            if (is_shown(call, &info) &&
                span_equal(users_login_of(call, info.user), manage_param(call, "USER"))) {
                buf_append(&call->cursor.lines, info.id);
                buf_append_byte(&call->cursor.lines, '\n');
            }
        }
    }
    return answer->error == 0 || answer->error == ERR_NOT_FOUND;
}

static void close_next(struct manage_call *call)
{
    struct span rest = span_after(buf_span(&call->cursor.lines), call->cursor.at);
    if (rest.size != 0) {
        ask_to_close(call, str_take(&rest, '\n'));
        call->cursor.at = call->cursor.lines.size - rest.size;
        manage_then(call, close_next);
    } else if (call->lacks_connections) {
        manage_refuse(call, 503, "a node has listed only some connections: repeat the request");
    } else {
        respond_closed(call);
    }
}

void connections_of_user_delete(struct manage_call *call)
{
    call->on_answer = on_users_connections;
    connections_ask(call);
    manage_then(call, close_next);
}
