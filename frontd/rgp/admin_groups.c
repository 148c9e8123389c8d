/* admin_groups: what a pause or a seek needs in a Kafka topic. A Kafka group exists only in the
 * partitions for which it has committed. In the others, its members would start as their own
 * settings say, usually at the end. So the group is added there first. Must never change the
 * settings or the position of a group that has one. */
#include "frontd/rgp/admin.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/kafka_definitions.h"
#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/client.view.h"

#include "frontd/rgp/list_topics.h"

#define OP(name) RAILGUN__GROUP_CONTROL__OP__##name

enum { KEEP_MS = 7 * 86400000 }; /* as for Kafka's commits */

static bool is_share_group(const struct catalog_group *group)
{
    return group != NULL && kafka_is_share_group(group_spec_view(group->spec).gateway);
}

const char *admin_kafka_problem(const struct session *session, uint32_t type, uint32_t op,
                                const struct catalog_stream *stream, struct span group)
{
    LOCAL_BUF(info);
    struct span topic;
    if (group.size == 0 || (type != BODY(DELETE) && op != OP(SEEK)) ||
        describe_kafka_members(session->frontd, stream->namespace_, stream->name, group, &info) ==
            0) {
        return NULL;
    }
    if (type == BODY(DELETE)) {
        return "a deleted group comes back while it has Kafka members: stop the members first";
    }
    if (is_share_group(catalog_find_group(session->frontd->catalog, stream, group))) {
        return NULL; /* its members get their records from the group */
    }
    const char *number = STR_FORMAT(24, "%" PRId64, kafka_partition_of(stream->name, &topic));
    VIEW_EACH (member_info, member, group_info_view(buf_span(&info)).members) {
        if (definition_list_has(member.partitions, span_of(number))) {
            return "the group has running Kafka members, which ignore a seek: pause the group, "
                   "wait until they have given up their partitions, seek, and resume it";
        }
    }
    return NULL;
}

static struct group_info_view group_in(const struct errand_answer *answer)
{
    return group_info_view(describe_ok_view(buf_span(&answer->body)).group);
}

/* --- a seek --- */

static void seek_paused(struct errand *errand)
{
    if (!admin_has_failed(admin_of(errand), 0)) {
        errand_then(errand, admin_carry_out);
    }
}

/* `answer` is not empty if the group is paused wherever it was. */
static void seek_added(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    if (admin_has_failed(self, 0)) {
        return;
    }
    for (size_t i = 0; self->answer.size != 0 && i < errand->answer_count; i++) {
        LOCAL_BUF(body);
        size_t index = errand->answers[i].tag;
        errand_ask(errand, index, BODY(GROUP_CONTROL),
                   VIEW_WRITE(&body, group_control, .stream = span_of(self->parts[index].name),
                              .group = span_of(self->group), .op = OP(PAUSE)));
    }
    buf_reset(&self->answer);
    errand_then(errand, seek_paused);
}

static void seek_described(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    const struct catalog_group *model = admin_model(self);
    bool is_paused = true;
    if (admin_has_failed(self, 0)) {
        return;
    }
    for (size_t i = 0; i < errand->answer_count; i++) {
        is_paused = is_paused && group_in(&errand->answers[i]).paused;
    }
    buf_append_text(&self->answer, is_paused ? "paused" : "");
    bool can_copy = model != NULL && group_spec_view(model->spec).push.size == 0;
    for (size_t i = 0; can_copy && i < self->count; i++) {
        LOCAL_BUF(body);
        if (!self->parts[i].has_group) {
            admin_put_copy(&body, span_of(self->parts[i].name), model);
            errand_ask(errand, i, BODY(ENSURE), buf_span(&body));
        }
    }
    errand_then(errand, seek_added);
}

/* Nothing is changed unless each partition that has the group answers. */
static void prepare_seek(struct admin *self)
{
    const struct catalog_group *model = admin_model(self);
    if (!self->is_whole || model == NULL) {
        errand_then(&self->errand, admin_carry_out);
        return;
    }
    for (size_t i = 0; i < self->count; i++) {
        if (self->parts[i].has_group) {
            admin_describe(self, i, true);
        }
    }
    errand_then(&self->errand, seek_described);
}

/* --- a pause: members give up their partitions, and later go on at their commits --- */

