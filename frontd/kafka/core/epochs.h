/* epochs: tells consumers that a restore or a repair has given their offsets to other records.
 *
 * The leader epoch of a partition rises only then, or when its topic is created again. A client
 * that sees a new epoch asks where its own has ended (OffsetForLeaderEpoch), and goes back there.
 * Clients without epochs are noticed only while they are beyond the end, or by their connection. */
#ifndef FRONTD_KAFKA_CORE_EPOCHS_H
#define FRONTD_KAFKA_CORE_EPOCHS_H

#include "frontd/kafka/core/call.h"

struct kafka_partition;

/* Lower epochs come with offsets that were copied from Kafka, and say nothing about our records. */
enum { KAFKA_EPOCH_OWN_MIN = 1 << 20 };

/* The present leader epoch of the partition with this stream. */
int64_t kafka_epoch(const struct catalog_stream *stream);
/* Call it after kafka_partition_begin. If the client already knows the next epoch, it must
 * ask again: returns false, with partition->error set. */
bool kafka_check_epoch(struct kafka_partition *partition);
/* From which offset on may the stream have other records than in this epoch? INT64_MAX: none. */
int64_t kafka_epoch_end(const struct catalog_stream *stream, int64_t epoch);
/* The offset at which the stream went on after its last restore or repair. -1: it had none. */
int64_t kafka_continued_at(const struct catalog_stream *stream);

#endif
