/* cold: see the header. Owns the few runs it keeps; their batches are slices of the buffers that
 * they were read into. Damaged frames are left out and reported, and everything after them is still
 * found. */
#include "logd/records/cold.h"

#include "common/base/err.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/packed/packed.h"
#include "common/store/journal_guest.h"
#include "logd/base/origin.h"
#include "logd/chunk/ahead.h"

/* Once records came from the object store, the cache may have at least this size: each reader needs
 * room for what was fetched for it. */
enum { FETCHED_BYTES_MAX = 64 << 20 };

/* For runs that a reader has begun. Small ones are cheap to read again, and would be too many. */
enum { BEGUN_BYTES_MAX = 48 << 20, BEGUN_RUN_BYTES_MIN = 64 << 10 };

struct run {
    struct list link; /* member of cold.runs, last used first */
    uint64_t group;
    uint64_t first; /* offset */
    uint64_t end;
    uint64_t bytes; /* memory of this run */
    struct stored *items;
    size_t count;
    size_t capacity;
    bool damaged;
    bool in_chunk;
    bool has_new_blanks;
    bool is_begun; /* see cold_expect */
    bool used;     /* the run was used since the last cold_age */
};

struct cold {
    struct journal *journal;
    const struct chunks *chunks;
    struct ahead *ahead;
    uint64_t bytes_max;
    uint64_t own_bytes_max; /* as configured: bytes_max may grow */
    uint64_t bytes;
    uint64_t begun_bytes; /* a part of `bytes` */
    struct list runs;
    struct stored blank; /* of cold_blank */
};

struct cold *cold_new(struct loop *loop, struct journal *journal, const struct chunks *chunks,
                      uint64_t bytes_max, unsigned workers)
{
    struct cold *self = MEM_NEW(struct cold);
    self->journal = journal;
    self->chunks = chunks;
    self->bytes_max = bytes_max;
    self->own_bytes_max = bytes_max;
    self->ahead = ahead_new(loop, chunks, workers);
    list_init(&self->runs);
    return self;
}

static void run_set_begun(struct cold *self, struct run *run, bool is_begun)
{
    self->begun_bytes -= run->is_begun ? run->bytes : 0;
    self->begun_bytes += is_begun ? run->bytes : 0;
    run->is_begun = is_begun;
}

static void run_free(struct cold *self, struct run *run)
{
    run_set_begun(self, run, false);
    list_remove(&run->link);
    self->bytes -= run->bytes;
    for (size_t i = 0; i < run->count; i++) {
        slice_release(&run->items[i].batch);
    }
    mem_free(run->items);
    mem_free(run);
}

void cold_destroy(struct cold **self)
{
    if (*self == NULL) {
        return;
    }
    LIST_EACH (struct run, each, &(*self)->runs, link) {
        run_free(*self, each);
    }
    ahead_destroy(&(*self)->ahead);
    MEM_FREE(*self);
}

uint64_t cold_bytes(const struct cold *self)
{
    return self->bytes + ahead_bytes(self->ahead);
}

void cold_age(struct cold *self)
{
    LIST_EACH (struct run, run, &self->runs, link) {
        if (!run->used) {
            run_free(self, run);
        } else {
            run->used = false;
        }
    }
}

void cold_drop(struct cold *self, uint64_t group)
{
    cold_trim(self, group, UINT64_MAX);
    if (self != NULL) {
        ahead_drop(self->ahead, group);
    }
}

void cold_trim(struct cold *self, uint64_t group, uint64_t first_offset)
{
    if (self == NULL) { /* there is no cache during recovery */
        return;
    }
    LIST_EACH (struct run, run, &self->runs, link) {
        if (run->group == group && run->end <= first_offset) {
            run_free(self, run);
        }
    }
}

/* Visits the entries of one extent, except those that were replaced by others. Replaced entries
 * exist only in streams with several replicas. */
struct walk {
    const struct extent *extent;
    uint64_t next; /* index */
    journal_visit_fn *visit;
    void *ud;
};

static int walk_on_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                         uint32_t frame_bytes)
{
    struct walk *self = ud;
    return extent_takes(self->extent, entry, &self->next)
               ? self->visit(self->ud, entry, position, frame_bytes)
               : 0;
}

