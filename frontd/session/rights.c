/* rights: what a client may do. The functions are declared in auth.h. */
#include "common/access/acls.h"
#include "common/base/err.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/folded.h"
#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_topic.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/client.view.h"

#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/session/inboxes.h"
#include "frontd/session/named_rules.h"
#include "frontd/session/first_partition.h"

int auth_refuse(struct session *session, const struct frame_view *view,
                const struct rules_wish *wish, const char *reason)
{
    audit_denial(session, wish, reason);
    return frame_refuse(session, view, ERR_DENIED, reason);
}

int auth_require_verb(struct session *session, const struct frame_view *view, enum access_verb verb)
{
    char reason[64];
    char detail[128];
    if ((session->who.verbs & verb) != 0) {
        return 0;
    }
    (void) snprintf(reason, sizeof(reason), "this needs the role %s", role_with(verb));
    (void) snprintf(
        detail, sizeof(detail), "%s: %s",
        protobuf_c_message_descriptor_get_field(&railgun__frame__descriptor, view->field)->name,
        reason);
    audit_denial(session, NULL, detail);
    return frame_refuse(session, view, ERR_DENIED, reason);
}

bool auth_may(const struct session *session, const struct rules_wish *wish)
{
    struct rules_wish real = *wish;
    if (wish->kind == RULES_STREAM && session->has_marked_corrs) {
        real.name = session_real_name(session, wish->name);
    }
    return named_rules_allow(named_rules_of(session), session->who.verbs, &real, NULL);
}

bool auth_is_reserved(const struct session *session, enum rules_kind kind, struct span name)
{
    return named_rules_is_reserved(named_rules_of(session), kind, name);
}

/* Why the client may not do this; NULL: it may. Valid until the next call. `written` may be empty:
 * see rules_allow_written. */
static const char *wish_problem(const struct session *session, const struct rules_wish *wish,
                                struct span written)
{
    static char detail[64];
    const char *reason = NULL;
    if (wish->kind == RULES_STREAM && span_is(wish->name, KAFKA_TXN_TABLE) &&
        (wish->verb & (ACCESS_PUB | ACCESS_ENSURE | ACCESS_MANAGE)) != 0 &&
        (session->who.verbs & ACCESS_OPERATE) == 0) {
        return "only operators may change the state of Kafka's transactions";
    }
    if (wish->kind == RULES_STREAM &&
        (span_is(wish->name, KAFKA_GROUP_SETTINGS) || span_is(wish->name, KAFKA_BROKER_STREAM)) &&
        (wish->verb & (ACCESS_PUB | ACCESS_CONSUME | ACCESS_ENSURE | ACCESS_MANAGE)) != 0 &&
        (session->who.verbs & ACCESS_OPERATE) == 0) {
        return "only operators may change the stored settings of Kafka's groups and brokers";
    }
    if (wish->kind == RULES_TOPIC && session->who.rules != NULL && folded_has_hash(wish->name)) {
        return "the topic stands for a longer subject, so rules cannot judge it";
    }
    if (named_rules_allow_written(named_rules_of(session), session->who.verbs, wish, written,
                                  &reason)) {
        return NULL;
    }
    if (session->who.rules != NULL || reason != NULL) {
        return reason != NULL ? reason : "no rule allows it";
    }
    (void) snprintf(detail, sizeof(detail), "this needs the role %s", role_with(wish->verb));
    return detail;
}

int auth_require(struct session *session, const struct frame_view *view,
                 const struct rules_wish *wish)
{
    const char *problem = wish_problem(session, wish, span_of(""));
    return problem != NULL ? auth_refuse(session, view, wish, problem) : 0;
}

static bool allows_or_logs(const struct session *session, const struct rules_wish *wish)
{
    const char *problem = wish_problem(session, wish, span_of(""));
    if (problem != NULL) {
        audit_denial(session, wish, problem);
    }
    return problem == NULL;
}

bool auth_still_allows(const struct session *session, enum access_verb verb, struct span stream,
                       struct span group)
{
    struct rules_wish wish = {.verb = verb, .kind = RULES_STREAM, .name = stream, .group = group};
    return allows_or_logs(session, &wish);
}

