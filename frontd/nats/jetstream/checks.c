/* checks: decides whether a client may have the stream or consumer configuration that it has sent.
 * It adds the stored settings to the rules of jet_check.h, and sends the refusal. */
#include "frontd/nats/jetstream/private.h"

#include "common/gateways/jet_check.h"
#include "common/gateways/jet_cluster.h"

#include "frontd/session/auth.h"

bool jet_may_manage(const struct jet_call *call)
{
    struct rules_wish wish = {ACCESS_MANAGE, RULES_STREAM, buf_span(&call->stream), {0}};
    return auth_may(call->jet->session, &wish);
}

static bool is_allowed(struct jet_call *call, const struct jet_check *check)
{
    if (check->refusal != JET_ACCEPTED) {
        jet_refuse(call, check->refusal, buf_text(check->hint));
    }
    return check->refusal == JET_ACCEPTED;
}

static uint64_t limit_of(const struct jet_object *stream, const char *name)
{
    LOCAL_OBJECT(limits);
    (void) jet_object_read(&limits, jet_json(stream, "consumer_limits")); /* it was checked */
    return jet_number(&limits, name) != 0 ? jet_number(&limits, name) : UINT64_MAX;
}

static void consumers_above_append(struct buf *out, const struct jet_call *call, const char *name,
                                   uint64_t limit)
{
    const struct catalog_group *group = NULL;
    while ((group = jet_next_group(call->jet, buf_span(&call->stream), group)) != NULL) {
        LOCAL_OBJECT(config);
        jet_settings_read(&config, GATEWAY_GROUP, group->spec);
        if (jet_number(&config, name) > limit) {
            buf_append_text(out, out->size != 0 ? ", " : "");
            jet_show_name(out, group->name, true);
        }
    }
}

static bool refuse(struct jet_call *call, enum jet_refusal refusal, const char *text)
{
    jet_refuse(call, refusal, text);
    return false;
}

/* The consumers of other users inherit these limits, and inactive_threshold deletes them. */
static bool allows_limit(struct jet_call *call, const struct jet_object *wanted,
                         const struct jet_object *stored, const char *name)
{
    if (limit_of(wanted, name) >= limit_of(stored, name)) {
        return true;
    }
    if (!jet_may_manage(call)) {
        return refuse(call, JET_BAD_REQUEST, "no permission: lower consumer_limits need manage");
    }
    LOCAL_BUF(hint);
    consumers_above_append(&hint, call, name, limit_of(wanted, name));
    if (hint.size == 0) {
        return true;
    }
    buf_append_text(&hint, ": a consumer exceeds these consumer_limits");
    return refuse(call, JET_CONSUMERS_ABOVE, buf_text(&hint));
}

/* A consumer of a stream with limits has no dead letters, so what it gives up would be lost. */
static bool allows_retention(struct jet_call *call, const struct jet_object *wanted)
{
    const struct catalog_group *group = NULL;
    bool is_new =
        span_is(jet_text(wanted, "retention"), "interest") && !jet_retention_is_acked(call);
    while (is_new && (group = jet_next_group(call->jet, buf_span(&call->stream), group)) != NULL) {
        LOCAL_OBJECT(config);
        jet_settings_read(&config, GATEWAY_GROUP, group->spec);
        if (jet_may_give_up(&config)) {
            return refuse(call, JET_REFUSED,
                          "a change of retention while a consumer has max_deliver" JET_UNSUPPORTED);
        }
    }
    return true;
}

/* As in nats-server, a lone node ignores a placement. A stream keeps it when the cluster grows. */
static bool allows_placement(struct jet_call *call, const struct jet_object *wanted,
                             const struct jet_object *stored)
{
    LOCAL_OBJECT(placement);
    struct span json = jet_json(wanted, "placement");
    (void) jet_object_read(&placement, json); /* it is in normal form */
    return !jet_is_clustered(call->jet) || placement.count == 0 ||
           (placement.count == 1 && span_is(jet_text(&placement, "cluster"), NATS_CLUSTER_NAME)) ||
           span_equal(json, jet_json(stored, "placement")) ||
           refuse(call, JET_TOO_FEW_NODES,
                  "nodes have no tags, and the only cluster is " NATS_CLUSTER_NAME);
}

bool jet_stream_allows(struct jet_call *call, struct span json, bool is_update)
{
    LOCAL_BUF(name);
    LOCAL_BUF(hint);
    jet_show_name(&name, buf_span(&call->stream), false);
    struct jet_check check = {.name = buf_span(&name), .json = json, .hint = &hint};
    LOCAL_OBJECT(wanted);
    LOCAL_OBJECT(stored);
    jet_check_stream(&check, &wanted);
    jet_stream_settings(call, &stored);
    return is_allowed(call, &check) && allows_placement(call, &wanted, &stored) &&
           (!is_update || (allows_retention(call, &wanted) &&
                           allows_limit(call, &wanted, &stored, "inactive_threshold") &&
                           allows_limit(call, &wanted, &stored, "max_ack_pending")));
}

/* Does the request name the same stream and consumer as its subject? */
static bool has_own_names(struct jet_call *call, const struct jet_object *request)
{
    LOCAL_OBJECT(config);
    LOCAL_BUF(stream);
    LOCAL_BUF(group);
    (void) jet_object_read(&config, jet_json(request, "config")); /* jet_check refuses it */
    jet_stream_name(&stream, jet_text(request, "stream_name"));
    jet_group_name(&group, jet_text(&config, "durable_name"));
    if (stream.size != 0 && !span_equal(buf_span(&stream), buf_span(&call->stream))) {
        jet_refuse(call, JET_OTHER_STREAM, "the subject of the request names another stream");
    } else if (group.size != 0 && !span_equal(buf_span(&group), buf_span(&call->group))) {
        jet_refuse(call, JET_OTHER_DURABLE, "durable_name differs from the consumer's name");
    } else {
        return true;
    }
    return false;
}

bool jet_consumer_allows(struct jet_call *call, const struct jet_object *request,
                         struct buf *config)
{
    const struct catalog_group *old =
        jet_find_group(call->jet, buf_span(&call->stream), buf_span(&call->group));
    LOCAL_OBJECT(stream);
    LOCAL_BUF(name);
    LOCAL_BUF(hint);
    jet_stream_settings(call, &stream);
    jet_show_name(&name, buf_span(&call->group), true);
    struct jet_check check = {
        .name = buf_span(&name),
        .json = jet_json(request, "config"),
        .limits = jet_json(&stream, "consumer_limits"),
        .old = old != NULL ? old->spec : span_of(""),
        .is_update = old != NULL && !span_is(jet_text(request, "action"), "create"),
        .is_pedantic = jet_flag(request, "pedantic"),
        .hint = &hint,
    };
    jet_check_group(&check, config);
    /* earlier releases have stored consumers with two names */
    return (old != NULL || has_own_names(call, request)) && is_allowed(call, &check);
}
