/* large: the limits of a batch that Kafka would store, and of restored records. */
#ifndef COMMON_WIRE_LARGE_H
#define COMMON_WIRE_LARGE_H

#include "common/base/minmax.h"
#include "common/wire/batch.h"

enum {
    /* Without compression. A record of this size still fits into a frame, a chunk and the journal
     * when it has become a dead letter. */
    LARGE_BATCH_BYTES = 30 << 20,
    LARGE_RECORDS = 1 << 20,
    LARGE_HEADERS = 1 << 16,
};

/* Raise the usual limits. Half of a journal file must hold the batch, and some bytes more. */
static inline struct batch_limits large_limits(struct batch_limits limits,
                                               uint64_t journal_file_bytes)
{
    uint64_t bytes = min_u64(LARGE_BATCH_BYTES, journal_file_bytes / 32 * 15);
    limits.batch_bytes_max = max_u64(limits.batch_bytes_max, bytes);
    limits.record_bytes_max = limits.batch_bytes_max;
    limits.records_max = LARGE_RECORDS;
    limits.headers_max = UINT32_MAX; /* dead letters have more than LARGE_HEADERS */
    limits.header_bytes_max = UINT32_MAX;
    return limits;
}

#endif
