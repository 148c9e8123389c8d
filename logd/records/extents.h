/* extents: where the entries of one stream are in the journal, in order of index and offset. Grows
 * by single entries, or by whole extents during recovery. A zeroed struct is empty. */
#ifndef LOGD_RECORDS_EXTENTS_H
#define LOGD_RECORDS_EXTENTS_H

#include <stddef.h>

#include "common/store/extent.h"

struct extents {
    struct extent *items; /* for an extent without records, `base` is the next offset */
    size_t count;
    size_t capacity;
    /* index of the first extent with records that are kept; the extents before it are only kept for
     * their control entries */
    size_t live;
    uint64_t bytes;        /* counted bytes of its journal frames, from extent `live` on */
    uint64_t first_offset; /* the offset that was last given to extents_trim */
    uint64_t
        removed_below;   /* the stream's first offset; below first_offset, chunks have the rest */
    uint64_t keeps_from; /* the position that was last given to extents_keep; 0: none */
};

void extents_release(struct extents *self);

/* Add a recovered extent. Returns 0, or ERR_BAD_FORMAT if it does not follow all others (nothing is
 * added). */
int extents_push(struct extents *self, const struct extent *extent);

/* Add the newest committed entry. */
void extents_add(struct extents *self, const struct journal_entry *entry, uint64_t position,
                 uint32_t frame_bytes);

/* Records below `first_offset` and control entries up to `last_index` are no longer needed: drop
 * extents that contain nothing else. Neither value ever decreases. */
void extents_trim(struct extents *self, uint64_t first_offset, uint64_t last_index);
/* Keep extents from this position of the journal on, even if this node does not need them: other
 * replicas may lack them. Call it before extents_trim, which could drop them. */
void extents_keep(struct extents *self, uint64_t position);
/* The position of the first extent with control entries after `last_index`, or with records that
 * are kept; UINT64_MAX: none. */
uint64_t extents_needed(const struct extents *self, uint64_t last_index);
/* Counted bytes of journal frames, from the first kept record on. If this record is inside
 * an extent, the part of the extent before it does not count. */
uint64_t extents_live_bytes(const struct extents *self);

/* Returns the first extent with records at or after `offset`, or NULL. It contains `offset` unless
 * there is a hole. */
const struct extent *extents_find_offset(const struct extents *self, uint64_t offset);
/* The index of the first extent with entries at or after `index`; count if there is none. */
size_t extents_find_index(const struct extents *self, uint64_t index);
/* Returns the first extent with records whose last time is >= ts_us, or NULL. */
const struct extent *extents_find_time(const struct extents *self, uint64_t ts_us);

/* The last entry's index, and the offset after the last record; 0 if empty. */
uint64_t extents_last_index(const struct extents *self);
uint64_t extents_end_offset(const struct extents *self);

#endif