int cold_walk(struct journal *journal, const struct extent *extent, journal_visit_fn *visit,
              void *ud, bool *ret_damaged)
{
    struct walk walk = {extent, extent->first_index, visit, ud};
    uint64_t at = extent->position;
    uint64_t end = extent->position + extent->bytes;
    *ret_damaged = false;
    for (;;) {
        uint64_t corrupt_at = 0;
        int error =
            journal_read(journal, extent->group, at, end - at, walk_on_frame, &walk, &corrupt_at);
        if (error != ERR_CORRUPT) {
            return error;
        }
        *ret_damaged = true;
        at = corrupt_at + 1;
        error = at < end ? journal_find(journal, at, end - at, &at) : ERR_NOT_FOUND;
        if (error != 0) {
            return error == ERR_NOT_FOUND || error == ERR_INCOMPLETE ? 0 : error;
        }
    }
}

static void run_add(struct run *self, uint64_t base, uint32_t count, uint64_t ts_us,
                    const struct slice *batch)
{
    MEM_GROW(self->items, self->count, self->capacity, 16);
    self->items[self->count++] = (struct stored){base, count, ts_us, slice_ref(batch)};
}

static int run_on_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                        uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    if (entry->type == JOURNAL_ENTRY && entry->count != 0) {
        struct slice batch = entry_batch(entry);
        run_add(ud, entry->base, entry->count, entry->ts_us, &batch);
    }
    return 0;
}

static int read_extent(struct cold *self, const struct cold_stream *of, const struct extent *extent,
                       struct run *run)
{
    run->first = extent->base;
    run->end = extent->base + extent->records;
    run->bytes = extent->bytes;
    journal_skip_unreadable(self->journal, of->skips_unreadable);
    int error = cold_walk(self->journal, extent, run_on_frame, run, &run->damaged);
    journal_skip_unreadable(self->journal, false);
    return error;
}

/* Takes `content`. Returns NULL if there is no memory. */
static struct payload *share(struct buf *content)
{
    struct payload *payload = payload_wrap(content->data, content->size, mem_free, content->data);
    if (payload == NULL) {
        buf_release(content);
    }
    *content = (struct buf){0};
    return payload;
}

/* Keep the records before `end` of a batch in `payload`. */
static int take_batch(struct run *run, struct chunk_batch batch, uint64_t end,
                      struct payload *payload)
{
    LOCAL_BUF(room);
    struct slice slice = slice_make(payload, batch.batch);
    int error = batch.base + batch.count > end ? packed_slice_to_plain(&slice, &room) : 0;
    batch.batch = slice.bytes;
    error = error == 0 ? chunk_batch_cut(&batch, 0, end) : error;
    if (error == 0) {
        run_add(run, batch.base, batch.count, batch.ts_us,
                &(struct slice){slice.owner, batch.batch});
        run->has_new_blanks = run->has_new_blanks || batch.batch.size == 0;
    }
    slice_release(&slice);
    return error;
}

/* Take the records of a block before `end`, and a reference to the payload into which they point. */
static int take_records(struct run *run, uint64_t end, struct chunk_records *records,
                        struct payload *payload)
{
    struct chunk_batch batch;
    int error = payload != NULL ? 0 : ERR_NO_MEMORY;
    while (error == 0 && records->next < end && (error = chunk_batch_next(records, &batch)) == 1) {
        error = take_batch(run, batch, end, payload);
    }
    payload_unref(&payload);
    return error;
}

static int read_block(struct cold *self, const struct cold_stream *of,
                      const struct chunk_place *place, uint64_t offset, struct run *run)
{
    struct buf content = {0};
    struct chunk_block block = {0};
    struct chunk_records records;
    struct payload *ready = ahead_take(self->ahead, of->log_group, place, offset, &block, &records);
    int error = ready != NULL
                    ? 0
                    : chunks_read_stored(self->chunks, place, offset, &block, &content, &records);
    if (error == 0) {
        error = take_records(run, UINT64_MAX, &records, ready != NULL ? ready : share(&content));
    } else {
        buf_release(&content);
    }
    if ((error == ERR_IO && !of->skips_unreadable) || error == ERR_NO_MEMORY ||
        error == ERR_AGAIN) {
        return error;
    }
    /* If the block is unknown, the whole chunk cannot be read. */
    run->first = block.records != 0 ? block.first : place->first;
    run->end = block.records != 0 ? block.first + block.records : place->last + 1;
    run->bytes = block.raw_bytes;
    run->damaged = error != 0;
    return 0;
}

