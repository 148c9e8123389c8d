/* records: turns a Kafka batch (format 2) into a RecordBatch, and back. No I/O. */
#ifndef FRONTD_KAFKA_RECORDS_H
#define FRONTD_KAFKA_RECORDS_H

#include "common/base/buf.h"

#include "frontd/kafka/errors.h"

struct kafka_batch {
    int64_t producer; /* negative: it is not idempotent */
    int64_t epoch;
    int64_t sequence; /* of the first record */
    int64_t count;
    const char *problem; /* after an error: the reason, for people */
};

/* Append the records of one Kafka batch to `out`. They may have `size_max` bytes, before and after
 * that. `plain` is room for decompression. After an error, `out` has a part of them. */
enum kafka_error kafka_records_read(struct span bytes, size_t size_max, struct buf *plain,
                                    struct buf *out, struct kafka_batch *ret_batch);

/* Append the records of a ReadOk, whose other fields are `meta`, as one Kafka batch without
 * compression. Returns their number; nothing is appended for none. */
int64_t kafka_records_write(struct span meta, struct span batch, struct buf *out);

#endif
