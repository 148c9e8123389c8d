/* closed: see the header. Owns nothing. Must never leave a topic out of a roster while a member may
 * still commit what it has read there. */
#include "frontd/kafka_groups/closed.h"

#include "common/wire/fields.h"

#include "frontd/kafka_groups/groups.h"
#include "frontd/kafka_groups/member.h"
#include "frontd/kafka_groups/mixed.h"
#include "frontd/kafka_groups/pauses.h"

/* --- topics --- */

uint64_t closed_revision(const struct catalog *catalog)
{
    return 1 + catalog_streams_serial(catalog) + catalog_copied_serial(catalog);
}

static bool is_copied(struct closed_topics *self)
{
    if (self->origin == ORIGIN_UNKNOWN) {
        const struct catalog_group **all =
            catalog_find_groups(self->call->frontd->catalog, self->call->session->namespace_,
                                groups_native_name(self->call, self->group));
        self->origin = ORIGIN_LOCAL;
        for (size_t i = 0; all[i] != NULL && self->origin == ORIGIN_LOCAL; i++) {
            self->origin = group_spec_view(all[i]->spec).copied ? ORIGIN_COPIED : ORIGIN_LOCAL;
        }
        mem_free(all);
    }
    return self->origin == ORIGIN_COPIED;
}

/* The partitions of a topic are frozen and promoted together. */
static bool is_closed(struct closed_topics *self, const struct catalog_stream *first)
{
    if (first == NULL || !handover_is_level_5(self->call->frontd)) {
        return false;
    }
    struct stream_spec_view spec = stream_spec_view(first->spec);
    return spec.frozen != 0 || (spec.copy_of.size != 0 && is_copied(self));
}

int64_t closed_partition_count(struct closed_topics *self, const struct catalog_stream *first)
{
    return is_closed(self, first) ? 0 : kafka_partition_count(first);
}

/* --- the arrays of topics in the classic formats --- */

struct topic_walk {
    struct kafka_in in;
    bool has_partitions;
    struct span name;
    struct span partitions; /* an I32 for each */
};

static struct topic_walk walk_of(struct span array, bool has_partitions)
{
    struct topic_walk self = {.in = {.rest = array}, .has_partitions = has_partitions};
    KAFKA_READ(&self.in, SKIP(I32));
    return self;
}

/* Passes the topics whose list of partitions is empty. */
static bool walk_next(struct topic_walk *self)
{
    for (int64_t count = 0; !self->in.is_bad;) {
        KAFKA_READ(&self->in, GET_BYTES(STRING, &self->name),
                   GET(ARRAY, &count, .since = self->has_partitions ? 0 : INT16_MAX));
        self->partitions = kafka_take(&self->in, 4 * (uint64_t) count);
        if (self->name.size != 0 && (count > 0 || !self->has_partitions)) {
            break;
        }
    }
    return !self->in.is_bad;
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

/* A hash of what is closed or paused, in any order; 0: nothing is. */
static uint64_t sum_closed(struct closed_topics *self, struct topic_walk walk)
{
    uint64_t sum = 0;
    while (walk_next(&walk)) {
        if (is_closed(self, kafka_first_stream(self->call, walk.name))) {
            sum += hash_bytes(walk.name, 0);
        }
        uint64_t paused = pauses_of_topic(groups_pauses(self->call), self->group, walk.name);
        if (paused != 0 &&
            (!walk.has_partitions || running_of(self, &walk).size != walk.partitions.size)) {
            sum += paused;
        }
    }
    return sum;
}

/* --- classic groups --- */

static struct kafka_group *consumers_in(const struct closed_topics *self, enum group_state state)
{
    struct kafka_group *group = hash_get(groups_coordinator(self->call)->groups, self->group);
    return group != NULL && !group->is_incremental && group->state == state &&
                   span_is(coordinator_leader(group)->join.type, "consumer")
               ? group
               : NULL;
}

/* sum_closed for what all members have subscribed to, or have kept during their last join. */
static uint64_t sum_of_members(struct closed_topics *self, const struct kafka_group *group,
                               bool is_of_kept)
{
    uint64_t sum = 0;
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        struct classic_subscription each = mixed_subscription(coordinator_metadata(member));
        sum += sum_closed(self, walk_of(is_of_kept ? each.owned : each.topics, is_of_kept));
    }
    return sum;
}

