/* piece: see the header. Owns nothing. */
#include "logd/cluster/piece.h"

#include "common/base/bytes.h"
#include "common/chunk/writer.h"
#include "logd/chunk/chunks.h"
#include "logd/stream/body.h"

struct filling {
    struct buf *out;
    size_t bytes_max;
    uint64_t next; /* index */
    bool skips_lost;
};

/* May the next entry be a later one? */
static bool skips(const struct filling *self)
{
    return self->skips_lost && self->out->size == 0;
}

static void append(struct buf *out, const struct journal_entry *entry)
{
    uint8_t head[PIECE_HEAD_BYTES] = {0};
    bytes_put_u64(head, entry->term);
    bytes_put_u64(head + 8, entry->index);
    bytes_put_u64(head + 16, entry->base);
    bytes_put_u64(head + 24, entry->ts_us);
    bytes_put_u32(head + 32, entry->count);
    bytes_put_u32(head + 36, (uint32_t) entry->payload.bytes.size);
    head[40] = entry->kind;
    buf_append(out, span_make(head, sizeof(head)));
    buf_append(out, entry->payload.bytes);
}

static int on_entry(void *ud, const struct journal_entry *entry, uint64_t position,
                    uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    struct filling *self = ud;
    if (entry->index < self->next) {
        return 0;
    }
    if (self->out->size >= self->bytes_max || (entry->index != self->next && !skips(self))) {
        return 1;
    }
    append(self->out, entry);
    self->next = entry->index + 1;
    return 0;
}

/* Were records lost by damage between the index `next` and extent `i`? Entries that the journal has
 * released do not count. Their records are below the first offset. */
static bool has_hole(const struct stream *stream, size_t i, uint64_t next)
{
    const struct extents *extents = &stream->extents;
    const struct extent *before = i > 0 ? &extents->items[i - 1] : NULL;
    uint64_t end = i < extents->count ? extents->items[i].first_index : stream->applied_index + 1;
    uint64_t offset = before != NULL ? before->base + before->records : 0;
    uint64_t last;
    offset = offset > stream->first_offset ? offset : stream->first_offset;
    return next < end && stream_is_corrupt(stream, offset, &last);
}

int piece_read(const struct stream *stream, uint64_t after, bool skips_lost, size_t bytes_max,
               struct buf *out, bool *ret_is_last)
{
    struct filling filling = {out, bytes_max, after + 1, skips_lost};
    bool is_readable = true;
    size_t i = extents_find_index(&stream->extents, after + 1);
    for (; out->size < bytes_max && is_readable; i++) {
        is_readable = skips(&filling) || !has_hole(stream, i, filling.next);
        if (i == stream->extents.count || !is_readable) {
            break;
        }
        const struct extent *extent = &stream->extents.items[i];
        bool has_damage; /* perhaps only in entries that are not needed */
        filling.next = filling.next > extent->first_index ? filling.next : extent->first_index;
        int error = cold_walk(stream->logd->journal, extent, on_entry, &filling, &has_damage);
        is_readable = skips(&filling) ||
                      (error == 0 && (filling.next > extent->last_index || out->size >= bytes_max));
    }
    *ret_is_last = is_readable && out->size < bytes_max;
    return is_readable || out->size != 0 ? 0 : ERR_CORRUPT;
}

/* Append the batches of the run from offset *from on, and advance it. */
static int append_run(const struct cold_run *run, uint64_t *from, struct buf *out)
{
    LOCAL_BUF(plain);
    int error = 0;
    for (size_t i = 0; i < run->count && error == 0; i++) {
        const struct stored *item = &run->items[i];
        struct chunk_batch part = {item->base, item->count, item->ts_us, item->batch.bytes};
        if (item->base > *from) { /* the records between are damaged */
            return 0;
        }
        error = chunk_batch_cut_any(&part, *from, UINT64_MAX, &plain);
        if (error == 0 && part.count != 0) {
            append(out, &(struct journal_entry){.kind = LOG_KIND_BATCH,
                                                .base = part.base,
                                                .count = part.count,
                                                .ts_us = part.ts_us,
                                                .payload = {NULL, part.batch}});
            *from += part.count;
        }
    }
    return error;
}

