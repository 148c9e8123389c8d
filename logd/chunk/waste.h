/* waste: the bytes of removed records in chunk files, and the records that are worth storing again
 * with blanks. Records differ in size, so the waste of a place is measured by reading it. It is
 * read again when an eighth of its kept bytes may be gone. Nothing of this is stored. */
#ifndef LOGD_CHUNK_WASTE_H
#define LOGD_CHUNK_WASTE_H

#include "common/wire/offset_set.h"
#include "logd/chunk/chunks.h"

struct waste_stream {
    const struct uuid *id;
    const struct offset_set *removed;
    uint64_t first_offset;
    uint64_t below;               /* only records below this offset may become blanks */
    const struct ranges *corrupt; /* NULL: none */
};

struct waste_walk {
    uint64_t offset;    /* where to go on; 0 at the beginning of a stream */
    uint64_t bytes;     /* read so far */
    bool is_thorough;   /* also read places that have lost only a few records, which may be large */
    bool has_postponed; /* there is such a place */
};

/* Measure the stream's places until walk->bytes reaches `bytes_max`. Returns true at their end. */
bool waste_measure(struct chunks *self, const struct waste_stream *stream, uint64_t bytes_max,
                   struct waste_walk *walk);

/* Visit the records of files that are about half waste; if the disk `is_full`, an eighth is enough.
 * Their kept records have at most WASTE_KEPT_BYTES, and need about `room` bytes of the disk at
 * most. Returns true if others did not fit. */
enum { WASTE_KEPT_BYTES = 64 << 20 };
bool waste_find(struct chunks *self, uint64_t room, bool is_full, chunks_rest_fn *visit, void *ud);
/* The same for stale files (stale.h). Each is visited once, until stale_retry. */
void waste_find_stale(struct chunks *self, uint64_t room, chunks_rest_fn *visit, void *ud);

#endif
