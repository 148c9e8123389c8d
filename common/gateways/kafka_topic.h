/* kafka_topic: how a topic of Kafka is kept in streams. Partition 0 of "orders" is the stream
 * "orders", and partition 2 is "orders._p2". The first stream has their number.
 * Kafka's offsets are ours minus 1. */
#ifndef COMMON_GATEWAYS_KAFKA_TOPIC_H
#define COMMON_GATEWAYS_KAFKA_TOPIC_H

#include "common/base/buf.h"
#include "common/base/name.h"
#include "common/gateways/gateway_state.h"
#include "common/wire/settings.h"

enum { KAFKA_PARTITIONS_MAX = SPEC_STREAM_PARTITIONS_LIMIT };

/* The name of a partition's stream: `topic` itself, or a text in `room`. Empty if too long. */
struct span kafka_partition_name(struct span topic, int64_t partition, char room[NAME_SIZE_MAX]);
/* The reverse, by the name alone: returns the partition, which is 0 for most names. */
int64_t kafka_partition_of(struct span stream, struct span *ret_topic);
/* Returns NULL if a topic may have this name, else the reason. */
const char *kafka_topic_problem(struct span topic);
/* Does Kafka keep its own data in a topic of this name? Such a topic is never created: a monitor
 * would read it, and conclude that there are no groups. */
bool kafka_is_internal(struct span topic);

/* A topic's settings are lines of the form name=value. Three are limits of the streams. The others
 * are in the first stream's `gateway`, and some of them decide about compaction. */
void kafka_settings_of(struct span stream_spec, struct buf *out);
bool kafka_is_limit(struct span name);
/* A bit for each word of a cleanup.policy: 1 compact, 2 delete, 4 any other. */
unsigned kafka_policy_bits(struct span list);
unsigned kafka_policy_of(struct span settings);
/* Append the fields of a StreamSpec that all partitions get. */
void kafka_settings_to_limits(struct span settings, struct buf *spec);
/* The same for a compacted topic. `per_key` is the stream's value so far. */
void kafka_settings_to_compaction(struct span settings, uint64_t per_key, struct buf *spec);
/* Append the fields that only the first stream gets. */
void kafka_settings_to_first(struct span settings, struct span old_spec, int64_t count,
                             struct buf *spec);

#endif
