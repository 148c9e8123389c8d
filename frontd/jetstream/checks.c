/* checks: gives jet_check what the catalogue knows about a request, and sends its refusal. */
#include "frontd/jetstream/private.h"

#include "common/gateways/jet_check.h"

#include "frontd/session/auth.h"

bool jet_may_manage(const struct jet_call *call)
{
    struct rules_wish wish = {ACCESS_MANAGE, RULES_STREAM, buf_span(&call->stream), {0}};
    return auth_may(call->jet->session, &wish);
}

static bool is_allowed(struct jet_call *call, const struct jet_check *check)
{
    if (check->code != 0) {
        jet_refuse(call, check->code, buf_text(check->problem));
    }
    return check->code == 0;
}

static uint64_t limit_of(const struct jet_object *stream, const char *name)
{
    LOCAL_OBJECT(limits);
    (void) jet_object_read(&limits, jet_json(stream, "consumer_limits")); /* it was checked */
    return jet_number(&limits, name) != 0 ? jet_number(&limits, name) : UINT64_MAX;
}

static bool has_consumer_above(const struct jet_call *call, const char *name, uint64_t limit)
{
    const struct span none = {0};
    struct span stream = buf_span(&call->stream);
    const struct catalog_group *group = NULL;
    while ((group = catalog_next_group(call->jet->frontd->catalog, call->jet->session->namespace_,
                                       group != NULL ? stream : none,
                                       group != NULL ? group->name : none, stream, none)) != NULL) {
        LOCAL_OBJECT(config);
        jet_settings_read(&config, GATEWAY_GROUP, group->spec);
        if (jet_number(&config, name) > limit) {
            return true;
        }
    }
    return false;
}

/* The consumers of other users inherit these limits, and inactive_threshold deletes them. */
static bool allows_limit(struct jet_call *call, struct span json, const char *name)
{
    LOCAL_OBJECT(wanted);
    LOCAL_OBJECT(stored);
    (void) jet_object_read(&wanted, json); /* it was checked */
    jet_stream_settings(call, &stored);
    bool is_lower = limit_of(&wanted, name) < limit_of(&stored, name);
    if (is_lower && !jet_may_manage(call)) {
        jet_refuse(call, JET_BAD_REQUEST, "no permission: lower consumer_limits need manage");
    } else if (is_lower && has_consumer_above(call, name, limit_of(&wanted, name))) {
        jet_refuse(call, JET_NOT_UPDATED, "a consumer exceeds these consumer_limits");
    } else {
        return true;
    }
    return false;
}

bool jet_stream_allows(struct jet_call *call, struct span json, bool is_update)
{
    LOCAL_BUF(name);
    LOCAL_BUF(problem);
    jet_show_name(&name, buf_span(&call->stream), false);
    struct jet_check check = {.name = buf_span(&name),
                              .json = json,
                              .has_level = jet_has_level(call->jet, CLUSTER_LEVEL_SIZES),
                              .problem = &problem};
    jet_check_stream(&check);
    return is_allowed(call, &check) &&
           (!is_update || (allows_limit(call, json, "inactive_threshold") &&
                           allows_limit(call, json, "max_ack_pending")));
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
    LOCAL_BUF(problem);
    jet_stream_settings(call, &stream);
    jet_show_name(&name, buf_span(&call->group), true);
    struct jet_check check = {
        .name = buf_span(&name),
        .json = jet_json(request, "config"),
        .has_level = jet_has_level(call->jet, CLUSTER_LEVEL_SIZES),
        .limits = jet_json(&stream, "consumer_limits"),
        .old = old != NULL ? old->spec : span_of(""),
        .is_update = old != NULL && !span_is(jet_text(request, "action"), "create"),
        .is_pedantic = jet_flag(request, "pedantic"),
        .problem = &problem,
    };
    jet_check_group(&check, config);
    /* earlier releases have stored consumers with two names */
    return (old != NULL || has_own_names(call, request)) && is_allowed(call, &check);
}
