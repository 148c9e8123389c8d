/* extent: a run of consecutive entries of one group in one journal file. A value; owns nothing.
 * Recovery, the writer of .idx files and the journal's owner all make extents with these functions,
 * so their extents always agree. */
#include "common/store/extent.h"

#include "common/base/invariant.h"
#include "common/store/journal.h"

enum { EXTENT_DENSE_ABOVE = 64 << 10 };

static bool is_control(const struct journal_entry *entry)
{
    return entry->count == 0 || entry->kind == JOURNAL_KIND_BLANK ||
           entry->kind == JOURNAL_KIND_MIXED;
}

uint32_t extent_uncounted(const struct journal_entry *entry, uint32_t frame_bytes)
{
    bool has_outputs = entry->kind == JOURNAL_KIND_DATA || frame_bytes > EXTENT_DENSE_ABOVE;
    return entry->count == 0 && has_outputs ? frame_bytes : 0;
}

struct extent extent_of(const struct journal_entry *entry, uint64_t position, uint32_t frame_bytes)
{
    return (struct extent){
        .group = entry->group,
        .position = position,
        .bytes = frame_bytes,
        .own_bytes = frame_bytes,
        .first_index = entry->index,
        .last_index = entry->index,
        .term = entry->term,
        .base = entry->count != 0 ? entry->base : 0,
        .records = entry->count,
        .first_ts_us = entry->ts_us,
        .last_ts_us = entry->ts_us,
        .control_bytes = extent_uncounted(entry, frame_bytes),
        .has_control = is_control(entry),
    };
}

/* Does the entry continue index, term and offsets? */
static bool extent_continues(const struct extent *self, const struct journal_entry *entry)
{
    if (entry->group != self->group || entry->term != self->term ||
        self->last_index == UINT64_MAX || entry->index != self->last_index + 1) {
        return false;
    }
    if (entry->count == 0 || self->records == 0) {
        return true;
    }
    return entry->base == self->base + self->records;
}

bool extent_add(struct extent *self, const struct journal_entry *entry, uint64_t position,
                uint32_t frame_bytes)
{
    if (position >> 32 != self->position >> 32 || position < self->position + self->bytes ||
        !extent_continues(self, entry)) {
        return false;
    }
    uint64_t span = position + frame_bytes - self->position;
    uint64_t own = (uint64_t) self->own_bytes + frame_bytes;
    if (span > EXTENT_SPAN_MAX || (span > EXTENT_DENSE_ABOVE && own * 2 < span)) {
        return false;
    }
    self->bytes = (uint32_t) span;
    self->own_bytes = (uint32_t) own;
    self->last_index = entry->index;
    if (entry->ts_us > self->last_ts_us) { /* entries of Raft itself have no time */
        self->last_ts_us = entry->ts_us;
    }
    self->has_control = self->has_control || is_control(entry);
    if (entry->count != 0) {
        if (self->records == 0) {
            self->base = entry->base;
        }
        self->records += entry->count;
    }
    self->control_bytes += extent_uncounted(entry, frame_bytes);
    INVARIANT(self->own_bytes <= self->bytes);
    return true;
}
