/* unpacked: gives the records of packed batches (common/wire/packed_summary.h).
 *
 * A batch that is read in parts stays as a whole, because nobody knows which part comes next: groups
 * look ahead, deliver less than they have read, and deliver again. If room is short, it stays as
 * compressed pieces. Only if these do not fit either, the batches share the room equally.
 * Of the other batches, a few recent ones stay, so that several readers share the work. */
#ifndef LOGD_RECORDS_UNPACKED_H
#define LOGD_RECORDS_UNPACKED_H

#include "logd/records/tail.h"

enum { UNPACKED_AGE_MAX = 30 };

struct unpacked;
/* `bytes_max` limits the batches that were read to their end. It adds each unpacking to *count. */
struct unpacked *unpacked_new(uint64_t bytes_max, uint64_t *count);
/* Accepts NULL. */
void unpacked_destroy(struct unpacked **self);

/* If the committed batch is packed, let *stored point to its plain form, which is valid until the
 * next call. Returns 0, ERR_CORRUPT or ERR_NO_MEMORY. */
int unpacked_get(struct unpacked *self, uint64_t log_group, const struct stored **stored);
struct unpacked_ask {
    uint64_t offset;
    uint32_t records_max;
    uint64_t bytes_max;
};
/* The same for a part of a packed batch. It has at least the record at the offset. */
int unpacked_read(struct unpacked *self, uint64_t log_group, struct unpacked_ask ask,
                  const struct stored **stored);
/* Is the room short for batches that are read in parts? */
bool unpacked_is_crowded(const struct unpacked *self);

/* Drop the batches of a log group, whose offsets may get other records. */
void unpacked_drop(struct unpacked *self, uint64_t log_group);
/* Drop the batches that were not used during UNPACKED_AGE_MAX calls. */
void unpacked_age(struct unpacked *self);
uint64_t unpacked_bytes(const struct unpacked *self);
/* The plain bytes of all unpackings so far. */
uint64_t unpacked_total(const struct unpacked *self);

#endif
