/* ids_export: see the header. IDs are stored by their hashes, and only roughly in order. So each
 * answer selects the lowest ones after the cursor. Keeps nothing between the answers. */
#include "logd/ids/export.h"

#include <stdlib.h>

#include "common/store/bdb.h"
#include "common/wire/client.view.h"
#include "logd/base/core.h"
#include "logd/ids/run.h"

enum { ROWS_MAX = 4096 };

struct rank {
    uint64_t ts_us; /* 0 unless duplicates restart the window: then old offsets have news */
    uint64_t offset;
};

struct selection {
    struct ids *ids;
    uint64_t below;
    struct rank from;
    struct rank end; /* it falls while IDs are looked at */
    bool has_more;   /* `end` has fallen for lack of room */
    size_t count;
    struct ids_entry entries[2 * ROWS_MAX];
};

static struct rank rank_of(const struct selection *self, uint64_t ts_us, uint64_t offset)
{
    return (struct rank){self->ids->spec.refresh ? ts_us : 0, offset};
}

static bool is_before(struct rank one, struct rank other)
{
    return one.ts_us != other.ts_us ? one.ts_us < other.ts_us : one.offset < other.offset;
}

static int by_offset(const void *left, const void *right)
{
    const struct ids_entry *one = left;
    const struct ids_entry *other = right;
    return (one->offset > other->offset) - (one->offset < other->offset);
}

static int by_time(const void *left, const void *right)
{
    const struct ids_entry *one = left;
    const struct ids_entry *other = right;
    int order = (one->ts_us > other->ts_us) - (one->ts_us < other->ts_us);
    return order != 0 ? order : by_offset(left, right);
}

/* Keep only the lowest entries. */
static void narrow(struct selection *self)
{
    qsort(self->entries, self->count, sizeof(*self->entries),
          self->ids->spec.refresh ? by_time : by_offset);
    for (size_t i = 0; i < self->count; i++) {
        struct rank rank = rank_of(self, self->entries[i].ts_us, self->entries[i].offset);
        if (i == ROWS_MAX && is_before(rank, self->end)) {
            self->end = rank;
            self->has_more = true;
        }
        self->count = is_before(rank, self->end) ? self->count : i;
    }
}

static void look_at(struct selection *self, const struct ids_entry *entry)
{
    struct rank rank = rank_of(self, entry->ts_us, entry->offset);
    if (is_before(rank, self->from) || !is_before(rank, self->end)) {
        return;
    }
    if (entry->offset >= self->below) {
        self->end = rank;
        self->has_more = false;
        return;
    }
    self->entries[self->count++] = *entry;
    if (self->count == sizeof(self->entries) / sizeof(*self->entries)) {
        narrow(self);
    }
}

static bool may_have_some(const struct selection *self, const struct ids_bounds *bounds)
{
    return is_before(rank_of(self, bounds->oldest_us, bounds->lowest), self->end) &&
           !is_before(rank_of(self, bounds->newest_us, bounds->highest), self->from);
}

static int look_at_run(struct selection *self, const struct ids_run *run)
{
    struct ids_pool *pool = self->ids->pool;
    for (uint32_t block = 0; block < UINT32_C(1) << run->bits; block++) {
        uint8_t key[IDS_RUN_KEY_SIZE];
        int error =
            bdb_get(pool->blocks, NULL,
                    ids_run_key(key, self->ids->of.log_group, run->number, block), &pool->block);
        if (error != 0 && error != ERR_NOT_FOUND) { /* empty blocks are not stored */
            return error;
        }
        struct ids_entry entry;
        for (struct span rest = buf_span(&pool->block);
             error == 0 && ids_block_next(&rest, &entry);) {
            if (entry.offset >= self->ids->evicted_below) {
                look_at(self, &entry);
            }
        }
    }
    return 0;
}

