/* closed: keeps the members of a Kafka group away from topics in which its commits will not count.
 * A topic is *closed* for a group from the start of a freeze on, and while both follow a mirror's
 * source. A Fetch names no group, and clients read far ahead, so only a rebalance stops a member:
 * it commits, and gets an assignment without these topics. The group's roster tells a freeze what
 * the members still hold.
 * The partitions in which the group is paused (pauses.h) are withheld in the same way. */
#ifndef FRONTD_KAFKA_GROUPS_CLOSED_H
#define FRONTD_KAFKA_GROUPS_CLOSED_H

#include "frontd/kafka/core/call.h"
#include "frontd/kafka/groups/coordinator.h"

/* For one request. Set the first two members. */
struct closed_topics {
    struct kafka_call *call;
    struct span group;
    enum { ORIGIN_UNKNOWN, ORIGIN_LOCAL, ORIGIN_COPIED } origin; /* of the group; found once */
};

/* Changes when a topic may have been closed or opened. Never 0. */
uint64_t closed_revision(const struct catalog *catalog);
/* How many partitions the group may be assigned, of the topic with this first stream. */
int64_t closed_partition_count(struct closed_topics *self, const struct catalog_stream *first);

/* These two are for classic groups, and ignore others. Take the closed topics out of the
 * assignments of a sync, and note a hash of them in kafka_group.withheld. */
void closed_withhold(struct closed_topics *self, const struct group_caller *who,
                     struct named_bytes *assignments, size_t count);
/* Begin a rebalance if other topics are closed now, or if a member has not let one go yet. */
void closed_check(struct closed_topics *self);

#endif
