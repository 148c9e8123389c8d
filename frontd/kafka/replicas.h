/* replicas: a partition's leader and replicas, as Metadata shows them. Clients rely on Kafka's
 * rules: the leader is in sync, and whatever is in sync is a replica and a live broker. */
#ifndef FRONTD_KAFKA_REPLICAS_H
#define FRONTD_KAFKA_REPLICAS_H

#include "frontd/kafka/call.h"

/* What is known now about each node. Destroy the table in this turn. */
struct hash64 *kafka_node_states(struct kafka_call *call);
/* Write one partition of the reply. `stream` is NULL if it does not exist yet. */
void kafka_replicas_write(struct kafka_call *call, const struct hash64 *states, int64_t index,
                          const struct catalog_stream *stream);

#endif
