/* kafka_share: how Kafka's share groups, and the settings of all its groups, are kept.
 *
 * A share group is one durable group in each partition's stream, with a line in its `gateway` that
 * says so. Settings may be given before the group has a partition. So they are the `gateway` of the
 * group's namesake in a stream without records. */
#ifndef COMMON_GATEWAYS_KAFKA_SHARE_H
#define COMMON_GATEWAYS_KAFKA_SHARE_H

#include "common/base/label.h"

#define KAFKA_GROUP_SETTINGS "__group_settings"
#define KAFKA_GROUP_PREFIX   "kafka.group."
#define KAFKA_GROUP_TYPE     KAFKA_GROUP_PREFIX "type"

/* `gateway` is that field of a GroupSpec. */
static inline bool kafka_is_share_group(struct span gateway)
{
    return span_is(label_of(gateway, KAFKA_GROUP_TYPE), "share");
}

#endif
