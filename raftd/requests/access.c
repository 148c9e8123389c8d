/* access: BUS_CATALOG_ACCESS: changes of users, their roles and tokens. frontd has checked
 * that the client may make them. */
#include "raftd/requests/handle.h"

#include "common/access/binding.h"
#include "common/access/denials.h"
#include "common/access/guest_rules.h"
#include "common/access/rules_advice.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/client.view.h"
#include "common/wire/message.h"
#include "raftd/base/level.h"
#include "raftd/base/raftd.h"

static const char KEY[] = "users"; /* of the changes that leave all rules as they are */

/* Returns 0, or ERR_UNSUPPORTED if the binding needs a higher level. `binding` may be NULL. */
static int check_level(const struct catalog *catalog, const Railgun__UserBinding *binding,
                       struct buf *detail)
{
    if (binding != NULL && binding->account != NULL) {
        return level_need_seven(catalog, BINDING_OF_LEVEL_7, detail);
    }
    if (binding != NULL && binding_kind_of(span_or_empty(binding->name), NULL) == BINDING_CLAIM) {
        return level_need_seven(catalog, BINDING_CLAIM_OF_LEVEL_7, detail);
    }
    return 0;
}

/* Returns the error with which the catalogue would refuse the request now, or 0. A refused request
 * stays out of the log. */
static int access_try(const struct catalog *catalog, const Railgun__Access *request,
                      struct buf *problem)
{
    LOCAL_BUF(change);
    const char *detail = NULL;
    int error = users_decide(catalog_users(catalog), request, clock_real_us(),
                             catalog_level(catalog), &change, &detail);
    if (error != 0) {
        buf_append_text(problem, detail);
    }
    return error;
}

/* The first `topic:` rule that was evidently meant for a stream, or NULL. */
static const char *find_mistaken(const struct catalog *catalog, const Railgun__User *user,
                                 const struct rules *rules, struct buf *flaw)
{
    const struct catalog_stream *stream;
    LOCAL_BUF(spec);
    for (size_t cursor = 0; (stream = catalog_next_stream(catalog, &cursor)) != NULL;) {
        if (!span_is(catalog_stream_namespace(stream), or_empty(user->namespace_))) {
            continue;
        }
        buf_reset(&spec);
        VIEW_WRITE(&spec, stream_spec,
                   .subjects = span_of(spec_text(&stream->spec, SPEC_STREAM_SUBJECTS)),
                   .gateway = span_of(spec_text(&stream->spec, SPEC_STREAM_GATEWAY)));
        const char *rule =
            rules_mistaken_for(rules, user_verbs(user), span_of(stream->name), buf_span(&spec));
        if (rule != NULL) {
            struct span topic;
            (void) kafka_partition_of(span_of(stream->name), &topic); /* any partition */
            buf_printf(flaw,
                       "it does not apply to the stream '%.*s': for streams, Kafka's topics and "
                       "AMQP's queues, write stream:",
                       (int) topic.size, topic.data);
            return rule;
        }
    }
    return NULL;
}

/* Refuse a rule that evidently misses its aim. Applying the request must not do that, because the
 * log has requests with such rules. */
static int check_aims(const struct catalog *catalog, const Railgun__Access *request,
                      struct buf *problem)
{
    const Railgun__User *before = users_find(catalog_users(catalog), span_or_empty(request->user));
    Railgun__User user = {MESSAGE(user), .namespace_ = request->namespace_};
    user = before != NULL ? *before : user;
    user.roles = request->roles;
    user.n_roles = request->n_roles;
    user.rules = request->rules;
    user.n_rules = request->n_rules;
    user.current_rules = true;
    if (user.n_rules == 0 || rules_problem(&user) != NULL) {
        return 0;
    }
    LOCAL_BUF(flaw);
    LOCAL_BUF(room);
    user = guest_rules_pick(&user, span_of(""), &room);
    struct rules *rules = rules_of_user(&user);
    const char *rule = NULL;
    for (size_t i = 0; flaw.size == 0 && i < user.n_rules; i++) {
        buf_append_text(&flaw, or_empty(rules_flaw(rules, user_verbs(&user), i)));
        rule = user.rules[i];
    }
    if (flaw.size == 0) {
        rule = rules_have(rules, RULES_TOPIC) ? find_mistaken(catalog, &user, rules, &flaw) : NULL;
    }
    if (rule != NULL) {
        buf_printf(problem, "rule '%s': %s", rule, buf_text(&flaw));
    }
    rules_destroy(&rules);
    return rule != NULL ? ERR_BAD_CONFIG : 0;
}

int handle_access(struct raftd *self, struct call *call)
{
    const struct catalog *catalog = raftd_catalog(self);
    Railgun__Access request = *call->access;
    Railgun__Access__Op op = request.op;
    bool sets_rules = op == RAILGUN__ACCESS__OP__SET_ROLES || op == RAILGUN__ACCESS__OP__ADD_USER;
    LOCAL_BUF(own_key);
    LOCAL_BUF(rules);
    buf_printf(&own_key, "rules of %s", or_empty(request.user));
    bool rules_are_changing = raftd_is_pending(self, buf_span(&own_key));
    if (op == RAILGUN__ACCESS__OP__SET_ROLES && rules_are_changing) {
        return call_refuse(call, ERR_OVERLOADED, "another change of the user's rules is under way");
    }
    int error = denials_keep(catalog_users(catalog), &request, &rules, &call->detail);
    if (error == 0) {
        error = check_level(catalog, request.binding, &call->detail);
    }
    for (size_t i = 0; error == 0 && i < request.n_bindings; i++) {
        error = check_level(catalog, request.bindings[i], &call->detail);
    }
    if (error == 0 && guest_rules_exist(request.rules, request.n_rules)) {
        error = level_need_seven(catalog, GUEST_RULES_OF_LEVEL_7, &call->detail);
    }
    if (error == 0 && !rules_are_changing && !raftd_is_pending(self, span_of(KEY))) {
        error = access_try(catalog, &request, &call->detail);
    }
    /* A restore brings what was saved, and lifting alone adds no rule. */
    if (error == 0 && sets_rules && !request.force && !request.has_earlier_rules) {
        error = check_aims(catalog, &request, &call->detail);
    }
    if (error == 0) {
        raftd_propose(self, RAFTD_COMMAND(.access = &request), call->ticket,
                      sets_rules ? buf_span(&own_key) : span_of(KEY));
    }
    return error;
}
