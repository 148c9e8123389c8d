/* catalog_dead: the dead-letter stream of a group. It is created together with the group if it does
 * not exist. A dead-letter stream cannot have dead letters itself, except as may_chain says.
 * Commands of older versions have no ID for a dead-letter stream. This file is not used for them,
 * so that replaying them gives the same result as before. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/old_levels.h"
#include "raftd/spec/mirror.h"

/* Within 30 days, moving a dead letter again makes no second copy. */
#define DEAD_WINDOW_MS UINT64_C(2592000000)

static struct span dlq_name(const struct spec *spec)
{
    return span_of(spec_text(spec, SPEC_GROUP_DLQ_STREAM));
}

/* Kafka's share groups may pass records on from topic to topic. Each step needs a worker, so no
 * record can go round by itself. */
static bool may_chain(const struct catalog *self, const struct spec *group)
{
    return !old_rule_holds(OLD_DEAD_LETTERS_NEVER_CHAIN, self->mode.level) &&
           kafka_is_share_group(span_of(spec_text(group, SPEC_GROUP_GATEWAY))) &&
           group->numbers[SPEC_GROUP_DLQ_MAX_AGE] == 0 &&
           group->numbers[SPEC_GROUP_DLQ_MAX_DISTANCE] == 0;
}

/* A share group gets its settings while its workers run, so a refusal would stop them. Instead, its
 * dead letters wait until a stream takes them. */
static bool may_wait(const struct catalog *self, const struct spec *group)
{
    return may_chain(self, group) && group->numbers[SPEC_GROUP_DLQ_ON_ERROR] != 0;
}

/* Do groups of other streams send their dead letters to this stream? Such groups are always in the
 * same namespace. */
static bool is_dead_letter_stream(const struct catalog *self, struct span namespace_,
                                  struct span name, bool ignores_chains)
{
    const struct list *groups = index_dead_letters(self->index, namespace_, name);
    LIST_EACH (const struct catalog_group, group, groups, dlq_link) {
        if (group->stream->deleted_us == 0 && span_equal(dlq_name(&group->spec), name) &&
            span_equal(catalog_stream_namespace(group->stream), namespace_) &&
            !(ignores_chains && may_chain(self, &group->spec))) {
            return true;
        }
    }
    return false;
}

/* Do groups of this stream have dead letters, other than those that may chain? */
static bool has_dead_letters(const struct catalog *self, const struct catalog_stream *stream)
{
    LIST_EACH (const struct catalog_group, group, &stream->groups, link) {
        if (dlq_name(&group->spec).size > 0 && !may_chain(self, &group->spec)) {
            return true;
        }
    }
    return false;
}

/* Why the dead letters of the requested group cannot go into this stream; NULL: they can. */
static const char *dead_problem(const struct catalog *self, const struct ensure_request *request,
                                const struct catalog_stream *target, const struct spec *group)
{
    struct span name = dlq_name(group);
    if (span_equal(name, request->name)) {
        return "dlq.stream: a stream cannot hold its own dead letters";
    }
    bool chains = may_chain(self, group);
    if (!chains && is_dead_letter_stream(self, request->namespace_, request->name, true)) {
        return "dlq.stream: groups of a dead-letter stream cannot have dead letters";
    }
    if (!chains && target != NULL && has_dead_letters(self, target)) {
        return "dlq.stream: groups of that stream have dead letters, so it cannot be a dead-letter "
               "stream";
    }
    if (target != NULL && spec_removes_by_key(&target->spec)) {
        return "dlq.stream: that stream has table or per_key, so it would remove dead letters";
    }
    if (target != NULL && target->spec.numbers[SPEC_STREAM_DEDUP_MODE] == 0 &&
        self->mode.level < CLUSTER_LEVEL_SEVEN &&
        !kafka_is_share_group(span_of(spec_text(group, SPEC_GROUP_GATEWAY)))) {
        return "dlq.stream: that stream needs the deduplication optional or required, until "
               "`adminctl cluster upgrade` has raised the level to 7";
    }
    return NULL;
}

