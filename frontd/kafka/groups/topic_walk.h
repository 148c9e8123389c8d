/* topic_walk: reads the arrays of topics in the subscriptions and assignments of classic
 * consumers (mixed.h). A walk ends at the first malformed item. */
#ifndef FRONTD_KAFKA_GROUPS_TOPIC_WALK_H
#define FRONTD_KAFKA_GROUPS_TOPIC_WALK_H

#include "frontd/kafka/core/codec.h"

struct topic_walk {
    struct kafka_in in;
    struct span name;
    struct span partitions; /* an I32 for each */
};

struct topic_walk topic_walk_of(struct span array);
/* For an array of names. Skips empty names. */
bool topic_walk_next_name(struct topic_walk *self);
/* For an array of names with partitions. Also skips the topics that have none. */
bool topic_walk_next(struct topic_walk *self);

#endif
