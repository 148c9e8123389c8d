/* spec_rights: see the header. Owns nothing. Must not refuse a request that would change nothing,
 * because programs ensure the same at each start. */
#include "frontd/session/spec_rights.h"

#include "common/base/err.h"
#include "common/base/label.h"
#include "common/base/topic.h"
#include "common/gateways/kafka_share.h"
#include "common/wire/client.view.h"

#include "frontd/catalog/subjects.h"
#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"
#include "frontd/session/queue_rights.h"

static bool may(const struct session *session, enum access_verb verb, struct span stream,
                struct span group)
{
    return auth_may(session, &(struct rules_wish){verb, RULES_STREAM, stream, group});
}

static const struct catalog_group *group_named(const struct session *session, struct span stream,
                                               struct span name)
{
    const struct catalog_stream *found = session_stream(session, stream);
    return catalog_find_group(session->frontd->catalog, found, name);
}

/* --- dead letters --- */

/* Do new records push older ones out of this stream? */
static bool has_size_limit(const struct session *session, struct span name)
{
    const struct catalog_stream *stream = session_stream(session, name);
    if (session->plan != NULL && hash_get(session->plan->limited, name) != NULL) {
        return true;
    }
    return stream != NULL && (stream_spec_view(stream->spec).max_bytes != 0 ||
                              stream_spec_view(stream->spec).max_records != 0);
}

static bool is_dlq_of(const struct catalog_group *group, struct span name)
{
    return group != NULL &&
           span_equal(dlq_spec_view(group_spec_view(group->spec).dlq).stream, name);
}

bool spec_names_dead_of(struct span name, struct span queue)
{
    return span_begins_with(name, queue) && span_is(span_after(name, queue.size), DEAD_SUFFIX);
}

bool spec_is_dead_of_queue(const struct catalog_stream *stream)
{
    return stream != NULL && stream->belongs_to_queue;
}

bool spec_uses_dead(struct span queue, struct span spec)
{
    struct group_spec_view group = group_spec_view(spec);
    struct dlq_spec_view dlq = dlq_spec_view(group.dlq);
    return spec_names_dead_of(dlq.stream, queue) && dlq.max_failed == 0 &&
           gateway_setting(GATEWAY_GROUP, spec, JET_SETTING_CONFIG).size != 0;
}

bool spec_is_unmarked_dead(const struct session *session, const struct catalog_stream *dead,
                           struct span queue)
{
    const struct span none = {0};
    const struct catalog_group *group = NULL;
    struct gateway_state state = gateway_state_of(GATEWAY_STREAM, dead != NULL ? dead->spec : none);
    if (dead == NULL || dead->version != 1 || state.labels.size != 0 ||
        gateway_state_is_given(&state)) {
        return false;
    }
    do {
        group = catalog_next_group(session->frontd->catalog, session->namespace_,
                                   group != NULL ? queue : none, group != NULL ? group->name : none,
                                   queue, none);
    } while (group != NULL && !spec_uses_dead(queue, group->spec));
    return group != NULL;
}

/* A consumer may keep the jobs that it gives up in the stream that belongs to its queue. */
static bool is_queues_own(const struct session *session, struct span stream, struct span group,
                          const Railgun__DlqSpec *dlq)
{
    if (dlq == NULL || !dlq->has_max_failed || dlq->max_failed != 0 ||
        !spec_names_dead_of(span_of_field(dlq->stream), stream)) {
        return false;
    }
    const struct catalog_stream *dead = session_stream(session, span_of_field(dlq->stream));
    return (spec_is_dead_of_queue(dead) ||
            (session->outlet->serves_jetstream && spec_is_unmarked_dead(session, dead, stream))) &&
           may(session, ACCESS_CONSUME, stream, group);
}

