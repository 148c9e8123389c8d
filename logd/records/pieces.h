/* pieces: records of a large batch, kept in memory as small pieces. Each piece is compressed alone,
 * so a reader pays only for the one that it needs. */
#ifndef LOGD_RECORDS_PIECES_H
#define LOGD_RECORDS_PIECES_H

#include "common/base/list.h"
#include "logd/records/tail.h"

struct pieces {
    struct list all; /* in the order of their offsets */
    uint64_t bytes;  /* compressed */
};

void pieces_init(struct pieces *self);
void pieces_release(struct pieces *self);

/* Make pieces of all records, or of the first ones if memory is short. There must be none yet. */
void pieces_cut(struct pieces *self, const struct stored *plain);
/* Keep the piece that has the offset, and those after it that fit into `bytes_max`. */
void pieces_trim(struct pieces *self, uint64_t offset, uint64_t bytes_max);
/* Give `plain`, which has no bytes, the pieces with so many records or bytes from the offset on, as
 * far as they are kept. Returns false if no piece has the offset, or there is no memory. */
bool pieces_load(struct pieces *self, uint64_t offset, uint32_t records, uint64_t bytes,
                 struct stored *plain);

#endif
