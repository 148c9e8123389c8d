/* vhosts: the caller's vhosts, and their policies. A vhost is a namespace that has a stream or an
 * exchange, or that the caller's user belongs to or has rules for. */
#include "frontd/amqp/monitor/private.h"

#include "common/access/amqp_users.h"
#include "common/base/err.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_policy.h"
#include "common/gateways/amqp_queue.h"

#include "frontd/amqp/core/amqp.h"
#include "frontd/rgp/handle.h"
#include "frontd/session/auth.h"
#include "frontd/session/namespace_choice.h"

void vhosts_put_all(struct manage_call *call, struct buf *namespaces)
{
    const struct session *session = manage_session(call);
    const Railgun__User *user =
        users_find(catalog_users(manage_catalog(call)), span_or_empty(session->who.user));
    if (user != NULL && !manage_has(call, ACCESS_OPERATE)) {
        amqp_user_put_namespaces(user, namespaces);
        return;
    }
    size_t count = 0;
    struct list_item_view *all = namespaces_find(session, &count);
    buf_printf(namespaces, "%s\n", buf_text(&call->home));
    for (const struct list_item_view *use = all; use < all + count; use++) {
        if ((use->streams + use->exchanges != 0 || use->hides_streams) &&
            !span_equal(use->name, buf_span(&call->home))) {
            buf_append(namespaces, use->name);
            buf_append_byte(namespaces, '\n');
        }
    }
    mem_free(all);
}

void vhosts_put_name(const struct manage_call *call, struct span namespace_, struct buf *out)
{
    amqp_export_vhost_name(out, namespace_, buf_span(&call->home));
}

bool vhosts_enter(struct manage_call *call, struct span namespace_)
{
    struct session *session = manage_session(call);
    LOCAL_BUF(name);
    buf_set(&name, namespace_);
    int error = span_equal(namespace_, session->namespace_)
                    ? 0
                    : auth_choose_namespace(session, buf_text(&name));
    if (error != 0) {
        manage_refuse(call, error == ERR_QUOTA ? 503 : 401, "cannot use the namespace %s: %s",
                      buf_text(&name), err_text(error));
        return false;
    }
    buf_reset(&call->vhost);
    vhosts_put_name(call, buf_span(&name), &call->vhost);
    return true;
}

bool vhost_exists(const struct manage_call *call)
{
    struct span namespace_ = manage_session(call)->namespace_;
    const struct span all = span_of("");
    return !manage_has(call, ACCESS_OPERATE) || span_equal(namespace_, buf_span(&call->home)) ||
           catalog_next_stream(manage_catalog(call), namespace_, all, all) != NULL ||
           catalog_next_exchange(manage_catalog(call), namespace_, all, all) != NULL;
}

struct span vhost_settings(const struct manage_call *call)
{
    const struct catalog_stream *relay =
        session_stream(manage_session(call), span_of(AMQP_RELAY_STREAM));
    struct span gateway = relay != NULL ? stream_spec_view(relay->spec).gateway : span_of("");
    return amqp_relay_is_marked(gateway) ? gateway : span_of("");
}

bool vhosts_source(struct manage_call *call)
{
    struct stats stats = {0};
    if (!listing_wants(call, buf_span(&call->vhost))) {
        return true;
    }
    json_t *item = amqp_export_vhost(buf_span(&call->vhost), vhost_settings(call));
    value_set(item, "description", json_string(""));
    value_set(item, "tags", json_array());
    value_set(item, "tracing", json_false());
    if (listing_needs(call, "message")) {
        queues_add_stats(call, &stats);
        stats_put_lengths(&stats, item);
        stats_put_traffic(&stats, item);
    }
    listing_add(call, item);
    return true;
}

/* --- policies --- */

json_t *vhost_put_policy(const struct manage_call *call, const struct amqp_declared *object,
                         json_t *item)
{
    LOCAL_BUF(room);
    if (!listing_needs(call, "policy")) {
        return json_object();
    }
    struct amqp_policy_match match = amqp_policies_match(amqp_shared_of(call->web->frontd).policies,
                                                         vhost_settings(call), object, &room);
    if (match.name.size != 0) {
        value_set(item, "policy", value_of_text(match.name));
    }
    if (match.operators_name.size != 0) {
        value_set(item, "operator_policy", value_of_text(match.operators_name));
    }
    return value_of_table(match.definition);
}

static bool list_policies(struct manage_call *call, bool are_operators)
{
    LOCAL_BUF(room);
    struct span rest = auth_sees(manage_session(call), span_of(AMQP_RELAY_STREAM))
                           ? vhost_settings(call)
                           : span_of("");
    for (struct amqp_policy policy; amqp_policy_next(&rest, &room, &policy);) {
        if (policy.is_operators == are_operators && listing_wants(call, policy.name)) {
            listing_add(call, amqp_export_policy(buf_span(&call->vhost), &policy, call->is_export));
        }
    }
    return true;
}

bool policies_source(struct manage_call *call)
{
    return list_policies(call, false);
}

bool operator_policies_source(struct manage_call *call)
{
    return list_policies(call, true);
}