static bool judge_foreign(const struct session *session, enum access_verb verb,
                          enum rules_kind kind, struct span name, bool logs)
{
    LOCAL_BUF(native);
    if (kind == RULES_STREAM && amqp_name_is_derived(name)) { /* it may lead to that partition */
        buf_append(&native, name);
    } else if (name.size != 0) {
        amqp_name_encode(&native, name);
    }
    if (verb == ACCESS_FREE) {
        return auth_sees(session, buf_span(&native));
    }
    bool is_group = kind == RULES_STREAM && verb == ACCESS_CONSUME;
    const struct rules_wish wish = {verb, kind, buf_span(&native),
                                    span_of(is_group ? AMQP_GROUP : "")};
    const char *problem =
        wish_problem(session, &wish, span_equal(name, wish.name) ? span_of("") : name);
    if (problem != NULL && logs) {
        audit_denial(session, &wish, problem);
    }
    return problem == NULL;
}

bool auth_may_foreign(const struct session *session, enum access_verb verb, enum rules_kind kind,
                      struct span name)
{
    return judge_foreign(session, verb, kind, name, false);
}

bool auth_allows_foreign(const struct session *session, enum access_verb verb, enum rules_kind kind,
                         struct span name)
{
    return judge_foreign(session, verb, kind, name, true);
}

bool auth_allows_dead_letters(const struct session *session, struct span exchange, bool has_key,
                              struct span key)
{
    if (exchange.size != 0) {
        return auth_allows_foreign(session, ACCESS_PUB, RULES_EXCHANGE, exchange);
    }
    return has_key ? key.size == 0 || auth_allows_foreign(session, ACCESS_PUB, RULES_STREAM, key)
                   : auth_still_allows(session, ACCESS_PUB, span_of("#"), span_of(""));
}

bool auth_allows_topic(const struct session *session, enum access_verb verb, struct span matcher)
{
    if (session->who.rules == NULL && (session->who.verbs & verb) != 0) {
        return true;
    }
    struct rules_wish wish = {.verb = verb, .kind = RULES_TOPIC, .name = matcher};
    if (verb == ACCESS_SUB && !folded_has_hash(matcher) &&
        rules_reach(session->who.rules, session->who.verbs, &wish, NULL) != RULES_NONE) {
        return true; /* denied topics are left out at delivery (switch/sieve.h) */
    }
    return inboxes_is_open(session, verb, matcher) || allows_or_logs(session, &wish);
}

bool auth_allows_routed(const struct session *session, enum access_verb verb, struct span matcher)
{
    return (session->who.rules != NULL && folded_has_hash(matcher) &&
            session->outlet->checks_subjects) ||
           auth_allows_topic(session, verb, matcher);
}

bool auth_sees(const struct session *session, struct span stream)
{
    return session->who.rules == NULL ||
           auth_may(session, &(struct rules_wish){
                                 acl_verb(ACCESS_FREE, ACL_DESCRIBE), RULES_STREAM, stream, {0}});
}

bool auth_sees_exchange(const struct session *session, const struct catalog_exchange *exchange)
{
    const struct identity *who = &session->who;
    struct exchange_spec_view spec = exchange_spec_view(exchange->spec);
    if (who->rules == NULL || spec.gateway.size + line_set_size(exchange->bindings) == 0) {
        return true;
    }
    /* A mirror's user only reads. */
    bool reads = (who->verbs & ACCESS_SUB) != 0 ||
                 named_rules_read_relay(named_rules_of(session), who->verbs);
    uint32_t verbs = (who->verbs & ~(uint32_t) ACCESS_SUB) | (reads ? ACCESS_CONSUME : 0);
    for (uint32_t verb = ACCESS_PUB; verb <= ACCESS_MANAGE; verb <<= 1) {
        const struct rules_wish wish = {verb, RULES_EXCHANGE, exchange->name, {0}};
        if (rules_allow_stream(who->rules, verbs, &wish, exchange->spec, NULL)) {
            return true;
        }
    }
    return false;
}

int auth_require_look(struct session *session, const struct frame_view *view, struct span stream)
{
    const struct rules_wish wish = {ACCESS_FREE, RULES_STREAM, stream, {0}};
    return auth_sees(session, stream)
               ? 0
               : auth_refuse(session, view, &wish, "no rule is about this stream");
}