/* The user data of Kafka Streams has a task for each partition, so its members lose all. */
static struct span without_closed(struct closed_topics *self, struct span bytes, bool is_streams)
{
    struct span partitions = mixed_assignment(bytes).partitions;
    struct topic_walk walk = walk_of(partitions, true);
    struct kafka_out out = {0};
    int64_t count = 0;
    if (sum_closed(self, walk) == 0) {
        return bytes;
    }
    buf_append(&out.bytes, span_make(bytes.data, sizeof(int16_t))); /* the version */
    size_t begin = kafka_begin_array(&out);
    while (!is_streams && walk_next(&walk)) {
        struct span running = running_of(self, &walk);
        if (running.size != 0 && !is_closed(self, kafka_first_stream(self->call, walk.name))) {
            KAFKA_WRITE(&out, PUT_BYTES(STRING, walk.name),
                        PUT(ARRAY, (int64_t) (running.size / sizeof(int32_t))));
            buf_append(&out.bytes, running);
            count++;
        }
    }
    kafka_end_array(&out, begin, count);
    if (is_streams) { /* 12 bytes: version 1, no active tasks, no standby tasks */
        KAFKA_WRITE(&out, PUT(I32, 12), PUT(I32, 1), PUT(I32, 0), PUT(I32, 0));
    } else {
        buf_append(&out.bytes, span_after(bytes, sizeof(int16_t) + partitions.size));
    }
    struct span kept = kafka_keep(self->call, buf_span(&out.bytes));
    buf_release(&out.bytes);
    return kept;
}

void closed_withhold(struct closed_topics *self, const struct group_caller *who,
                     struct named_bytes *assignments, size_t count)
{
    struct kafka_group *group = consumers_in(self, GROUP_COMPLETING);
    if (group == NULL || !span_is(who->member, coordinator_leader(group)->id)) {
        return;
    }
    group->withheld = sum_of_members(self, group, false);
    group->closed_revision = 0;
    bool is_streams = span_is(buf_span(&group->protocol), "stream");
    for (size_t i = 0; group->withheld != 0 && i < count; i++) {
        assignments[i].bytes = without_closed(self, assignments[i].bytes, is_streams);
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
    if (sum_of_members(self, group, false) != group->withheld ||
        sum_of_members(self, group, true) != 0) {
        group_rebalance(group, loop_now_ms(frontd->loop));
    }
}

/* --- rosters --- */

static void append_once(struct hash *seen, uint32_t field, struct span topic, struct buf *roster)
{
    if (hash_put(seen, topic, roster) == NULL) {
        pb_append_bytes(roster, field, topic);
    }
}

static void append_names(struct hash *seen, struct span partitions, struct buf *roster)
{
    for (struct topic_walk walk = walk_of(partitions, true); walk_next(&walk);) {
        append_once(seen, CATALOG_ROSTER__HELD_NAMES, walk.name, roster);
    }
}

/* A cooperative member shows only by its next join that it has given partitions up. */
void closed_append_held(const struct kafka_group *group, struct buf *roster)
{
    struct hash *seen = hash_new();
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        struct classic_assignment assignment = mixed_assignment(buf_span(&member->assignment));
        if (group->is_incremental && member->epoch != EPOCH_AWAY) {
            for (struct span rest = assignment.user_data; rest.size >= SAVED_SHARE_SIZE;
                 rest = span_after(rest, SAVED_SHARE_SIZE)) {
                append_once(seen, CATALOG_ROSTER__HELD_IDS,
                            span_make(rest.data, sizeof(struct uuid)), roster);
            }
        } else if (!group->is_incremental && span_is(member->join.type, "consumer")) {
            append_names(seen, assignment.partitions, roster);
            append_names(seen, mixed_subscription(coordinator_metadata(member)).owned, roster);
        }
    }
    hash_destroy(&seen);
}
