/* single_read: owns a map for each extent that it has read. A map cuts the extent into pieces:
 * either some small frames, or some records of a large frame. Must never return bytes without
 * checking them. Whatever goes wrong is left to stream_read. */
#include "logd/stream/single_read.h"

#include "common/base/crc32c.h"
#include "common/base/search.h"
#include "common/store/journal_format.h"
#include "logd/stream/body.h"

enum {
    PIECE_BYTES = 4096,
    WALK_RECORDS_MAX = 256,    /* in memory, so many are passed faster than a piece is read */
    MAPS_BYTES_MAX = 16 << 20, /* enough for a journal of the default size */
    SOUGHT_MS = 1000,
};

struct piece {
    uint64_t base;
    uint64_t ts_us; /* 0: whole frames, which have their own times and checksums */
    uint32_t at;    /* its distance from the beginning of the extent */
    uint32_t size;  /* 0: a packed batch, which is left to stream_read */
    uint32_t crc;
    uint32_t rest; /* its distance from the end of its batch */
};

struct map {
    struct extent extent; /* as it was then; it may have grown */
    struct piece *pieces;
    size_t count;
    size_t capacity;
};

struct single_reads {
    struct hash64 *maps; /* by the position of the extent */
    uint64_t bytes;
    /* Where single_read_seek has ended. The reference keeps the batch's address from being used
     * again; the timer drops it. */
    struct slice sought;
    struct span rest;
    uint32_t passed; /* records before `rest` */
    struct wheel_timer timer;
};

static uint64_t map_bytes(const struct map *map)
{
    return sizeof(*map) + map->count * sizeof(*map->pieces);
}

static void map_free(void *ud)
{
    struct map *map = ud;
    mem_free(map->pieces);
    mem_free(map);
}

static void map_drop(struct single_reads *self, struct map *map)
{
    self->bytes -= map_bytes(map);
    map_free(hash64_remove(self->maps, map->extent.position));
}

static void forget_sought(void *ud)
{
    struct single_reads *self = ud;
    slice_release(&self->sought);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    forget_sought(ud);
}

struct single_reads *single_reads_new(struct logd *logd)
{
    struct single_reads *self = OWNER_NEW(logd->owner, struct single_reads);
    self->maps = owner_hash64(logd->owner, map_free);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->owner, forget_sought, self);
    return self;
}

int single_read_seek(struct logd *logd, const struct slice *batch, uint32_t skip,
                     struct span *ret_rest)
{
    struct single_reads *self = logd->single_reads;
    if (self->sought.bytes.data != batch->bytes.data ||
        self->sought.bytes.size != batch->bytes.size || self->passed > skip) {
        slice_release(&self->sought);
        self->sought = slice_ref(batch);
        self->rest = batch->bytes;
        self->passed = 0;
        loop_timer_ensure(logd->loop, &self->timer, SOUGHT_MS);
    }
    struct span record;
    uint32_t count;
    int error = batch_slice(self->rest, skip - self->passed, 1, 1, &record, &count);
    if (error != 0) {
        return error;
    }
    self->rest = span_after(self->rest, (size_t) (record.data - self->rest.data));
    self->passed = skip;
    *ret_rest = self->rest;
    return 0;
}

static void map_add(struct map *map, struct piece piece)
{
    MEM_GROW(map->pieces, map->count, map->capacity, 16);
    map->pieces[map->count++] = piece;
}

static int map_on_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                        uint32_t frame_bytes)
{
    struct map *map = ud;
    struct piece *last = map->count != 0 ? &map->pieces[map->count - 1] : NULL;
    uint32_t at = (uint32_t) (position - map->extent.position);
    if (entry->count == 0) {
        return 0;
    }
    if (batch_is_packed(entry_batch(entry).bytes)) {
        map_add(map, (struct piece){.base = entry->base, .at = at});
    } else if (last != NULL && last->size != 0 && last->ts_us == 0 &&
               at + frame_bytes - last->at <= PIECE_BYTES) {
        last->size = at + frame_bytes - last->at;
    } else if (frame_bytes <= PIECE_BYTES || entry->ts_us == 0) {
        map_add(map, (struct piece){.base = entry->base, .at = at, .size = frame_bytes});
    } else {
        struct span rest = entry_batch(entry).bytes;
        struct span part;
        uint32_t count;
        uint32_t end = at + JOURNAL_FRAME_BYTES + (uint32_t) entry->payload.bytes.size;
        for (uint64_t base = entry->base;
             batch_slice(rest, 0, UINT32_MAX, PIECE_BYTES, &part, &count) == 0; base += count) {
            map_add(map, (struct piece){base, entry->ts_us, end - (uint32_t) rest.size,
                                        (uint32_t) part.size, crc32c_extend(0, part),
                                        (uint32_t) rest.size});
            rest = span_make(rest.data + part.size, rest.size - part.size);
        }
    }
    return 0;
}

