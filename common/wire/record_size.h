/* record_size: writes and drops Record.size, with which a record counts less than its content.
 * batch_measure (batch.h) defines the size of a record. All batches here must be checked. */
#ifndef COMMON_WIRE_RECORD_SIZE_H
#define COMMON_WIRE_RECORD_SIZE_H

#include "common/base/buf.h"

/* Append the records to `out`, each with its share of `size`. */
void record_sizes_share(struct span batch, uint64_t size, struct buf *out);
/* Append the records to `out`, without Record.size. */
void record_sizes_drop(struct span batch, struct buf *out);

#endif
