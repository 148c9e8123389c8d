/* unpacked: gives the records of packed batches (common/wire/packed_summary.h). It keeps those that
 * were used last, so that the pages of one reader, and several readers, share the work. Its limits
 * count the bytes in memory. */
#ifndef LOGD_RECORDS_UNPACKED_H
#define LOGD_RECORDS_UNPACKED_H

#include "logd/records/tail.h"

struct unpacked;
/* `bytes_max` limits the batches that were read to their end. It adds each unpacking to *count. */
struct unpacked *unpacked_new(uint64_t bytes_max, uint64_t *count);
/* Accepts NULL. */
void unpacked_destroy(struct unpacked **self);

/* If the committed batch is packed, let *stored point to its plain form, which is valid until the
 * next call. Returns 0, ERR_CORRUPT or ERR_NO_MEMORY. */
int unpacked_get(struct unpacked *self, uint64_t log_group, const struct stored **stored);
/* The same, but it may give only a part of the batch that has this offset. */
int unpacked_get_part(struct unpacked *self, uint64_t log_group, uint64_t offset,
                      const struct stored **stored);
/* A reader will go on at this offset, inside the batch that was used last. That batch stays beyond
 * `bytes_max`, or readers that take turns would unpack it once for each page. If there are too many
 * such batches, their next records stay as small compressed pieces. */
void unpacked_expect(struct unpacked *self, uint64_t offset);
/* Is the room for such batches short? */
bool unpacked_is_crowded(const struct unpacked *self);

/* Drop the batches of a log group, whose offsets may get other records. */
void unpacked_drop(struct unpacked *self, uint64_t log_group);
/* Drop the batches that were not used since the last call. */
void unpacked_age(struct unpacked *self);
uint64_t unpacked_bytes(const struct unpacked *self);

#endif
