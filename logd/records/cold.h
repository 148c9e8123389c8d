/* cold: reads older records of a stream, wherever they are: in the journal or in a chunk. Keeps
 * what it has read last, so that sequential readers and several groups do not read the same bytes
 * again. */
#ifndef LOGD_RECORDS_COLD_H
#define LOGD_RECORDS_COLD_H

#include "common/chunk/chunk.h"
#include "common/store/extent.h"
#include "common/store/journal.h"
#include "logd/records/extents.h"
#include "logd/records/tail.h"

struct chunks;
struct cold;
struct loop;
/* Borrows journal and chunks. `workers`: see cold_prepare. */
struct cold *cold_new(struct loop *loop, struct journal *journal, const struct chunks *chunks,
                      uint64_t bytes_max, unsigned workers);
void cold_destroy(struct cold **self);

struct cold_stream { /* whose records */
    uint64_t log_group;
    const struct uuid *id;
    const struct extents *extents;
    uint64_t stored_below; /* the object store has all records below this offset */
    bool skips_unreadable; /* what the disk cannot read counts as damaged */
};

/* Consecutive batches, from an extent of the journal or a block of a chunk. Damaged batches are
 * missing. A batch without bytes is a blank (common/chunk/chunk.h). Batches may be packed. */
struct cold_run {
    uint64_t first; /* the offsets that it should have */
    uint64_t end;
    const struct stored *items;
    size_t count;
    bool in_chunk;
    bool fresh;          /* the batches were just read from the disk */
    bool damaged;        /* a part of the run could not be read */
    bool has_new_blanks; /* see cold_trust_blanks */
};

/* Get the run with this offset. May return ERR_NOT_FOUND: neither the journal nor a chunk has it;
 * ERR_AGAIN: only the object store has it; ERR_IO; or ERR_NO_MEMORY. The run is valid until the
 * next call. */
int cold_get(struct cold *self, const struct cold_stream *of, uint64_t offset,
             struct cold_run *ret_run);
/* The blanks of the run that was used last stand for removed records. */
void cold_trust_blanks(struct cold *self);
/* A run with one blank, from `first` to before `end`, or shorter. Valid until the next call. */
struct cold_run cold_blank(struct cold *self, uint64_t first, uint64_t end);
/* A reader is about to read such a page: workers begin to decompress it (logd/chunk/ahead.h).
 * Returns `records_max`, or less if the cache is crowded: the page then ends with a block. */
uint32_t cold_prepare(struct cold *self, const struct cold_stream *of, uint64_t offset,
                      uint32_t records_max, uint64_t bytes_max);
/* That reader will go on at this offset. If the run that was used last has it, that run stays beyond
 * the cache's size. Otherwise readers that take turns would read a large batch once for each
 * page. */
void cold_expect(struct cold *self, uint64_t log_group, uint64_t offset);
/* Is the room for such runs short? */
bool cold_is_crowded(const struct cold *self);
/* The extent to read this offset from, or NULL: chunks have it, or nobody. */
const struct extent *cold_extent(const struct extents *extents, uint64_t offset);
/* Keep the records of a block that was fetched from the object store, for the next cold_get: those
 * before `end`. Takes `content`, into which they point.
 * Returns 0, ERR_CORRUPT or ERR_NO_MEMORY. */
int cold_put(struct cold *self, uint64_t log_group, const struct chunk_block *block, uint64_t end,
             struct chunk_records *records, struct buf *content);

/* The first offset from `from` on that neither the journal nor a chunk has. `end`: look no further.
 * Reads nothing. */
uint64_t cold_covered(const struct chunks *chunks, const struct cold_stream *of, uint64_t from,
                      uint64_t end);
/* The next offset that one of them has; `end` if there is none before it. */
uint64_t cold_next(const struct chunks *chunks, const struct cold_stream *of, uint64_t from,
                   uint64_t end);

/* Drop runs that were not used since the last call. */
void cold_age(struct cold *self);
/* Drop all runs of a log group. */
void cold_drop(struct cold *self, uint64_t group);
/* Drop the runs of a log group whose records are all below this offset. */
void cold_trim(struct cold *self, uint64_t group, uint64_t first_offset);
uint64_t cold_bytes(const struct cold *self);

/* Visit every readable entry of the extent. *ret_damaged: some frames are damaged and were skipped.
 * Returns 0 or ERR_IO. */
int cold_walk(struct journal *journal, const struct extent *extent, journal_visit_fn *visit,
              void *ud, bool *ret_damaged);

#endif
