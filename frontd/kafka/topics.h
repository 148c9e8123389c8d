/* topics: Kafka's topics in the catalogue. */
#ifndef FRONTD_KAFKA_TOPICS_H
#define FRONTD_KAFKA_TOPICS_H

#include "common/gateways/kafka_topic.h"

#include "frontd/kafka/call.h"

/* `first` is the topic's first stream. A setting that it lacks is empty. */
struct span kafka_setting(const struct catalog_stream *first, const char *name);
int64_t kafka_partition_count(const struct catalog_stream *first);
/* Would Kafka compress a batch that comes with this codec, because the topic wants another? */
bool kafka_compresses_anew(const struct catalog_stream *first, unsigned codec);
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
