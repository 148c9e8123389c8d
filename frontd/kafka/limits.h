/* limits: which batches a topic takes. Kafka measures a batch as it was sent, against the topic's
 * max.message.bytes. A larger batch is taken, too, if a native client could publish its records. */
#ifndef FRONTD_KAFKA_LIMITS_H
#define FRONTD_KAFKA_LIMITS_H

#include "frontd/kafka/partitions.h"

/* The highest max.message.bytes that can take effect now. */
uint64_t kafka_message_bytes_most(const struct frontd *frontd);
/* The max.message.bytes that is in effect. Without a stream: the default. */
uint64_t kafka_message_bytes(const struct frontd *frontd, const struct catalog_stream *stream);

/* How large may the partition's batch be without compression? `stream` may be NULL. */
size_t kafka_unpacked_bytes_max(const struct frontd *frontd, const struct catalog_stream *stream,
                                const struct kafka_partition *partition);
/* Check the sizes of the partition's records, which `batch` has as a RecordBatch.
 * Returns false after it has set the partition's error. */
bool kafka_takes_batch(const struct frontd *frontd, const struct catalog_stream *stream,
                       struct kafka_partition *partition, struct span batch);
/* The largest batch of a topic that has no max.message.bytes. */
uint64_t kafka_message_bytes_default(const struct frontd *frontd);

struct kafka_times {
    uint64_t first_ms;
    uint64_t last_ms; /* UINT64_MAX: all are allowed */
};
/* The timestamps that the partition takes now. */
struct kafka_times kafka_allowed_times(const struct kafka_partition *partition);

#endif
