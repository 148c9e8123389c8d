/* extent: where consecutive entries of one group are in the journal. Memory and the .idx files keep
 * one extent for up to EXTENT_SPAN_MAX bytes instead of an index entry for each frame. Most of
 * these bytes belong to the group; frames of other groups are skipped when reading. */
#ifndef COMMON_STORE_EXTENT_H
#define COMMON_STORE_EXTENT_H

#include <stdbool.h>
#include <stdint.h>

enum { EXTENT_SPAN_MAX = 256 << 10 };

struct extent {
    uint64_t group;
    uint64_t position;  /* position of the first frame */
    uint32_t bytes;     /* size from `position` to the end of the last frame */
    uint32_t own_bytes; /* how many of these bytes belong to the extent's group */
    uint64_t first_index;
    uint64_t last_index; /* all indexes from first_index to this one are present */
    uint64_t term;       /* term of all entries in it: a new term starts a new extent */
    uint64_t base;       /* offset of the first record inside; 0 when records is 0 */
    uint64_t records;    /* how many offsets it covers, consecutive from base */
    uint64_t first_ts_us;
    uint64_t last_ts_us;
    /* The part of own_bytes that extent_uncounted gives. 0 in an .idx file of format 1 or 2. */
    uint32_t control_bytes;
    bool has_control; /* contains control entries (count 0) */
    /* The extent also has entries after last_index, which are void (common/replica/found.h). So
     * sizes, records and the last time are too large. */
    bool is_cut;
    /* Recovery found a damaged payload. The extent has only this entry; its header is intact. */
    bool is_damaged;
};

/* At most so many bytes belong to records. */
static inline uint32_t extent_record_bytes(const struct extent *self)
{
    return self->own_bytes - self->control_bytes;
}

struct journal_entry;

/* How much of a frame is left out of extent_record_bytes: all of a transaction, and of a large
 * entry without records, such as a snapshot with an outbox. */
uint32_t extent_uncounted(const struct journal_entry *entry, uint32_t frame_bytes);

/* An extent of one frame. */
struct extent extent_of(const struct journal_entry *entry, uint64_t position, uint32_t frame_bytes);

/* Add the next frame of the same group. Returns false if it does not fit, and changes nothing then.
 * The frame must be in the same file, continue index and offset, have the same term, and not make
 * the extent too long. In an extent over 64 KiB at least half of the bytes must be the group's
 * own. */
bool extent_add(struct extent *self, const struct journal_entry *entry, uint64_t position,
                uint32_t frame_bytes);

#endif
