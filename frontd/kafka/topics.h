/* topics: Kafka's topics in the catalogue. Partition 0 of "orders" is the stream "orders", and
 * partition 2 is "orders._p2". A label of the first stream gives their number. Kafka's offsets are
 * ours minus 1. */
#ifndef FRONTD_KAFKA_TOPICS_H
#define FRONTD_KAFKA_TOPICS_H

#include "common/base/name.h"

#include "frontd/kafka/call.h"

#define KAFKA_PARTITIONS_LABEL "kafka.partitions"

enum { KAFKA_PARTITIONS_MAX = 1000 };

/* The name of a partition's stream: `topic` itself, or a text in `room`. Empty if too long. */
struct span kafka_partition_name(struct span topic, int64_t partition, char room[NAME_SIZE_MAX]);
/* The reverse, by the name alone: returns the partition, which is 0 for most names. */
int64_t kafka_partition_of(struct span stream, struct span *ret_topic);
/* Returns NULL if a topic may have this name, else the reason. */
const char *kafka_topic_problem(struct span topic);
/* Does Kafka keep its own data in a topic of this name? Such a topic is never created: a monitor
 * would read it, and conclude that there are no groups. */
bool kafka_is_internal(struct span topic);
/* `first` is the topic's first stream. A label that it lacks is empty. */
struct span kafka_label(const struct catalog_stream *first, const char *name);
int64_t kafka_partition_count(const struct catalog_stream *first);
/* Do the topic's records show the time of storing, whatever their producer has said? */
bool kafka_has_append_time(const struct catalog_stream *first);
/* Then each record needs a key. */
bool kafka_is_compacted(const struct catalog_stream *first);
/* Is it only compacted? Then it may be the only copy of a program's state. */
bool kafka_keeps_all(const struct catalog_stream *first);

/* Find the stream of a partition. Returns KAFKA_OK, KAFKA_INVALID_TOPIC,
 * KAFKA_TOPIC_AUTHORIZATION_FAILED if the user may not see it, or
 * KAFKA_UNKNOWN_TOPIC_OR_PARTITION. */
enum kafka_error kafka_find_partition(const struct kafka_call *call, struct span topic,
                                      int64_t partition, const struct catalog_stream **ret_stream);
/* The first stream of the topic with this ID, or NULL. */
const struct catalog_stream *kafka_find_topic_id(const struct kafka_call *call, struct span id);
/* The first stream of the next topic that the user may see, in order of name; or NULL. Begin with
 * an empty `after`. */
const struct catalog_stream *kafka_next_topic(const struct kafka_call *call, struct span after);

#endif
