/* packed_summary: recognises a packed batch, and reads and writes its summary. A packed batch is the
 * compressed records of a Kafka batch, as they came. From level 5 on, it may stand in the place of
 * a RecordBatch. Of batch.h, only batch_measure accepts it; common/packed/packed.h gives its
 * records. docs/internals/disk-format.md describes the format. @thread any */
#ifndef COMMON_WIRE_PACKED_SUMMARY_H
#define COMMON_WIRE_PACKED_SUMMARY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"

enum {
    PACKED_TAG = 0x12,                 /* the first byte; no checked RecordBatch begins with it */
    PACKED_PLAIN_BYTES_MAX = 16 << 20, /* a read of one record may have to unpack so much */
};

/* Kafka's numbers. */
enum packed_codec { PACKED_NONE, PACKED_GZIP, PACKED_SNAPPY, PACKED_LZ4, PACKED_ZSTD };

struct packed_summary {
    unsigned codec;
    uint32_t count;
    uint32_t keys;          /* records that have a key, perhaps an empty one */
    uint32_t kafka_bytes;   /* of `records` without compression */
    uint32_t plain_bytes;   /* of the RecordBatch that packed_unpack gives */
    uint32_t unsized_bytes; /* of the same without Record.size */
    uint32_t largest;       /* the largest Record, without Record.size */
    uint32_t shared_size;   /* for record_sizes_share; 0: the records get no Record.size */
    uint32_t size;          /* as in batch_measure */
    int64_t first_ms;       /* the times in `records` count from it */
    uint64_t min_ms;        /* each record has a time */
    uint64_t max_ms;
    struct span records; /* compressed, and numbered from 0 without gaps */
};

static inline bool batch_is_packed(struct span batch)
{
    return batch.size != 0 && batch.data[0] == PACKED_TAG;
}

/* If *rest begins with a packed batch whose summary is possible, advance *rest and return true. */
bool packed_take(struct span *rest, struct packed_summary *ret_summary);
/* The same for bytes that must be exactly one packed batch. */
bool packed_read(struct span batch, struct packed_summary *ret_summary);
void packed_append(struct buf *out, const struct packed_summary *summary);

/* The size of a batch of either form, once it is plain. */
uint64_t batch_plain_bytes(struct span batch);

#endif
