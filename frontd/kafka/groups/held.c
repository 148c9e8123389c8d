/* held: see the header. Owns nothing. Must never leave a topic out while a member may still commit
 * what it has read there. */
#include "frontd/kafka/groups/held.h"

#include "common/base/hash.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/kafka/groups/mixed.h"
#include "frontd/kafka/groups/topic_walk.h"

static void append_once(struct hash *seen, uint32_t field, struct span topic, struct buf *roster)
{
    if (hash_put(seen, topic, roster) == NULL) {
        pb_append_bytes(roster, field, topic);
    }
}

static void append_names(struct hash *seen, struct span partitions, struct buf *roster)
{
    for (struct topic_walk walk = topic_walk_of(partitions); topic_walk_next(&walk);) {
        append_once(seen, CATALOG_ROSTER__HELD_NAMES, walk.name, roster);
    }
}

/* A cooperative member shows only by its next join that it has given partitions up. */
void held_append(const struct kafka_group *group, struct buf *roster)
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