const struct extent *cold_extent(const struct extents *extents, uint64_t offset)
{
    const struct extent *extent = extents_find_offset(extents, offset);
    return extent != NULL && extent->base <= offset && offset >= extents->first_offset ? extent
                                                                                       : NULL;
}

/* Is the record readable there? */
static bool run_has(const struct run *self, uint64_t offset)
{
    bool has = !self->damaged;
    for (size_t i = 0; i < self->count && !has; i++) {
        has = self->items[i].base <= offset && offset < self->items[i].base + self->items[i].count;
    }
    return has;
}

static struct run *cold_find(const struct cold *self, const struct cold_stream *of, uint64_t offset)
{
    LIST_EACH (struct run, run, &self->runs, link) {
        if (run->group == of->log_group && run->first <= offset && offset < run->end &&
            run_has(run, offset)) {
            return run;
        }
    }
    return NULL;
}

/* Put a new run into the cache, and drop those that were not used for the longest time. */
static void keep(struct cold *self, struct run *run)
{
    run->bytes += run->capacity * sizeof(*run->items) + sizeof(*run);
    self->bytes += run->bytes;
    list_push_front(&self->runs, &run->link);
    for (struct list *node = self->runs.previous; node != &run->link;) {
        struct run *old = LIST_ENTRY(node, struct run, link);
        bool has_many_begun = self->begun_bytes > BEGUN_BYTES_MAX;
        bool has_many_others = self->bytes - self->begun_bytes > self->bytes_max;
        node = has_many_begun || has_many_others ? node->previous : &run->link;
        if (old->is_begun ? has_many_begun : has_many_others) {
            run_free(self, old);
        }
    }
}

void cold_trust_blanks(struct cold *self)
{
    LIST_ENTRY(self->runs.next, struct run, link)->has_new_blanks = false;
}

struct cold_run cold_blank(struct cold *self, uint64_t first, uint64_t end)
{
    uint32_t count = (uint32_t) min_u64(end - first, CHUNK_BLANK_MAX);
    self->blank = (struct stored){.base = first, .count = count};
    return (struct cold_run){
        .first = first, .end = first + count, .items = &self->blank, .count = 1};
}

uint32_t cold_prepare(struct cold *self, const struct cold_stream *of, uint64_t offset,
                      uint32_t records_max, uint64_t bytes_max)
{
    struct ahead_page page = {
        .log_group = of->log_group,
        .stream = of->id,
        .offset = offset,
        .records_max = records_max,
        .bytes_max = bytes_max,
        .lacks = offset,
        .may_be_shorter = cold_is_crowded(self),
        .end = cold_extent(of->extents, offset) == NULL ? chunks_end(self->chunks, of->id) : 0};
    const struct run *run;
    while (page.lacks < min_u64(page.end, offset + records_max) && page.has_bytes < bytes_max &&
           (run = cold_find(self, of, page.lacks)) != NULL) {
        page.has_bytes += run->bytes * (run->end - page.lacks) / (run->end - run->first);
        page.lacks = run->end;
    }
    /* It borrows from the room for begun runs. */
    uint64_t unused = BEGUN_BYTES_MAX - min_u64(self->begun_bytes, BEGUN_BYTES_MAX);
    return ahead_begin_page(self->ahead, &page, self->own_bytes_max + unused / 2);
}

void cold_expect(struct cold *self, uint64_t log_group, uint64_t offset)
{
    ahead_end_page(self->ahead, offset);
    if (!list_is_empty(&self->runs)) {
        struct run *run = LIST_ENTRY(self->runs.next, struct run, link);
        if (run->group == log_group && run->first <= offset && offset < run->end) {
            run_set_begun(self, run, run->bytes >= BEGUN_RUN_BYTES_MIN);
        }
    }
}

