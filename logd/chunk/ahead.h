/* ahead: workers read and decompress the blocks of chunks that readers need next: those of the page
 * that a reader asks for, and if it reads one page after the other, those of its next page. A block
 * stays until all readers of its stream have passed it, or its room is needed. Packed batches stay
 * packed. */
#ifndef LOGD_CHUNK_AHEAD_H
#define LOGD_CHUNK_AHEAD_H

#include "common/base/payload.h"
#include "logd/chunk/chunks.h"

struct ahead;
struct loop;

struct ahead *ahead_new(struct loop *loop, const struct chunks *chunks, unsigned workers);
void ahead_destroy(struct ahead **self); /* accepts NULL */

struct ahead_page {
    uint64_t log_group;
    const struct uuid *stream;
    uint64_t offset;
    uint32_t records_max;
    uint64_t bytes_max;
    uint64_t lacks;     /* the caller has the records from `offset` to before this one */
    uint64_t has_bytes; /* about their size */
    uint64_t end;       /* from here on, records are not read from chunks */
    bool
        may_be_shorter; /* so that it ends with a block: the caller could not keep the rest of one */
};
/* A reader is about to read this page. All blocks together may take `room` bytes. Returns the most
 * records that the page should have. */
uint32_t ahead_begin_page(struct ahead *self, const struct ahead_page *page, uint64_t room);
/* That reader will go on at this offset. */
void ahead_end_page(struct ahead *self, uint64_t offset);

/* Get the block with this offset, as from chunks_read_stored, and a reference to its content. May
 * wait for a worker. Returns NULL if the block was not planned, or could not be read. */
struct payload *ahead_take(struct ahead *self, uint64_t log_group, const struct chunk_place *place,
                           uint64_t offset, struct chunk_block *ret_block,
                           struct chunk_records *ret_records);

/* Forget the blocks and readers of a stream. This also happens a few seconds after its last
 * page. */
void ahead_drop(struct ahead *self, uint64_t log_group);
uint64_t ahead_bytes(const struct ahead *self);

#endif
