/* stitch: makes the heads of one file for small chunks that were written side by side. A chunk that
 * continues the one before becomes a part of it, until that is full. The blocks are not touched: in the
 * file, they follow the heads in the same order. */
#ifndef COMMON_CHUNK_STITCH_H
#define COMMON_CHUNK_STITCH_H

#include "common/chunk/writer.h"

/* Zeroed at first. The caller releases `heads`. */
struct stitch {
    struct buf heads;
    size_t last;   /* where the last head begins */
    uint64_t next; /* the offset after its records */
};

/* Add the first of *chunks, as chunk_writer_finish made it without a key, and advance *chunks.
 * `continued`: the options that it shares with the chunk before; NULL: it begins a new one.
 * Returns 0 or an error of chunk_open. */
int stitch_add(struct stitch *self, struct span *chunks, const struct chunk_options *continued,
               struct span *ret_blocks);
/* Complete `heads`. */
void stitch_finish(struct stitch *self);

#endif
