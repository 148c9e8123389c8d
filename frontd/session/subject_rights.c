/* subject_rights: see the header. Owns nothing. Must never open a stream that only another protocol
 * or the server itself writes. */
#include "frontd/session/subject_rights.h"

#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/client.view.h"
#include "common/wire/mirror.h"

enum { STREAM_VERBS = ACCESS_PUB | ACCESS_SUB | ACCESS_CONSUME | ACCESS_ENSURE | ACCESS_MANAGE };

bool subject_rights_stand_alone(const struct session *session)
{
    return session->who.rules != NULL && rules_have(session->who.rules, RULES_SUBJECT) &&
           session->outlet->checks_subjects;
}

static bool contains(struct span text, const char *part)
{
    return text.size != 0 && memmem(text.data, text.size, part, strlen(part)) != NULL;
}

/* Would Kafka's gateway or a mirror take a new stream of this name for its own? */
static bool is_reserved(struct span name)
{
    struct span topic;
    return kafka_partition_of(name, &topic) != 0 || contains(name, "._t") ||
           kafka_is_internal(name) || span_is(name, KAFKA_GROUP_SETTINGS) ||
           span_is(name, KAFKA_BROKER_STREAM) || span_begins_with(name, span_of(MIRROR_PREFIX));
}

uint32_t subject_rights_stream_verbs(const struct catalog *catalog, struct span namespace_,
                                     struct span name)
{
    const struct catalog_stream *stream = catalog_find_stream(catalog, namespace_, name);
    if (stream == NULL) {
        return is_reserved(name) ? 0 : STREAM_VERBS;
    }
    bool is_open = stream_spec_view(stream->spec).subjects.size != 0 ||
                   gateway_setting(GATEWAY_STREAM, stream->spec, JET_SETTING_CONFIG).size != 0;
    return is_open ? STREAM_VERBS : 0;
}

const char *subject_rights_problem(const struct session *session, struct span subject)
{
    const struct rules_wish wish = {ACCESS_PUB, RULES_SUBJECT, subject, {0}};
    const char *reason = NULL;
    if (!subject_rights_apply(session)) {
        return NULL;
    }
    if (subject.size == 0 || subject.data[subject.size - 1] == '.' || contains(subject, "..")) {
        return "the subject has an empty word";
    }
    if (rules_allow(session->who.rules, session->who.verbs, &wish, &reason)) {
        return NULL;
    }
    return reason != NULL ? reason : "no rule allows it";
}

bool subject_rights_cover(const struct session *session, struct span subject)
{
    const struct rules_wish wish = {ACCESS_PUB, RULES_SUBJECT, subject, {0}};
    return !subject_rights_apply(session) ||
           rules_reach(session->who.rules, session->who.verbs, &wish, NULL) == RULES_ALL;
}