static void pause_pinned(struct errand *errand)
{
    if (!admin_has_failed(admin_of(errand), ERR_FENCED)) { /* its consumers keep its position */
        errand_then(errand, admin_carry_out);
    }
}

/* Commit the start of each partition without a position, unless a member commits first. */
static void pause_described(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    if (admin_has_failed(self, 0)) {
        return;
    }
    for (size_t i = 0; i < self->count; i++) {
        LOCAL_BUF(body);
        struct group_info_view group = group_in(&errand->answers[2 * i]);
        uint64_t first =
            stream_info_view(describe_ok_view(buf_span(&errand->answers[2 * i + 1].body)).stream)
                .first_offset;
        if (group.floor != 0 || group.next_offset != 0) {
            continue;
        }
        VIEW_WRITE(&body, group_control, .stream = span_of(self->parts[i].name),
                   .group = span_of(self->group), .op = OP(SET_FLOOR), WITH(floor, first - 1),
                   WITH_MESSAGE(range, offset_range, .first = first, .last = first),
                   .has_note = true, .keep_ms = KEEP_MS);
        /* A commit needs `consume`, but the right to pause the group is enough here. */
        errand_ask_as_server(errand, i, BODY(GROUP_CONTROL), buf_span(&body));
    }
    errand_then(errand, pause_pinned);
}

static void pause_added(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    if (admin_has_failed(self, 0)) {
        return;
    }
    for (size_t i = 0; i < self->count; i++) {
        admin_describe(self, i, true);
        admin_describe(self, i, false);
    }
    errand_then(errand, pause_described);
}

/* The group in the first partition of the topic that has it, also if that one is not chosen. With
 * `adds`, the group is added to the partitions that lack it. */
static const struct catalog_group *walk_topic(struct admin *self, const struct catalog_group *adds)
{
    const struct session *session = self->errand.session;
    struct catalog *catalog = session->frontd->catalog;
    const struct list_topics topics = {session, catalog, .namespace_ = session->namespace_};
    const struct catalog_stream *chosen = admin_stream(self, &self->parts[0]);
    if (chosen == NULL) {
        return NULL;
    }
    const struct listed_topic topic = list_topics_find(&topics, chosen);
    for (uint32_t i = 0; i < topic.count; i++) {
        const struct catalog_stream *stream = list_topics_partition(&topics, &topic, i);
        const struct catalog_group *group =
            catalog_find_group(catalog, stream, span_of(self->group));
        if (group != NULL && adds == NULL) {
            return group;
        }
        if (stream != NULL && group == NULL && adds != NULL) {
            LOCAL_BUF(body);
            VIEW_WRITE(&body, ensure, .kind = RAILGUN__KIND__KIND_GROUP, .name = stream->name,
                       .group = adds->name, .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
                       WITH_MESSAGE(group_spec, group_spec,
                                    .gateway = group_spec_view(adds->spec).gateway));
            errand_ask(&self->errand, 0, BODY(ENSURE), buf_span(&body));
        }
    }
    return NULL;
}

/* Members may also start during the pause. Each commit of Kafka leaves a note. */
static void pause_model_described(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    const struct catalog_group *model = walk_topic(self, NULL);
    struct group_info_view info = group_in(&errand->answers[0]);
    if (model == NULL ||
        (!info.has_note &&
         describe_kafka_members(errand->session->frontd, errand->session->namespace_, model->stream,
                                model->name, NULL) == 0)) {
        errand_then(errand, admin_carry_out);
        return;
    }
    (void) walk_topic(self, model); /* it only asks */
    errand_then(errand, pause_added);
}

static void prepare_pause(struct admin *self)
{
    LOCAL_BUF(body);
    const struct catalog_group *model = self->is_in_topic ? walk_topic(self, NULL) : NULL;
    if (model == NULL || is_share_group(model) || group_spec_view(model->spec).push.size != 0) {
        errand_then(&self->errand, admin_carry_out);
        return;
    }
    errand_ask(&self->errand, 0, BODY(DESCRIBE),
               VIEW_WRITE(&body, describe, .kind = RAILGUN__KIND__KIND_GROUP, .name = model->stream,
                          .group = model->name));
    errand_then(&self->errand, pause_model_described);
}

void admin_prepare(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    if (admin_op(self) == OP(SEEK)) {
        prepare_seek(self);
    } else {
        prepare_pause(self);
    }
}