static const struct map *map_of(struct logd *logd, const struct extent *extent, uint64_t offset)
{
    struct single_reads *self = logd->single_reads;
    struct map *map = hash64_get(self->maps, extent->position);
    bool is_damaged;
    if (map != NULL && offset < map->extent.base + map->extent.records) {
        return map;
    }
    if (map != NULL) {
        map_drop(self, map);
    }
    bool is_full = self->bytes > MAPS_BYTES_MAX;
    for (size_t at = 0; is_full && (map = hash64_next(self->maps, &at)) != NULL;) {
        map_drop(self, map);
    }
    map = MEM_NEW(struct map);
    map->extent = *extent;
    if (cold_walk(logd->journal, extent, map_on_frame, map, &is_damaged) != 0 || is_damaged) {
        map->count = 0;
    }
    map->pieces = mem_resize(map->pieces, map->count + 1, sizeof(*map->pieces));
    ++*logd->count.cold_reads;
    self->bytes += map_bytes(map);
    (void) hash64_put(self->maps, extent->position, map); /* there is no other */
    return map;
}

/* If the batch has the record at page->base_offset, put it into the page. */
static void take_record(struct stream_page *page, struct slice batch, uint64_t base, uint64_t ts_us)
{
    struct span record;
    uint32_t count;
    if (batch_slice(batch.bytes, (uint32_t) (page->base_offset - base), 1, 1, &record, &count) ==
        0) {
        page->batch = slice_make(batch.owner, record);
        page->count = page->time_count = 1;
        page->times[0] = (struct stream_time){.ts_us = ts_us};
    }
}

static int take_from_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                           uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    struct stream_page *page = ud;
    if (page->base_offset - entry->base < entry->count) {
        take_record(page, entry_batch(entry), entry->base, entry->ts_us);
    }
    return page->count != 0;
}

/* If the piece's batch is still in memory, that saves a system call. `stored` may be NULL. */
static bool take_from_memory(struct stream_page *page, const struct piece *piece,
                             const struct stored *stored)
{
    if (stored == NULL || stored->batch.bytes.size < piece->rest) {
        return false;
    }
    struct span all = stored->batch.bytes;
    struct span bytes = span_make(all.data + all.size - piece->rest, piece->size);
    if (crc32c_extend(0, bytes) == piece->crc) {
        take_record(page, (struct slice){stored->batch.owner, bytes}, piece->base, piece->ts_us);
    }
    return page->count != 0;
}

static void read_piece(struct journal *journal, const struct map *map, const struct stored *stored,
                       struct stream_page *page)
{
    size_t after;
    bool is_damaged;
    SEARCH_SORTED(after, map->count, map->pieces[after].base <= page->base_offset);
    if (after == 0 || map->pieces[after - 1].size == 0) {
        return;
    }
    const struct piece *piece = &map->pieces[after - 1];
    struct extent part = map->extent;
    part.position += piece->at;
    part.bytes = piece->size;
    if (piece->ts_us == 0) {
        (void) cold_walk(journal, &part, take_from_frame, page, &is_damaged); /* the page tells */
        return;
    }
    if (take_from_memory(page, piece, stored)) {
        return;
    }
    struct payload *bytes = payload_new(piece->size);
    if (bytes != NULL &&
        journal_read_bytes(journal, part.position, payload_data(bytes), piece->size) == 0 &&
        crc32c_extend(0, payload_span(bytes)) == piece->crc) {
        take_record(page, (struct slice){bytes, payload_span(bytes)}, piece->base, piece->ts_us);
    }
    payload_unref(&bytes);
}

int single_read(struct stream *stream, uint64_t offset, struct stream_page *ret_page,
                uint64_t *ret_corrupt_last)
{
    const struct stored *stored = tail_find(&stream->tail, offset);
    bool is_near = stored != NULL && offset - stored->base <= WALK_RECORDS_MAX;
    const struct extent *extent = is_near ? NULL : cold_extent(&stream->extents, offset);
    memset(ret_page, 0, offsetof(struct stream_page, times));
    ret_page->base_offset = offset;
    if (is_near) {
        take_record(ret_page, stored->batch, stored->base, stored->ts_us);
    } else if (extent != NULL && !stream_is_corrupt(stream, offset, ret_corrupt_last)) {
        read_piece(stream->logd->journal, map_of(stream->logd, extent, offset), stored, ret_page);
    }
    return ret_page->count != 0 ? 0 : stream_read(stream, offset, 1, 1, ret_page, ret_corrupt_last);
}