int piece_read_records(struct stream *stream, uint64_t from, size_t bytes_max, struct buf *out,
                       uint64_t *ret_last)
{
    int error = 0;
    from = from > stream->first_offset ? from : stream->first_offset;
    if (from >= stream->next_offset) {
        return ERR_OUT_OF_RANGE;
    }
    while (error == 0 && out->size < bytes_max && from < stream->next_offset &&
           !stream_is_corrupt(stream, from, ret_last)) {
        struct cold_run run;
        error = stream_read_run(stream, from, &run);
        error = error == 0 ? append_run(&run, &from, out) : error;
    }
    return error == 0 && out->size == 0 ? ERR_CORRUPT : error;
}

int piece_find_evicted(const struct stream *stream, uint64_t from, uint64_t *ret_last)
{
    const struct chunks *chunks = stream->logd->chunks;
    from = from > stream->first_offset ? from : stream->first_offset;
    if (!chunks_is_evicted(chunks, &stream->id, from)) {
        return 0;
    }
    *ret_last = chunks_find(chunks, &stream->id, from)->last;
    return ERR_CORRUPT;
}

/* Can a replica do without these uploaded records? It needs the last one for its ID. */
static bool may_stay_in_store(const struct stream *stream, uint64_t first, uint64_t last)
{
    struct range missing;
    return last + 1 < stream->next_offset &&
           (stream->ship.missing == NULL ||
            !ranges_find_from(stream->ship.missing, first, &missing) || missing.first > last);
}

int piece_read_heads(const struct stream *stream, uint64_t from, bool of_uploaded, size_t bytes_max,
                     struct buf *out)
{
    const struct chunks *chunks = stream->logd->chunks;
    const struct chunk_place *place;
    int error = 0;
    from = from > stream->first_offset ? from : stream->first_offset;
    while (error == 0 && out->size < bytes_max &&
           (place = chunks_find(chunks, &stream->id, from)) != NULL && place->first <= from &&
           place->last < shipped_lacks(&stream->shipped, from).first &&
           (chunks_is_evicted(chunks, &stream->id, from) ||
            (of_uploaded && may_stay_in_store(stream, from, place->last)))) {
        struct chunk chunk = {0};
        error = chunks_open_head(chunks, place, &chunk);
        if (error == 0) { /* the chunk may have later records, which are not uploaded */
            error = chunk_copy_part(&chunk, &chunk.stream, from, place->last + 1, out);
        }
        chunk_close(&chunk);
        from = place->last + 1;
    }
    return error == ERR_CORRUPT ? 0 : error; /* without a head, the records are sent */
}

int piece_next(struct slice *piece, uint64_t log_group, struct journal_entry *ret_entry)
{
    struct span rest = piece->bytes;
    if (rest.size == 0) {
        return 0;
    }
    if (rest.size < PIECE_HEAD_BYTES) {
        return ERR_BAD_FORMAT;
    }
    const uint8_t *head = rest.data;
    uint32_t size = bytes_get_u32(head + 36);
    if (size > rest.size - PIECE_HEAD_BYTES) {
        return ERR_BAD_FORMAT;
    }
    *ret_entry = (struct journal_entry){
        .type = JOURNAL_ENTRY,
        .kind = head[40],
        .group = log_group,
        .term = bytes_get_u64(head),
        .index = bytes_get_u64(head + 8),
        .base = bytes_get_u64(head + 16),
        .ts_us = bytes_get_u64(head + 24),
        .count = bytes_get_u32(head + 32),
        .payload = {piece->owner, span_make(head + PIECE_HEAD_BYTES, size)},
    };
    piece->bytes = span_make(head + PIECE_HEAD_BYTES + size, rest.size - PIECE_HEAD_BYTES - size);
    return 1;
}
