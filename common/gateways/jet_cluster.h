/* jet_cluster: leaders and replicas as NATS clients see them. No I/O. */
#ifndef COMMON_GATEWAYS_JET_CLUSTER_H
#define COMMON_GATEWAYS_JET_CLUSTER_H

#include "common/base/buf.h"

#define NATS_CLUSTER_NAME  "railgun"
#define NATS_SERVER_PREFIX "railgun-" /* the number of the node follows */

/* Append a comma and the member "cluster", from a StreamInfo or a GroupInfo. On a node that is
 * alone, a consumer has no such member. */
void jet_cluster_append(struct buf *out, struct span stream_info, bool is_clustered);
void jet_group_cluster_append(struct buf *out, struct span group_info, bool is_clustered);

#endif