int spec_rights_check_dlq(struct session *session, const struct frame_view *view,
                          const char *stream, const char *group, const Railgun__GroupSpec *spec)
{
    const struct span none = {0};
    struct span target =
        span_of_field(spec != NULL && spec->dlq != NULL ? spec->dlq->stream : NULL);
    struct rules_wish wish = {ACCESS_ENSURE, RULES_STREAM, target, none};
    if (target.size == 0 ||
        is_queues_own(session, span_of_field(stream), span_of_field(group), spec->dlq)) {
        return 0;
    }
    /* for an Ensure, queue_rights has decided */
    if (queue_rights_feeds_relay(session, target, span_of_field(spec->dlq->note))) {
        bool is_ensure = view->field == RAILGUN__FRAME__BODY_ENSURE;
        return is_ensure ? 0 : auth_refuse(session, view, &wish, RELAY_IS_CLOSED);
    }
    if (session_is_marked(session, view->corr, SESSION_CORR_OWN) &&
        kafka_is_share_group(span_of_field(spec->gateway))) {
        return 0; /* the gateway has checked the user who gave the group this setting */
    }
    if (auth_require(session, view, &wish) != 0) {
        return FRAME_ANSWERED;
    }
    if (session->who.rules == NULL ||
        is_dlq_of(group_named(session, span_of_field(stream), span_of_field(group)), target)) {
        return 0;
    }
    wish.verb = ACCESS_PUB;
    if (!named_rules_allow(named_rules_of(session), ACCESS_PUB, &wish, NULL)) {
        return auth_refuse(session, view, &wish, "a rule denies pub for the dead-letter stream");
    }
    if (has_size_limit(session, target) && !may(session, ACCESS_PUB, target, none) &&
        !may(session, ACCESS_MANAGE, target, none)) {
        return auth_refuse(session, view, &wish,
                           "dead letters would push records out of their stream: this needs pub or "
                           "manage there");
    }
    wish = (struct rules_wish){ACCESS_CONSUME, RULES_STREAM, span_of_field(stream),
                               span_of_field(group)};
    uint32_t reading = ACCESS_SUB | ACCESS_CONSUME;
    if ((named_rules_verbs(named_rules_of(session), session->who.verbs, target) & reading) != 0 &&
        !auth_may(session, &wish) && !may(session, ACCESS_SUB, wish.name, none)) {
        return auth_refuse(session, view, &wish,
                           "the user may read the dead-letter stream, but not the group's stream");
    }
    return 0;
}

/* --- push consumers --- */

/* Whoever may set up all streams does that for others, and needs no right for their topics. */
static bool may_deliver_to(const struct session *session, struct span topic)
{
    const struct rules_wish reads = {ACCESS_SUB, RULES_TOPIC, topic, {0}};
    const struct rules_wish writes = {ACCESS_PUB, RULES_TOPIC, topic, {0}};
    const struct named_rules rules = named_rules_of(session);
    uint32_t verbs = session->who.verbs;
    if ((verbs & ACCESS_ENSURE) != 0 || may(session, ACCESS_ENSURE, span_of("#"), span_of(""))) {
        verbs |= ACCESS_SUB;
    }
    return named_rules_allow(rules, verbs, &reads, NULL) || auth_may(session, &writes) ||
           named_rules_is_open_inbox(rules, &reads);
}

/* `lines` are settings or labels. `group` is NULL if it is new. */
static int check_deliver_subject(struct session *session, const struct frame_view *view,
                                 const struct catalog_group *group, const char *lines)
{
    LOCAL_OBJECT(wanted);
    LOCAL_OBJECT(stored);
    /* the gateway, too, uses what it can read */
    (void) jet_object_read(&wanted, label_of(span_of_field(lines), JET_SETTING_CONFIG));
    jet_settings_read(&stored, GATEWAY_GROUP, group != NULL ? group->spec : span_of(""));
    struct span subject = jet_text(&wanted, "deliver_subject");
    if (subject.size == 0 || span_equal(subject, jet_text(&stored, "deliver_subject"))) {
        return 0;
    }
    struct span key;
    const struct named_rules rules = named_rules_of(session);
    struct rules_wish wish = {ACCESS_SUB, RULES_TOPIC, topic_split_inbox(subject, &key), {0}};
    if (!may_deliver_to(session, wish.name)) {
        return auth_refuse(session, view, &wish,
                           "deliver_subject: this needs sub or pub for that topic");
    }
    wish.verb = ACCESS_PUB;
    if (named_rules_deny_stored(rules, ACCESS_PUB, subject) ||
        (!topic_is_inbox(wish.name) && !named_rules_allow(rules, ACCESS_PUB, &wish, NULL))) {
        return auth_refuse(session, view, &wish, "deliver_subject: a rule denies pub there");
    }
    return 0;
}

int spec_rights_check_delivery(struct session *session, const struct frame_view *view,
                               const char *stream, const char *group,
                               const Railgun__GroupSpec *spec)
{
    if (spec == NULL || session->who.rules == NULL) {
        return 0;
    }
    const struct catalog_group *found =
        group_named(session, span_of_field(stream), span_of_field(group));
    int result = check_deliver_subject(session, view, found, spec->gateway);
    return result != 0 ? result : check_deliver_subject(session, view, found, spec->labels);
}

/* --- changes that need `manage` --- */

static const char *stream_problem(const struct catalog_stream *stream,
                                  const Railgun__StreamSpec *spec, uint64_t version)
{
    if (stream == NULL || spec == NULL || version < stream->version) {
        return NULL;
    }
    if (spec->has_restoring && !spec->restoring && stream_spec_view(stream->spec).restoring) {
        return "ending a restore needs manage";
    }
    if (spec->awaits != NULL && !span_is(stream_spec_view(stream->spec).awaits, spec->awaits)) {
        return "beginning or ending a hold needs manage";
    }
    return version > stream->version && spec->has_delete_grace_ms &&
                   spec->delete_grace_ms < stream_spec_view(stream->spec).delete_grace_ms
               ? "a shorter delete_grace_ms needs manage"
               : NULL;
}

