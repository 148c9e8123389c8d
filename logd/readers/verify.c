/* verify: see the header. Owns nothing between calls. Reads only files of the journal and chunks:
 * the caches would hide damage. */
#include "logd/readers/verify.h"

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/packed/packed.h"
#include "logd/chunk/chunks.h"
#include "logd/stream/body.h"

enum {
    STEP_BYTES = 512 << 10,
    /* moving to the next extent on the disk takes as long as reading this many bytes */
    SEEK_BYTES = 16 << 10,
    RECORD_HEAD_BYTES = 12,
};

struct reading {
    const struct offset_set *removed;
    uint64_t first;
    uint64_t next; /* offset of the next record */
    uint64_t before;
    uint64_t hole_end; /* the records from `next` to this offset cannot be read; 0: none found */
    uint64_t unpacked_bytes;
    uint32_t checksum;
    bool lacks_memory;
};

/* Each replica drops the bytes of removed records at another time, so they are not read. */
static void pass_removed(struct reading *self)
{
    if (self->removed->total != 0 && self->next < self->before) {
        self->next = min_u64(offset_set_skip(self->removed, self->next), self->before);
    }
}

static void add_record(struct reading *self, struct span record, uint64_t ts_us)
{
    uint8_t head[RECORD_HEAD_BYTES];
    bytes_put_u64(head, ts_us);
    bytes_put_u32(head + 8, (uint32_t) record.size);
    self->checksum = crc32c_extend(self->checksum, span_make(head, sizeof(head)));
    self->checksum = crc32c_extend(self->checksum, record);
    self->next++;
    pass_removed(self);
}

/* Add the records of a batch. Returns 1 if nothing more is needed, or if it cannot go on. */
static int add_batch(struct reading *self, uint64_t base, uint32_t count, uint64_t ts_us,
                     struct span rest)
{
    uint64_t end = base + count;
    if (count == 0 || end <= self->next) {
        return 0;
    }
    if (base > self->next) {
        self->hole_end = base;
        return 1;
    }
    LOCAL_BUF(plain);
    struct batch_record record;
    self->lacks_memory |= packed_to_plain(&rest, &plain) == ERR_NO_MEMORY; /* damage shows below */
    self->unpacked_bytes += plain.size;
    for (uint64_t offset = base; self->next < end && self->next < self->before; offset++) {
        if (batch_next(&rest, &record) != 1) {
            self->hole_end = end;
            return 1;
        }
        if (offset == self->next) {
            add_record(self, record.raw, ts_us);
        }
    }
    if (self->unpacked_bytes >= STEP_BYTES) {
        self->before = self->next; /* one extent may unpack to very much */
    }
    return self->next == self->before;
}

static int on_entry(void *ud, const struct journal_entry *entry, uint64_t position,
                    uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    return add_batch(ud, entry->base, entry->count, entry->ts_us, entry_batch(entry).bytes);
}

/* Read to the end of a run. What is missing there cannot be read. */
static int end_run(struct reading *self, uint64_t end, int error)
{
    if (self->hole_end == 0 && self->next < end && self->next < self->before) {
        self->hole_end = end;
    }
    /* ERR_IO: the disk cannot read this part */
    return error == ERR_NO_MEMORY || self->lacks_memory ? ERR_NO_MEMORY : 0;
}

static int read_extent(const struct stream *stream, const struct extent *extent,
                       struct reading *reading)
{
    struct journal *journal = stream->logd->journal;
    bool is_damaged = false;
    journal_forget_cached(journal, extent->position, extent->bytes);
    int error = cold_walk(journal, extent, on_entry, reading, &is_damaged);
    return end_run(reading, extent->base + extent->records, error);
}

static int read_block(const struct stream *stream, const struct chunk_place *place,
                      struct reading *reading, uint64_t *cost)
{
    LOCAL_BUF(content);
    struct chunk_block block = {0};
    struct chunk_records records;
    struct chunk_batch batch;
    int error =
        chunks_read_stored(stream->logd->chunks, place, reading->next, &block, &content, &records);
    while (error == 0 && chunk_batch_next(&records, &batch) == 1 &&
           add_batch(reading, batch.base, batch.count, batch.ts_us, batch.batch) == 0) {
    }
    *cost += block.raw_bytes;
    if (error == ERR_AGAIN) { /* the object store has the records, which are checked when read */
        if (reading->next == reading->first) {
            reading->next = place->last + 1 < reading->before ? place->last + 1 : reading->before;
        }
        reading->before = reading->next; /* they are a part of their own */
        return 0;
    }
    return end_run(reading, block.records != 0 ? block.first + block.records : place->last + 1,
                   error);
}

