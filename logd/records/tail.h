/* tail: the newest committed records of all streams, in memory as the publishers sent them. When
 * the limit for the whole daemon is reached, the oldest batch is dropped, whichever stream it
 * belongs to. */
#ifndef LOGD_RECORDS_TAIL_H
#define LOGD_RECORDS_TAIL_H

#include "common/base/payload.h"

/* One stored batch, from one publish. */
struct stored {
    uint64_t base; /* the offset of the batch's first record */
    uint32_t count;
    uint64_t ts_us;
    struct slice batch; /* it may be packed: see unpacked.h */
};

/* The part of one stream. A zeroed struct is empty, and takes no memory. */
struct tail_stream {
    struct stored *ring;
    uint32_t head;
    uint32_t count;
    uint32_t capacity; /* a power of two */
    /* How many batches at `head` are trimmed. A trimmed batch stays in the ring until all streams
     * have dropped their older batches. */
    uint32_t gone;
};

struct tail;
struct tail *tail_new(uint64_t bytes_max);
/* All streams must be dropped before. Accepts NULL. */
void tail_destroy(struct tail **self);

/* Keep a batch; takes its own reference. Batches come in order of offset. A batch above the limit
 * is not kept. */
void tail_push(struct tail *self, struct tail_stream *stream, const struct stored *stored);
/* The batch that contains `offset`, or NULL. Valid until the next push, drop or shrink. */
const struct stored *tail_find(const struct tail_stream *stream, uint64_t offset);
/* Drop all batches of a stream. */
void tail_drop(struct tail *self, struct tail_stream *stream);
/* Release batches whose records are all below `first_offset`. */
void tail_trim(struct tail *self, struct tail_stream *stream, uint64_t first_offset);
/* Drop the oldest batches until at most `bytes` are left. */
void tail_shrink(struct tail *self, uint64_t bytes);

/* Memory in use, as counted against the limit. */
uint64_t tail_bytes(const struct tail *self);

#endif