static int look_at_all(struct selection *self)
{
    const struct ids_hot *hot = self->ids->hot;
    struct ids_bounds bounds = {0};
    struct ids_entry entry;
    int error = 0;
    LIST_EACH (const struct ids_run, run, &self->ids->runs, link) {
        const struct ids_step *steps = run->steps;
        /* Runs of format 4 or earlier lack their lowest offset, but follow each other. */
        bounds = (struct ids_bounds){.lowest = steps[0].offset != 0 || self->ids->spec.refresh
                                                   ? steps[0].offset
                                                   : bounds.highest,
                                     .highest = steps[IDS_RUN_STEPS].offset,
                                     .oldest_us = steps[0].ts_us,
                                     .newest_us = steps[IDS_RUN_STEPS].ts_us};
        error = error == 0 && may_have_some(self, &bounds) ? look_at_run(self, run) : error;
    }
    for (uint64_t place = 0, end = 0; ids_hot_next_bounds(hot, &end, &bounds); place = end) {
        while (may_have_some(self, &bounds) && ids_hot_next(hot, &place, &entry) && place <= end) {
            look_at(self, &entry);
        }
    }
    narrow(self);
    return error;
}

/* The first offset from `offset` on whose ID the copy may lack. */
static uint64_t next_wanted(const struct ids_wish *wish, uint64_t all_below, uint64_t offset)
{
    struct range run;
    if (offset < max_u64(all_below, wish->first_offset)) {
        return offset;
    }
    return offset_set_find_from(wish->removed, offset, &run) ? run.first : UINT64_MAX;
}

static int append_rows(struct ids *ids, const struct ids_wish *wish, struct ids_cursor_view *cursor,
                       struct buf *out)
{
    bool is_by_time = ids->spec.refresh;
    uint64_t from = next_wanted(wish, cursor->all_below, cursor->from);
    LOCAL_BUF(rows);
    if (!is_by_time && from >= wish->below) {
        cursor->from = wish->below;
        return 0;
    }
    struct selection *self = MEM_NEW(struct selection);
    self->ids = ids;
    self->below = wish->below;
    self->from = rank_of(self, cursor->at_us, is_by_time ? cursor->at_offset : from);
    self->end = rank_of(self, UINT64_MAX, wish->below);
    int error = look_at_all(self);
    qsort(self->entries, self->count, sizeof(*self->entries), by_time);
    for (const struct ids_entry *each = self->entries; each < self->entries + self->count; each++) {
        if (each->ts_us > ids->start_us && each->offset >= ids->forgotten_below &&
            (is_by_time || next_wanted(wish, cursor->all_below, each->offset) == each->offset)) {
            ids_block_append(&rows, each);
        }
    }
    if (!is_by_time) {
        cursor->from = self->end.offset;
    } else if (self->count != 0) { /* more IDs may get the last time, so it is read again */
        cursor->at_us = self->has_more ? self->end.ts_us : self->entries[self->count - 1].ts_us;
        cursor->at_offset = self->has_more ? self->end.offset : 0;
    }
    VIEW_WRITE(out, copied_ids, .rows = buf_span(&rows), .more = self->has_more);
    mem_free(self);
    return error;
}

int ids_export(struct ids *ids, const struct ids_wish *wish, struct buf *out)
{
    struct ids_cursor_view cursor = ids_cursor_view(wish->cursor);
    struct span salt = uuid_span(ids_salt(ids));
    struct ids_entry entry;
    LOCAL_BUF(forgotten);
    int error = 0;
    for (struct span rest = buf_span(&ids->forgotten_rows); ids_block_next(&rest, &entry);) {
        if (entry.offset <= wish->below) { /* the others must wait for their records */
            ids_block_append(&forgotten, &entry);
        }
    }
    uint64_t below = min_u64(ids->forgotten_below, wish->below);
    uint64_t sum = forgotten.size != 0 ? hash_bytes(buf_span(&forgotten), below) : below;
    if (!span_equal(cursor.salt, salt)) {
        cursor = (struct ids_cursor_view){.salt = salt, .all_below = wish->below};
        VIEW_WRITE(out, copied_ids, .more = true);
    } else if (cursor.forgotten != sum) {
        cursor.forgotten = sum;
        VIEW_WRITE(out, copied_ids, .more = true, .forgotten = buf_span(&forgotten),
                   .forgotten_below = below);
    } else {
        error = append_rows(ids, wish, &cursor, out);
    }
    VIEW_WRITE(out, copied_ids, .cursor_view = &cursor);
    return error;
}
