/* jet_cluster: leaders and replicas as NATS clients see them. No I/O. */
#ifndef COMMON_GATEWAYS_JET_CLUSTER_H
#define COMMON_GATEWAYS_JET_CLUSTER_H

#include "common/base/json_writer.h"

#define NATS_CLUSTER_NAME  "railgun"
#define NATS_SERVER_PREFIX "railgun-" /* the number of the node follows */

/* Write the name of a node's server. */
void jet_server_put(struct json_writer *out, const char *name, uint64_t node);
/* Write the member "cluster", from a StreamInfo or a GroupInfo. On a node that is alone, a consumer
 * has no such member. */
void jet_cluster_put(struct json_writer *out, struct span stream_info, bool is_clustered);
void jet_group_cluster_put(struct json_writer *out, struct span group_info, bool is_clustered);

#endif
