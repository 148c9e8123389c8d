/* catalog_topics: the groups and pushes of a Kafka topic follow it into new partitions, in the
 * command that adds them. Must never let such a group pass a record of a new partition. Commands
 * below level 7 are applied without this file. */
#include "raftd/catalog/private.h"

#include "common/base/label.h"
#include "common/base/minmax.h"
#include "common/gateways/kafka_topic.h"
#include "raftd/spec/mirror.h"
#include "raftd/spec/push.h"

static const uint64_t START = SPEC_BIT(SPEC_GROUP_START_AT) | SPEC_BIT(SPEC_GROUP_START_OFFSET) |
                              SPEC_BIT(SPEC_GROUP_START_TS) |
                              SPEC_BIT(SPEC_GROUP_START_ALLOW_FUTURE);

/* A mirror or a restore brings the groups itself. */
static bool is_filled(const struct catalog_stream *stream)
{
    return spec_is_copied(&stream->spec) || stream->spec.numbers[SPEC_STREAM_RESTORING] != 0;
}

/* The clients of a gateway make their own groups. */
static bool may_follow(const struct catalog_group *group)
{
    return spec_text(&group->spec, SPEC_GROUP_GATEWAY)[0] == '\0' &&
           group->spec.numbers[SPEC_GROUP_QUEUE] == 0;
}

static int64_t partition_of(const struct catalog_stream *stream, struct span *ret_topic)
{
    struct span topic;
    char room[NAME_SIZE_MAX];
    int64_t partition = kafka_partition_of(span_of(stream->name), &topic);
    struct span noted = label_of(span_of(spec_text(&stream->spec, SPEC_STREAM_GATEWAY)),
                                 KAFKA_SETTING_PREFIX KAFKA_NOTE_NAME);
    bool is_mapped = kafka_topic_problem(noted) == NULL &&
                     span_is(kafka_partition_name(noted, partition, room), stream->name);
    *ret_topic = is_mapped ? noted : topic;
    return partition;
}

/* `sibling` is any partition of the topic. */
static struct catalog_stream *stream_at(const struct catalog *self,
                                        const struct catalog_stream *sibling, int64_t partition)
{
    char room[NAME_SIZE_MAX];
    struct span topic;
    (void) partition_of(sibling, &topic); /* only the name is needed */
    return catalog_stream_of(self, catalog_stream_namespace(sibling),
                             kafka_partition_name(topic, partition, room));
}

static void add_group(struct catalog *self, const struct catalog_group *model,
                      struct catalog_stream *stream, uint64_t now_us)
{
    struct catalog_group *group = catalog_group_new(stream, span_of(model->name));
    spec_release(&group->spec);
    spec_copy(&group->spec, &model->spec);
    spec_set(&group->spec, SPEC_GROUP_START_AT, RAILGUN__START__AT__AT_FIRST);
    spec_set(&group->spec, SPEC_GROUP_START_OFFSET, 0);
    spec_set(&group->spec, SPEC_GROUP_START_TS, 0);
    spec_set(&group->spec, SPEC_GROUP_START_ALLOW_FUTURE, 0);
    group->version = model->version;
    group->locked = model->locked;
    group->id = self->next_group_id++;
    group->created_us = now_us;
    catalog_add_group(self, group);
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_GROUP_PUT, .group = group});
}

/* Has the topic had the group in all partitions below this one, before the command at `now_us`? */
static bool is_of_whole_topic(const struct catalog *self, const struct catalog_group *model,
                              int64_t partition, uint64_t now_us)
{
    for (int64_t i = partition - 1; i > 0; i--) {
        const struct catalog_stream *stream = stream_at(self, model->stream, i);
        if (stream != NULL && catalog_group_of(self, stream, span_of(model->name)) == NULL) {
            return false;
        }
        if (stream != NULL && stream->created_us == now_us) {
            break; /* the lower ones were searched for this partition */
        }
    }
    return may_follow(model) && model->created_us != now_us;
}

/* The partitions from `from` to before `to` are new. Their streams may be missing. */
static void add_groups(struct catalog *self, const struct catalog_stream *first, int64_t from,
                       int64_t to, uint64_t now_us)
{
    LIST_EACH (const struct catalog_group, model, &first->groups, link) {
        if (!is_of_whole_topic(self, model, from, now_us)) {
            continue;
        }
        for (int64_t i = from; i < to; i++) {
            struct catalog_stream *stream = stream_at(self, first, i);
            if (stream != NULL && !is_filled(stream) &&
                catalog_group_of(self, stream, span_of(model->name)) == NULL) {
                add_group(self, model, stream, now_us);
            }
        }
    }
}

void catalog_topics_follow(struct catalog *self, const struct catalog_stream *stream, bool is_new,
                           uint64_t old_count, uint64_t now_us)
{
    struct span topic;
    int64_t partition = partition_of(stream, &topic);
    const struct catalog_stream *first = partition == 0 ? stream : stream_at(self, stream, 0);
    if (self->mode.level < CLUSTER_LEVEL_SEVEN || first == NULL || is_filled(first)) {
        return;
    }
    int64_t count = (int64_t) first->spec.numbers[SPEC_STREAM_PARTITIONS];
    if (partition == 0 && count > (int64_t) old_count) {
        add_groups(self, first, (int64_t) max_u64(old_count, 1), count, now_us);
    } else if (partition != 0 && is_new && partition < count) {
        add_groups(self, first, partition, partition + 1, now_us);
    }
}

struct catalog_growth catalog_topics_growth(const struct catalog *self,
                                            const struct ensure_request *request)
{
    struct catalog_growth growth = {0};
    const struct catalog_stream *first =
        request->kind == SPEC_STREAM ? catalog_stream_of(self, request->namespace_, request->name)
                                     : NULL;
    uint64_t old = first != NULL ? max_u64(first->spec.numbers[SPEC_STREAM_PARTITIONS], 1) : 0;
    if (first == NULL || is_filled(first) ||
        request->wanted.numbers[SPEC_STREAM_PARTITIONS] <= old) {
        return growth;
    }
    LIST_EACH (const struct catalog_group, model, &first->groups, link) {
        if (is_of_whole_topic(self, model, (int64_t) old, UINT64_MAX)) {
            growth.groups += request->wanted.numbers[SPEC_STREAM_PARTITIONS] - old;
            growth.has_push |= spec_is_push(&model->spec);
        }
    }
    growth.is_too_much =
        growth.groups != 0 &&
        !(catalog_fits_cluster(self, CATALOG_GROUPS, growth.groups, 0) &&
          catalog_fits_quota(self, request->namespace_, CATALOG_GROUPS, growth.groups));
    return growth;
}

void catalog_topics_accept_start(const struct catalog *self, const struct catalog_group *group,
                                 struct spec *wanted)
{
    struct span topic;
    const struct catalog_stream *first = self->mode.level >= CLUSTER_LEVEL_SEVEN && group != NULL &&
                                                 partition_of(group->stream, &topic) != 0
                                             ? stream_at(self, group->stream, 0)
                                             : NULL;
    const struct catalog_group *model =
        first != NULL ? catalog_group_of(self, first, span_of(group->name)) : NULL;
    if (model == NULL || model->created_us >= group->stream->created_us) {
        return;
    }
    for (unsigned i = 0; i < SPEC_GROUP_FIELD_COUNT; i++) {
        if ((START & wanted->given & SPEC_BIT(i)) != 0 &&
            spec_field_differs(&model->spec, wanted, i)) {
            return;
        }
    }
    wanted->given &= ~START;
}