bool cold_is_crowded(const struct cold *self)
{
    return self->begun_bytes > BEGUN_BYTES_MAX / 2;
}

static int read_run(struct cold *self, const struct cold_stream *of, const struct extent *extent,
                    uint64_t offset, struct run **ret_run)
{
    const struct chunk_place *place =
        extent == NULL ? chunks_find(self->chunks, of->id, offset) : NULL;
    if (extent == NULL && (place == NULL || place->first > offset)) {
        return ERR_NOT_FOUND;
    }
    struct run *run = MEM_NEW(struct run);
    list_init(&run->link);
    run->group = of->log_group;
    run->in_chunk = extent == NULL;
    int error = extent != NULL ? read_extent(self, of, extent, run)
                               : read_block(self, of, place, offset, run);
    if (error != 0) {
        run->bytes = 0; /* not counted yet */
        run_free(self, run);
        return error;
    }
    keep(self, run);
    *ret_run = run;
    return 0;
}

/* Read the record from the journal, or else from a chunk, or let the object store send it. */
static int cold_load(struct cold *self, const struct cold_stream *of, uint64_t offset,
                     struct run **ret_run)
{
    const struct extent *extent = cold_extent(of->extents, offset);
    struct run *grown =
        extent != NULL && extent->base != offset ? cold_find(self, of, extent->base) : NULL;
    if (grown != NULL && !grown->in_chunk) {
        run_free(self, grown); /* the extent has grown */
    }
    int error = read_run(self, of, extent, offset, ret_run);
    if (extent != NULL && (error != 0 || !run_has(*ret_run, offset))) {
        if (read_run(self, of, NULL, offset, ret_run) == 0 && run_has(*ret_run, offset)) {
            return 0;
        }
        error = read_run(self, of, extent, offset, ret_run); /* what is readable there */
    }
    bool is_lost =
        error == ERR_NOT_FOUND || error == ERR_IO || (error == 0 && !run_has(*ret_run, offset));
    return is_lost && offset < of->stored_below ? ERR_AGAIN : error;
}

int cold_put(struct cold *self, uint64_t log_group, const struct chunk_block *block, uint64_t end,
             struct chunk_records *records, struct buf *content)
{
    struct run *run = MEM_NEW(struct run);
    list_init(&run->link);
    run->group = log_group;
    run->first = block->first;
    run->end = min_u64(block->first + block->records, end);
    run->used = true;
    int error = take_records(run, end, records, share(content));
    if (error != 0) {
        run_free(self, run);
        return error;
    }
    run->bytes = block->raw_bytes;
    self->bytes_max = self->bytes_max > FETCHED_BYTES_MAX ? self->bytes_max : FETCHED_BYTES_MAX;
    keep(self, run);
    return 0;
}

int cold_get(struct cold *self, const struct cold_stream *of, uint64_t offset,
             struct cold_run *ret_run)
{
    struct run *run = cold_find(self, of, offset);
    bool fresh = run == NULL;
    int error = fresh ? cold_load(self, of, offset, &run) : 0;
    if (error != 0) {
        return error;
    }
    run->used = true;
    run_set_begun(self, run, false);
    list_remove(&run->link);
    list_push_front(&self->runs, &run->link);
    *ret_run = (struct cold_run){run->first,    run->end, run->items,   run->count,
                                 run->in_chunk, fresh,    run->damaged, run->has_new_blanks};
    return 0;
}

uint64_t cold_covered(const struct chunks *chunks, const struct cold_stream *of, uint64_t from,
                      uint64_t end)
{
    uint64_t next = from;
    do {
        from = next;
        const struct extent *extent = cold_extent(of->extents, from);
        next =
            extent != NULL ? extent->base + extent->records : chunks_covered(chunks, of->id, from);
    } while (next > from && next < end);
    return next < end ? next : end;
}

uint64_t cold_next(const struct chunks *chunks, const struct cold_stream *of, uint64_t from,
                   uint64_t end)
{
    const struct extent *extent = extents_find_offset(of->extents, from);
    const struct chunk_place *place = chunks_find(chunks, of->id, from);
    end = extent != NULL && extent->base < end ? extent->base : end;
    end = place != NULL && place->first < end ? place->first : end;
    return end > from ? end : from;
}
