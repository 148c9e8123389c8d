/* closed: see the header. Owns nothing. A partition is *withheld* if its topic is closed, or if the
 * group is paused in it. Must not change how kafka_group.withheld is computed: rosters keep it. */
#include "frontd/kafka/groups/closed.h"

#include "frontd/catalog/group_sets.h"
#include "frontd/kafka/groups/groups.h"
#include "frontd/kafka/groups/member.h"
#include "frontd/kafka/groups/mixed.h"
#include "frontd/kafka/groups/pauses.h"
#include "frontd/kafka/groups/topic_walk.h"

/* --- topics --- */

uint64_t closed_revision(const struct catalog *catalog)
{
    return 1 + catalog_streams_serial(catalog) + catalog_copied_serial(catalog);
}

static bool is_copied(struct closed_topics *self)
{
    if (self->origin == ORIGIN_UNKNOWN) {
        struct span native = groups_native_name(self->call, self->group);
        self->origin =
            kafka_group_set(self->call, native)->has_copied ? ORIGIN_COPIED : ORIGIN_LOCAL;
    }
    return self->origin == ORIGIN_COPIED;
}

/* The partitions of a topic are frozen and promoted together. */
static bool is_closed(struct closed_topics *self, const struct catalog_stream *first)
{
    if (first == NULL) {
        return false;
    }
    struct stream_spec_view spec = stream_spec_view(first->spec);
    return spec.frozen != 0 || (spec.copy_of.size != 0 && is_copied(self));
}

int64_t closed_partition_count(struct closed_topics *self, const struct catalog_stream *first)
{
    return is_closed(self, first) ? 0 : kafka_partition_count(first);
}

/* --- the assignments of classic members --- */

static bool is_closed_name(struct closed_topics *self, struct span topic)
{
    return is_closed(self, kafka_first_stream(self->call, topic));
}

/* Those of the topic's partitions in the array that are not paused. Freed with the call. */
static struct span running_of(struct closed_topics *self, const struct topic_walk *walk)
{
    const struct pauses *pauses = groups_pauses(self->call);
    LOCAL_BUF(running);
    for (struct kafka_in in = {.rest = walk->partitions}; in.rest.size != 0;) {
        struct span bytes = span_make(in.rest.data, sizeof(int32_t));
        int64_t partition = 0;
        KAFKA_READ(&in, GET(I32, &partition));
        if (!pauses_has(pauses, self->group, walk->name, partition)) {
            buf_append(&running, bytes);
        }
    }
    return kafka_keep(self->call, buf_span(&running));
}

/* `partitions` is an array of topics with partitions. */
static bool has_withheld(struct closed_topics *self, struct span partitions)
{
    for (struct topic_walk walk = topic_walk_of(partitions); topic_walk_next(&walk);) {
        bool has_pauses = pauses_of_topic(groups_pauses(self->call), self->group, walk.name) != 0;
        if (is_closed_name(self, walk.name) ||
            (has_pauses && running_of(self, &walk).size != walk.partitions.size)) {
            return true;
        }
    }
    return false;
}

/* Write such an array again, without what is withheld. */
static void write_rest(struct closed_topics *self, struct span partitions, struct kafka_out *out)
{
    size_t begin = kafka_begin_array(out);
    int64_t count = 0;
    for (struct topic_walk walk = topic_walk_of(partitions); topic_walk_next(&walk);) {
        struct span running = running_of(self, &walk);
        if (running.size != 0 && !is_closed_name(self, walk.name)) {
            KAFKA_WRITE(out, PUT_BYTES(STRING, walk.name),
                        PUT(ARRAY, (int64_t) (running.size / sizeof(int32_t))));
            buf_append(&out->bytes, running);
            count++;
        }
    }
    kafka_end_array(out, begin, count);
}

/* The user data of Kafka Streams has a task for each partition, so its members lose all. */
static void write_no_tasks(struct kafka_out *out)
{
    enum { USER_DATA_SIZE = 12, VERSION = 1, ACTIVE_TASKS = 0, STANDBY_TASKS = 0 };
    KAFKA_WRITE(out, PUT(ARRAY, 0), PUT(I32, USER_DATA_SIZE), PUT(I32, VERSION),
                PUT(I32, ACTIVE_TASKS), PUT(I32, STANDBY_TASKS));
}

/* An assignment is a version, partitions and user data. The result lasts as long as the call. */
static struct span without_withheld(struct closed_topics *self, const struct kafka_group *group,
                                    struct span assignment)
{
    struct span partitions = mixed_assignment(assignment).partitions;
    if (!has_withheld(self, partitions)) {
        return assignment;
    }
    struct span version = span_make(assignment.data, sizeof(int16_t));
    struct kafka_out out = {0};
    buf_append(&out.bytes, version);
    if (span_is(buf_span(&group->protocol), "stream")) {
        write_no_tasks(&out);
    } else {
        write_rest(self, partitions, &out);
        buf_append(&out.bytes, span_after(assignment, version.size + partitions.size));
    }
    struct span kept = kafka_keep(self->call, buf_span(&out.bytes));
    buf_release(&out.bytes);
    return kept;
}

/* --- classic groups --- */

/* NULL unless it is a classic group of consumers, and in this state. */
static struct kafka_group *consumers_in(const struct closed_topics *self, enum group_state state)
{
    struct kafka_group *group = hash_get(groups_coordinator(self->call)->groups, self->group);
    return group != NULL && !group->is_incremental && group->state == state &&
                   span_is(coordinator_leader(group)->join.type, "consumer")
               ? group
               : NULL;
}

/* A hash of what is withheld of the members' subscriptions, in any order; 0: nothing is. */
static uint64_t hash_withheld(struct closed_topics *self, const struct kafka_group *group)
{
    uint64_t sum = 0;
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        struct span topics = mixed_subscription(coordinator_metadata(member)).topics;
        for (struct topic_walk walk = topic_walk_of(topics); topic_walk_next_name(&walk);) {
            sum += is_closed_name(self, walk.name) ? hash_bytes(walk.name, 0) : 0;
            sum += pauses_of_topic(groups_pauses(self->call), self->group, walk.name);
        }
    }
    return sum;
}

/* Has a cooperative member kept a withheld partition during its last join? */
static bool keeps_withheld(struct closed_topics *self, const struct kafka_group *group)
{
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        if (has_withheld(self, mixed_subscription(coordinator_metadata(member)).owned)) {
            return true;
        }
    }
    return false;
}

void closed_withhold(struct closed_topics *self, const struct group_caller *who,
                     struct named_bytes *assignments, size_t count)
{
    struct kafka_group *group = consumers_in(self, GROUP_COMPLETING);
    if (group == NULL || !span_is(who->member, coordinator_leader(group)->id)) {
        return;
    }
    group->withheld = hash_withheld(self, group);
    group->closed_revision = 0; /* so that the next closed_check looks */
    for (size_t i = 0; group->withheld != 0 && i < count; i++) {
        assignments[i].bytes = without_withheld(self, group, assignments[i].bytes);
    }
}

void closed_check(struct closed_topics *self)
{
    const struct frontd *frontd = self->call->frontd;
    struct kafka_group *group = consumers_in(self, GROUP_STABLE);
    if (group == NULL || group->closed_revision == closed_revision(frontd->catalog)) {
        return;
    }
    group->closed_revision = closed_revision(frontd->catalog);
    if (hash_withheld(self, group) != group->withheld || keeps_withheld(self, group)) {
        group_rebalance(group, loop_now_ms(frontd->loop));
    }
}
