/* topics: Kafka's topics in the catalogue. */
#ifndef FRONTD_KAFKA_CORE_TOPICS_H
#define FRONTD_KAFKA_CORE_TOPICS_H

#include "common/gateways/kafka_topic.h"

#include "frontd/kafka/core/needs.h"

/* `first` is the topic's first stream. A setting that it lacks is empty. */
struct span kafka_setting(const struct catalog_stream *first, const char *name);
int64_t kafka_partition_count(const struct catalog_stream *first);
/* Would Kafka compress a batch that comes with this codec, because the topic wants another? */
bool kafka_compresses_anew(struct span settings, unsigned codec);
enum { KAFKA_FACTOR_MAX = 32 };
/* The replication factor that a client gave for this partition; 0: none. */
int64_t kafka_factor(const struct catalog_stream *stream);
/* Then each record needs a key. */
bool kafka_is_compacted(const struct catalog_stream *first);
/* Is it only compacted? Then it may be the only copy of a program's state. */
bool kafka_keeps_all(const struct catalog_stream *first);

/* The name of a topic may differ from that of its first stream. It is valid like the stream. */
struct span kafka_topic_name(const struct catalog_stream *first);
/* Returns the stream's partition. */
int64_t kafka_topic_of(const struct catalog_stream *stream, struct span *ret_topic);
/* NULL: there is none. It does not check the user's rights. */
const struct catalog_stream *kafka_first_stream(const struct kafka_call *call, struct span topic);
/* Is the name kept from new topics? */
bool kafka_is_reserved(struct span topic);

/* Find the stream of a partition. Returns KAFKA_OK, KAFKA_INVALID_TOPIC,
 * KAFKA_TOPIC_AUTHORIZATION_FAILED if the user may not see it, or
 * KAFKA_UNKNOWN_TOPIC_OR_PARTITION. */
enum kafka_error kafka_find_partition(const struct kafka_call *call, struct span topic,
                                      int64_t partition, const struct catalog_stream **ret_stream);
/* The same, whatever the user may see. */
enum kafka_error kafka_find_any_partition(const struct kafka_call *call, struct span topic,
                                          int64_t partition,
                                          const struct catalog_stream **ret_stream);
/* The same for partition 0, if the user has this right. Not each ACL lets it see the topic. */
enum kafka_error kafka_find_topic_for(const struct kafka_call *call, enum kafka_need need,
                                      struct span topic, const struct catalog_stream **ret_first);
/* The first stream of the topic with this ID, or NULL. */
const struct catalog_stream *kafka_find_topic_id(const struct kafka_call *call, struct span id);
/* The first stream of the next topic that the user may see, in order of name; or NULL. Begin with
 * an empty `after`, and go on with the stream's name. */
const struct catalog_stream *kafka_next_topic(const struct kafka_call *call, struct span after);
/* Is it a table of timers? Lists leave those out, or a consumer with a pattern would get records
 * before their time. */
bool kafka_is_for_timers(const struct catalog_stream *stream);

#endif
