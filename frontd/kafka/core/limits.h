/* limits: which batches a topic takes. Kafka measures a batch as it was sent, against the topic's
 * max.message.bytes. A larger batch is taken, too, if a native client could publish its records. */
#ifndef FRONTD_KAFKA_CORE_LIMITS_H
#define FRONTD_KAFKA_CORE_LIMITS_H

#include "frontd/kafka/core/convert.h"
#include "frontd/kafka/core/partitions.h"

/* The max.message.bytes that is in effect. Without a stream: the default. */
uint64_t kafka_message_bytes(const struct frontd *frontd, const struct catalog_stream *stream);

/* The largest batch of a topic that has no max.message.bytes. */
uint64_t kafka_message_bytes_default(const struct frontd *frontd);

/* What holds now for the partition's batch, and how it is stored. `stream` may be NULL. */
struct kafka_rules kafka_rules_of(const struct kafka_call *call,
                                  const struct catalog_stream *stream,
                                  const struct kafka_partition *partition);

#endif
