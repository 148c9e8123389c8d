/* replicas: a partition's leader and replicas, as Metadata shows them. Clients rely on Kafka's
 * rules: the leader is in sync, and whatever is in sync is a replica and a live broker.
 * A replication factor is a minimum: replicas beyond it are kept, but not shown. */
#ifndef FRONTD_KAFKA_CORE_REPLICAS_H
#define FRONTD_KAFKA_CORE_REPLICAS_H

#include "frontd/kafka/core/call.h"

/* What is known now about each node. Destroy the table in this turn. */
struct hash64 *kafka_node_states(struct kafka_call *call);
/* Write one partition of Metadata, or of a page of DescribeTopicPartitions. `stream` is NULL if it
 * does not exist yet. */
void kafka_replicas_write(struct kafka_call *call, const struct hash64 *states, int64_t index,
                          const struct catalog_stream *stream, bool is_for_page);
/* Are fewer replicas in sync than `least`, and than the partition's factor? */
bool kafka_lacks_replicas(struct kafka_call *call, const struct catalog_stream *stream,
                          uint64_t least);
/* Is one of the stream's replicas on this node? */
bool kafka_has_replica(const struct catalog_stream *stream, int64_t node);
/* Is the cluster moving or adding replicas of the stream? */
bool kafka_is_moving(const struct catalog_stream *stream);
/* Write the nodes of that move as three arrays: all, those that come, and those that go. */
void kafka_move_write(struct kafka_out *out, const struct catalog_stream *stream);

#endif