/* 0 is no limit. */
static bool is_lowered(uint64_t current, uint64_t wanted)
{
    return wanted != 0 && (current == 0 || wanted < current);
}

static bool is_share(const Railgun__GroupSpec *spec)
{
    return kafka_is_share_group(
        span_of_field(spec->gateway != NULL ? spec->gateway : spec->labels));
}

static const char *group_problem(const struct session *session, const struct catalog_group *group,
                                 const Railgun__GroupSpec *spec, uint64_t version)
{
    if (group == NULL || spec == NULL || version <= group->version) {
        return NULL;
    }
    struct group_spec_view current = group_spec_view(group->spec);
    struct dlq_spec_view dlq = dlq_spec_view(current.dlq);
    struct span target = span_of_field(spec->dlq != NULL ? spec->dlq->stream : NULL);
    if (target.size != 0 && !is_dlq_of(group, target) &&
        !is_queues_own(session, group->stream, group->name, spec->dlq)) {
        return "a new dlq.stream takes messages from the group: this needs manage";
    }
    if (spec->dlq != NULL && (is_lowered(dlq.max_failed, spec->dlq->max_failed) ||
                              is_lowered(dlq.max_age_ms, spec->dlq->max_age_ms) ||
                              is_lowered(dlq.max_distance, spec->dlq->max_distance))) {
        return "a lower dlq.max_failed, dlq.max_age_ms or dlq.max_distance takes messages from the "
               "group: this needs manage";
    }
    if (spec->dlq != NULL && is_lowered(dlq.ready_below, spec->dlq->ready_below)) {
        return "a lower dlq.ready_below takes messages from the group: this needs manage";
    }
    if (current.queue && dlq.stream.size != 0 && spec->dlq != NULL && spec->dlq->stream != NULL &&
        target.size == 0) {
        return "a queue without dlq.stream discards messages that fail: this needs manage";
    }
    bool clears_dlq = spec->dlq != NULL && spec->dlq->stream != NULL && target.size == 0;
    if (kafka_is_share_group(gateway_state_of(GATEWAY_GROUP, group->spec).settings)
            ? clears_dlq && dlq.stream.size != 0
            : is_share(spec)) {
        return "a share group without dlq.stream discards messages that fail: this needs manage";
    }
    struct span filter = span_of_field(spec->filter);
    if (filter.size != 0 && !span_equal(filter, current.filter)) {
        return "a new filter takes messages from the group: this needs manage";
    }
    return is_lowered(current.inactive_ttl_ms, spec->inactive_ttl_ms)
               ? "a shorter inactive_ttl_ms may delete the group: this needs manage"
               : NULL;
}

int spec_rights_check_change(struct session *session, const struct frame_view *view,
                             const Railgun__Ensure *ensure)
{
    struct rules_wish wish = {ACCESS_MANAGE, RULES_STREAM, span_of(ensure->name), {0}};
    uint64_t version = ensure->has_version ? ensure->version : 1;
    const char *problem = NULL;
    if (ensure->mode == RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY) {
        return 0;
    }
    if (!catalog_is_known(session->frontd->catalog)) {
        return frame_refuse(session, view, ERR_NO_QUORUM, "raftd is not reachable");
    }
    if (ensure->kind == RAILGUN__KIND__KIND_STREAM) {
        problem = ensure->one_replica
                      ? "one_replica needs manage"
                      : stream_problem(session_stream(session, wish.name), ensure->stream, version);
    } else if (ensure->kind == RAILGUN__KIND__KIND_GROUP) {
        wish.group = span_of(ensure->group);
        problem = group_problem(session, group_named(session, wish.name, wish.group),
                                ensure->group_spec, version);
    }
    return problem != NULL ? auth_refuse(session, view, &wish, problem) : 0;
}

int spec_rights_check_subjects(struct session *session, const struct frame_view *view,
                               const Railgun__StreamSpec *spec)
{
    const char *rest = spec != NULL && spec->subjects != NULL ? spec->subjects : "";
    while (rest[0] != '\0' && session->who.rules != NULL) {
        struct rules_wish wish = {
            ACCESS_SUB, RULES_TOPIC, span_make(rest, strcspn(rest, " ")), {0}};
        if (topic_check_matcher(wish.name) != NULL) {
            break; /* raftd refuses it */
        }
        if (auth_require(session, view, &wish) != 0) {
            return FRAME_ANSWERED;
        }
        const char *denial = named_rules_given_up_denial(named_rules_of(session), wish.name);
        if (denial != NULL && subjects_find_all(catalog_subjects(session->frontd->catalog),
                                                session->namespace_, wish.name) == NULL) {
            return auth_refuse(session, view, &wish, denial);
        }
        rest += wish.name.size + (rest[wish.name.size] == ' ');
    }
    return 0;
}
