/* extents: see the header. Owns an array of values. Never reads the journal. Checks order and
 * continuity, because recovery passes what it finds on the disk. */
#include "logd/records/extents.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/store/journal.h"

void extents_release(struct extents *self)
{
    mem_free(self->items);
    *self = (struct extents){0};
}

static void extents_grow(struct extents *self)
{
    if (self->count < self->capacity) {
        return;
    }
    /* Small at first, because there may be ten thousand streams with one extent each; later grows
     * by half. */
    size_t capacity = self->capacity == 0   ? 1
                      : self->capacity < 16 ? self->capacity * 2
                                            : self->capacity + self->capacity / 2;
    self->items = mem_resize(self->items, capacity, sizeof(*self->items));
    self->capacity = capacity;
}

uint64_t extents_last_index(const struct extents *self)
{
    return self->count == 0 ? 0 : self->items[self->count - 1].last_index;
}

uint64_t extents_end_offset(const struct extents *self)
{
    if (self->count == 0) {
        return 0;
    }
    const struct extent *last = &self->items[self->count - 1];
    return last->base + last->records;
}

/* Does the extent have records that are still needed? */
static bool extent_is_live(const struct extents *self, const struct extent *item)
{
    return item->records != 0 && item->base + item->records > self->first_offset;
}

/* Does a replay need entries of an extent without live records, if the newest snapshot contains the
 * entries up to `last_index`? The records themselves may be in chunks. But only the entry tells a
 * replay their offsets, and who published them. */
static bool needs_replay(const struct extents *self, const struct extent *item, uint64_t last_index)
{
    bool has_kept = item->records != 0 && item->base + item->records > self->removed_below;
    return item->last_index > last_index && (item->has_control || has_kept);
}

static void extents_append(struct extents *self, const struct extent *extent)
{
    uint64_t end = extents_end_offset(self);
    extents_grow(self);
    struct extent *item = &self->items[self->count++];
    *item = *extent;
    if (item->records == 0) {
        item->base = end; /* so that the bases stay in order, for the search */
    }
    if (self->count > 1 && item->last_ts_us < item[-1].last_ts_us) {
        /* entries of Raft itself have no time: keep the times in order, too */
        item->last_ts_us = item[-1].last_ts_us;
    }
    self->bytes += extent_record_bytes(item);
    if (self->live + 1 == self->count && !extent_is_live(self, item)) {
        self->live++; /* no records yet: skip this extent */
        self->bytes -= extent_record_bytes(item);
    }
}

int extents_push(struct extents *self, const struct extent *extent)
{
    if (extent->first_index == 0 || extent->last_index < extent->first_index ||
        extent->first_index <= extents_last_index(self)) {
        return ERR_BAD_FORMAT;
    }
    if (extent->records != 0 && (extent->base == 0 || extent->base < extents_end_offset(self) ||
                                 extent->base > UINT64_MAX - extent->records)) {
        return ERR_BAD_FORMAT;
    }
    extents_append(self, extent);
    return 0;
}

void extents_add(struct extents *self, const struct journal_entry *entry, uint64_t position,
                 uint32_t frame_bytes)
{
    INVARIANT(entry->index > extents_last_index(self));
    if (entry->count != 0) {
        INVARIANT(entry->base >= extents_end_offset(self));
    }

    if (self->count != 0) {
        struct extent *last = &self->items[self->count - 1];
        if (extent_add(last, entry, position, frame_bytes)) {
            if (self->live < self->count) {
                self->bytes += frame_bytes - extent_uncounted(entry, frame_bytes);
            } else if (extent_is_live(self, last)) {
                self->live--;
                self->bytes += extent_record_bytes(last);
            }
            return;
        }
    }
    struct extent fresh = extent_of(entry, position, frame_bytes);
    extents_append(self, &fresh);
}

/* --- trimming --- */

__extension__ typedef unsigned __int128 extents_wide;

void extents_trim(struct extents *self, uint64_t first_offset, uint64_t last_index)
{
    self->first_offset = max_u64(self->first_offset, first_offset);
    while (self->live < self->count && !extent_is_live(self, &self->items[self->live])) {
        self->bytes -= extent_record_bytes(&self->items[self->live++]);
    }
    size_t kept = 0;
    for (size_t i = 0; i < self->live; i++) {
        const struct extent *item = &self->items[i];
        if (needs_replay(self, item, last_index) ||
            (self->keeps_from != 0 && item->position >= self->keeps_from)) {
            self->items[kept++] = *item;
        }
    }
    if (kept == self->live) {
        return;
    }
    memmove(&self->items[kept], &self->items[self->live],
            (self->count - self->live) * sizeof(*self->items));
    self->count -= self->live - kept;
    self->live = kept;
    if (self->count == 0) {
        MEM_FREE(self->items);
        self->capacity = 0;
    } else if (self->count < self->capacity / 4) {
        self->capacity = self->count * 2;
        self->items = mem_resize(self->items, self->capacity, sizeof(*self->items));
    }
}

void extents_keep(struct extents *self, uint64_t position)
{
    self->keeps_from = position;
}

uint64_t extents_needed(const struct extents *self, uint64_t last_index)
{
    for (size_t i = 0; i < self->live; i++) {
        const struct extent *item = &self->items[i];
        if (needs_replay(self, item, last_index)) {
            return item->position;
        }
    }
    return self->live < self->count ? self->items[self->live].position : UINT64_MAX;
}

/* The part of this extent's bytes that belongs to records before `offset`. */
static uint64_t extent_share(const struct extent *extent, uint64_t offset)
{
    if (extent->records == 0 || offset <= extent->base) {
        return 0;
    }
    uint64_t before = offset - extent->base;
    return before >= extent->records
               ? extent_record_bytes(extent)
               : (uint64_t) ((extents_wide) extent_record_bytes(extent) * before / extent->records);
}

uint64_t extents_live_bytes(const struct extents *self)
{
    if (self->live == self->count) {
        return 0;
    }
    return self->bytes - extent_share(&self->items[self->live], self->first_offset);
}

const struct extent *extents_find_offset(const struct extents *self, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, self->count, self->items[at].base + self->items[at].records <= offset);
    while (at < self->count && self->items[at].records == 0) {
        at++;
    }
    return at < self->count ? &self->items[at] : NULL;
}

size_t extents_find_index(const struct extents *self, uint64_t index)
{
    size_t at;
    SEARCH_SORTED(at, self->count, self->items[at].last_index < index);
    return at;
}

const struct extent *extents_find_time(const struct extents *self, uint64_t ts_us)
{
    size_t at;
    SEARCH_SORTED(at, self->count, self->items[at].last_ts_us < ts_us);
    while (at < self->count && self->items[at].records == 0) {
        at++;
    }
    return at < self->count ? &self->items[at] : NULL;
}