int verify_read(const struct stream *stream, uint64_t first, uint64_t before,
                struct verify_part *ret_part)
{
    struct reading reading = {
        .removed = &stream->removal.removed,
        .next = first > stream->first_offset ? first : stream->first_offset,
        .before = before < stream->next_offset ? before : stream->next_offset,
    };
    const struct chunks *chunks = stream->logd->chunks;
    struct cold_stream places = stream_places(stream);
    uint64_t cost = 0;
    int error = 0;
    reading.first = reading.next;
    *ret_part = (struct verify_part){.first = reading.next};
    pass_removed(&reading);
    while (error == 0 && reading.hole_end == 0 && reading.next < reading.before &&
           cost < STEP_BYTES) {
        const struct extent *extent = cold_extent(&stream->extents, reading.next);
        const struct chunk_place *place = chunks_find(chunks, &stream->id, reading.next);
        cost += SEEK_BYTES;
        if (extent != NULL) {
            cost += extent->bytes;
            error = read_extent(stream, extent, &reading);
            place = chunks_find(chunks, &stream->id, reading.next);
            if (reading.hole_end != 0 && place != NULL && place->first <= reading.next) {
                reading.hole_end = 0; /* these records were repaired */
                error = read_block(stream, place, &reading, &cost);
            }
        } else if (place != NULL && place->first <= reading.next) {
            error = read_block(stream, place, &reading, &cost);
        } else {
            reading.hole_end = cold_next(chunks, &places, reading.next, reading.before);
        }
    }
    /* A part has either readable or damaged records. If readable ones come first, this part ends
     * before the damaged ones. */
    ret_part->is_damaged = reading.hole_end != 0 && reading.next == ret_part->first;
    ret_part->next = reading.next;
    if (ret_part->is_damaged) {
        ret_part->next = reading.hole_end < reading.before ? reading.hole_end : reading.before;
    }
    ret_part->checksum = reading.checksum;
    LOCAL_BUF(removed);
    offset_set_write(reading.removed, ret_part->first, ret_part->next, SIZE_MAX, &removed);
    ret_part->removed = crc32c_extend(0, buf_span(&removed));
    return error;
}

/* Read the damaged record as for a client. So its damage is noted, and it is repaired. */
static void read_damaged(struct stream *stream, uint64_t offset)
{
    struct cold_run run;
    uint64_t last;
    if (stream->replica != NULL && !stream_is_deleted(stream) &&
        !stream_is_corrupt(stream, offset, &last)) {
        cold_drop(stream->logd->cold, stream->log_group); /* it may have a good copy from before */
        (void) stream_read_run(stream, offset, &run); /* an error is returned to a client later */
    }
}

void verify_answer(const struct request *request)
{
    struct logd *logd = request->logd;
    const struct verify_view *verify = request->fields;
    struct stream *stream = streams_find(logd, request->message->subject);
    struct verify_part part = {.first = verify->first, .next = verify->first};
    bool is_here = stream != NULL && !stream_is_other(stream, verify->stream_id);
    int error = 0;
    if (is_here) { /* otherwise the replica is new, and has no records yet */
        error = verify_read(stream, verify->first, verify->before, &part);
        if (part.is_damaged) {
            read_damaged(stream, part.first);
        }
    }
    if (error != 0) {
        answer_status(logd, request->message->ticket, error);
        return;
    }
    struct buf *meta = &logd->scratch;
    buf_reset(meta);
    VIEW_WRITE(meta, verify_ok, WITH(first, part.first), WITH(next, part.next),
               WITH(checksum, part.checksum), WITH(damaged, part.is_damaged),
               WITH(unusable, is_here && stream_is_damaged(stream)), .removed = part.removed,
               .applied_index = is_here ? stream->applied_index : 0);
    answer_ok(logd, request->message->ticket, RAILGUN__BUS_TYPE__BUS_LOG_VERIFY, buf_span(meta),
              NULL);
}