void catalog_dead_decide(const struct catalog *self, const struct ensure_request *request,
                         struct ensure_decision *decision)
{
    if (spec_removes_by_key(&request->wanted) && decision->result != ENSURE_UNCHANGED &&
        is_dead_letter_stream(self, request->namespace_, request->name, false)) {
        ensure_decision_release(decision);
        ensure_decide_error(ERR_BAD_CONFIG, "table and per_key: not for a dead-letter stream",
                            decision);
    }
    /* MODE_CHECK of a missing group fails with NOT_FOUND; if the group could not be created either,
     * the client must get that reason instead. */
    bool would_create = request->mode == ENSURE_MODE_CHECK && decision->error == ERR_NOT_FOUND;
    if (request->kind != SPEC_GROUP || (decision->error != 0 && !would_create)) {
        return;
    }
    bool acts = decision->action != ENSURE_DO_NOTHING;
    const struct spec *group = acts ? &decision->effective : &request->wanted;
    struct span name = dlq_name(group);
    bool is_asked = acts || would_create || decision->result == ENSURE_CREATED ||
                    decision->result == ENSURE_UPDATED;
    if (!is_asked || name.size == 0 || may_wait(self, group)) {
        return;
    }
    const struct catalog_stream *target = catalog_stream_of(self, request->namespace_, name);
    const char *problem = dead_problem(self, request, target, group);
    int error = problem != NULL ? ERR_BAD_CONFIG : 0;
    if (error == 0 && target == NULL && !spec_is_copied(&request->wanted)) {
        problem = catalog_streams_problem(self, request, 1);
        error = problem != NULL ? ERR_QUOTA : 0;
    }
    if (error != 0) {
        ensure_decision_release(decision);
        ensure_decide_error(error, problem, decision);
    }
}

bool catalog_dead_is_named(const struct ensure_decision *decision)
{
    return dlq_name(&decision->effective).size != 0;
}

/* A stream whose name is the mapped form of a Kafka topic's name must note the original. */
static void note_topic(struct catalog_stream *stream, const struct spec *group)
{
    char room[NAME_SIZE_MAX];
    struct span topic = label_of(span_of(spec_text(group, SPEC_GROUP_GATEWAY)),
                                 KAFKA_GROUP_PREFIX "errors.deadletterqueue.topic.name");
    if (kafka_topic_problem(topic) == NULL && kafka_is_mapped(topic, 0) &&
        span_is(kafka_partition_name(topic, 0, room), stream->name)) {
        LOCAL_BUF(line);
        label_append(&line, KAFKA_SETTING_PREFIX, span_of(KAFKA_NOTE_NAME), topic);
        spec_set_text(&stream->spec, SPEC_STREAM_GATEWAY, buf_text(&line));
    }
}

static void create(struct catalog *self, const struct ensure_request *request,
                   const struct catalog_new *fresh, const struct spec *group)
{
    struct span name = dlq_name(group);
    if (name.size == 0 || catalog_stream_of(self, request->namespace_, name) != NULL) {
        return;
    }
    struct catalog_stream *stream = catalog_stream_new(request->namespace_, name);
    stream->id = fresh->id;
    stream->log_group = self->next_log_group++;
    stream->version = 1;
    stream->created_us = fresh->now_us;
    catalog_stamp(self, &stream->changed_at);
    spec_init(&stream->spec, SPEC_STREAM);
    spec_set(&stream->spec, SPEC_STREAM_DEDUP_MODE, RAILGUN__DEDUP_SPEC__MODE__DEDUP_OPTIONAL);
    spec_set(&stream->spec, SPEC_STREAM_DEDUP_WINDOW, DEAD_WINDOW_MS);
    spec_set(&stream->spec, SPEC_STREAM_DEDUP_SHRINK_WHEN_FULL, 1);
    if (!old_rule_holds(OLD_DEAD_STREAMS_LACK_TOPIC, self->mode.level)) {
        note_topic(stream, group);
    }
    spec_fill(&stream->spec);
    catalog_stream_set_founders(stream, fresh);
    catalog_add_stream(self, stream);
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_PUT, .stream = stream});
}

void catalog_dead_create(struct catalog *self, const struct ensure_request *request,
                         const struct catalog_new *fresh, const struct ensure_decision *decision)
{
    /* For a copied group, the new stream would take the name of a copy. */
    if (request->kind == SPEC_GROUP && decision->action != ENSURE_DO_NOTHING &&
        !spec_is_copied(&decision->effective) &&
        (!may_wait(self, &decision->effective) ||
         catalog_streams_problem(self, request, 1) == NULL)) {
        create(self, request, fresh, &decision->effective);
    }
}

void catalog_dead_create_missing(struct catalog *self, const struct ensure_request *request,
                                 const struct catalog_new *fresh,
                                 const struct catalog_stream *stream)
{
    LIST_EACH (const struct catalog_group, group, &stream->groups, link) {
        struct catalog_new own = *fresh;
        for (unsigned i = 0; i < 6; i++) { /* the command has only one random ID */
            own.id.bytes[i] ^= (uint8_t) (group->id >> (8 * i));
        }
        if (spec_is_copied(&group->spec) &&
            hash64_count(self->streams_by_group) < CATALOG_STREAMS_MAX) {
            create(self, request, &own, &group->spec);
        }
    }
}
