/* kafka_group: the native name of a Kafka group, whose own name may be any text. It is that of
 * foreign_name.h if this fits. A long name becomes the start of that form, a dot and a hash. */
#ifndef COMMON_GATEWAYS_KAFKA_GROUP_H
#define COMMON_GATEWAYS_KAFKA_GROUP_H

#include "common/base/buf.h"

bool kafka_group_is_long(struct span name);
/* Append the native name. */
void kafka_group_native(struct buf *out, struct span name);
/* Append the line of GroupSpec.gateway that keeps a long name, if it is one and there is room. */
void kafka_group_line(struct buf *out, struct span name);
/* Append Kafka's name for a native group with this specification. */
void kafka_group_name(struct buf *out, struct span native, struct span spec);

/* ListItem.waits_for begins with this if a freeze waits for nothing but a rebalance. */
#define KAFKA_GROUP_AWAITED "the members of Kafka group"

#endif
