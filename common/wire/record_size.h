/* record_size: writes and drops Record.size, with which a record counts less than its content.
 * batch_measure (batch.h) defines the size of a record. All batches here must be checked. */
#ifndef COMMON_WIRE_RECORD_SIZE_H
#define COMMON_WIRE_RECORD_SIZE_H

#include "common/base/buf.h"

/* Divides `size` among the records of a batch, by their bytes. Packed batches store only `size`, so
 * the rule must never change. */
struct record_shares {
    uint64_t per_byte;
    uint64_t given;
};
struct record_shares record_shares_make(uint64_t size, uint64_t batch_bytes);
/* The share of the next record, which ends after `end` bytes of the batch. */
uint64_t record_shares_next(struct record_shares *self, uint64_t end);

/* Append the records to `out`, each with its share of `size`. */
void record_sizes_share(struct span batch, uint64_t size, struct buf *out);
/* Append the records to `out`, without Record.size. */
void record_sizes_drop(struct span batch, struct buf *out);

#endif
