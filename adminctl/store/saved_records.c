/* saved_records: see the header. Must never change an object. */
#include "adminctl/store/saved_records.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/chunk/writer.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/pb.h"
#include "common/wire/view.h"

#include "adminctl/backup/rebuild.h"
#include "adminctl/backup/refill.h"
#include "adminctl/base/ctl.h"
#include "adminctl/store/reader.h"
#include "adminctl/store/saved_objects.h"

enum {
    COPIED_BYTES = 4 << 20,       /* of the newest records, see copy_newest */
    COPIED_BLOCK_BYTES = 1 << 20, /* a larger request might be refused */
    REMOVED_BYTES = 64 << 10,     /* of the offsets in one request */
};

struct sending {
    struct ctl *ctl;
    struct lost_objects *objects;
    struct lost_counts *counts;
    uint64_t has;           /* the stream has got the records below this offset in an earlier run */
    uint64_t ts_us;         /* of the last record so far; 0: it is not known */
    uint64_t left;          /* bytes of the objects that follow, before compression */
    struct offset_set gone; /* offsets that have no object */
};

static uint64_t count_kept(const struct lost_stream *stream, uint64_t first, uint64_t end)
{
    return end - first - offset_set_count(&stream->removed.newest, first, end);
}

/* The store has lost records of the stream. */
static void note_lost(struct sending *self, const struct lost_stream *stream, uint64_t first,
                      uint64_t end)
{
    self->counts->lost += count_kept(stream, first, end);
    self->counts->incomplete++;
    ctl_note("stream '%s': the store has lost the records %" PRIu64 " to %" PRIu64, stream->path,
             first, end - 1);
}

/* The stream ends before `first`, although recent changes may have records from `again` on. */
static void note_end_lost(struct sending *self, const struct lost_stream *stream, uint64_t first,
                          uint64_t again, uint64_t end)
{
    note_lost(self, stream, first, again < end ? again : end);
    if (again < end) {
        self->counts->lost += count_kept(stream, again, end);
        ctl_note("stream '%s': the records %" PRIu64 " to %" PRIu64
                 " are not restored either, because recent changes cannot follow a gap. If you get "
                 "the missing objects back, delete the stream, and repeat the command",
                 stream->path, again, end - 1);
    }
}

static void put_key(const struct lost_stream *stream, struct buf *request)
{
    VIEW_WRITE(request, stored_records, WITH(key_id, uuid_span(&stream->key_id)),
               WITH(wrapped_key, span_make(stream->wrapped_key, sizeof(stream->wrapped_key))));
}

/* Let the stream read the records of this object from the store, from *next on and before `end`. */
static int add_stored(struct sending *self, const struct lost_stream *stream,
                      const struct lost_piece *piece, const struct uuid *id, uint64_t end,
                      uint64_t *next)
{
    LOCAL_BUF(request);
    LOCAL_BUF(head);
    uint64_t before = *next;
    int error = piece->chunk.blocks == 0 ? chunk_guess_head(&piece->object, id, end, &head)
                                         : chunk_copy_head(&piece->chunk, id, end, &head);
    size_t begin = pb_begin(&request, RESTORE__STORED);
    VIEW_WRITE(&request, stored_records, WITH(stream_id, uuid_span(&piece->mark->stream)),
               WITH(mark, piece->object.mark));
    put_key(stream, &request);
    pb_append_bytes(&request, STORED_RECORDS__HEAD, buf_span(&head));
    pb_end(&request, begin);
    int result =
        error == 0 ? rebuild_send(self->ctl, stream->backup.name, id, buf_span(&request), next) : 0;
    if (result == 0 && *next <= before) {
        result =
            ctl_refuse(ERR_CORRUPT,
                       "stream '%s' cannot be restored: record %" PRIu64 " is damaged in the store",
                       stream->path, before);
    }
    return result;
}

static bool has_ids(const struct lost_stream *stream)
{
    const Railgun__DedupSpec *dedup = stream->backup.spec->dedup;
    return dedup != NULL && dedup->mode != RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF;
}

/* Find the first block to copy: of the last COPIED_BYTES if the stream remembers message IDs, else
 * the last one. Returns false if the object has none of these. */
static bool find_copied(const struct lost_stream *stream, uint64_t left, const struct chunk *chunk,
                        struct chunk_block *ret_block)
{
    bool has_end = chunk->last + 1 == stream->backup.next_offset;
    *ret_block = (struct chunk_block){0};
    while (chunk_block_next(chunk, ret_block)) {
        if ((has_ids(stream) && left <= COPIED_BYTES) ||
            (has_end && ret_block->number == chunk->blocks)) {
            return true;
        }
        left -= left < ret_block->raw_bytes ? left : ret_block->raw_bytes;
    }
    return false;
}

/* Send the records of a block from *next on and before `end`, up to a damaged one. */
static int copy_block(const struct sending *self, const struct lost_stream *stream,
                      const struct uuid *id, struct chunk_records *records, uint64_t end,
                      uint64_t *next)
{
    struct refill refill = {.ctl = self->ctl, .name = stream->backup.name, .id = id, .next = *next};
    struct chunk_batch batch;
    while (chunk_batch_next(records, &batch) == 1 && batch.base < end &&
           chunk_batch_cut(&batch, 0, end) == 0 && refill_add(&refill, &batch)) {
    }
    int result = refill_end(&refill);
    *next = refill.next;
    return result;
}

/* Like add_stored, for the records before this block. Their sum leaves out the later records, so
 * that the stream knows its size without reading the store. */
static int add_stored_before(struct sending *self, const struct lost_stream *stream,
                             const struct lost_piece *piece, const struct uuid *id,
                             struct chunk_block block, uint64_t *next)
{
    struct lost_piece part = *piece;
    struct chunk_sum *sum = &part.chunk.sum;
    uint64_t end = block.first;
    LOCAL_BUF(content);
    struct chunk_records records;
    for (bool more = true; more && lost_read_block(self->ctl, piece, &block, &content, &records);
         more = chunk_block_next(&piece->chunk, &block)) {
        for (struct chunk_batch batch; chunk_batch_next(&records, &batch) == 1;) {
            sum->size -= min_u64(sum->size, batch_measure(batch.batch).size);
            sum->records -= min_u64(sum->records, batch.batch.size != 0 ? batch.count : 0);
        }
    }
    return add_stored(self, stream, &part, id, end, next);
}

/* A small block may have one in a packed batch. */
static bool has_large_record(struct span batch)
{
    struct batch_record record = {0};
    while (record.raw.size <= COPIED_BLOCK_BYTES && batch_next(&batch, &record) == 1) {
    }
    return record.raw.size > COPIED_BLOCK_BYTES;
}

/* Copy the newest records before `end` to the new cluster. So it knows their message IDs, and also
 * the one of the last record, which publishers may ask for. */
static int copy_newest(struct sending *self, const struct lost_stream *stream,
                       const struct lost_piece *piece, const struct uuid *id, uint64_t end,
                       uint64_t *next)
{
    struct chunk_block block;
    if (!find_copied(stream, self->left, &piece->chunk, &block) || block.first >= end) {
        return 0;
    }
    int result = block.first > *next ? add_stored_before(self, stream, piece, id, block, next) : 0;
    for (bool more = true; result == 0 && more; more = chunk_block_next(&piece->chunk, &block)) {
        LOCAL_BUF(content);
        struct chunk_records records;
        /* the first records of the block may be removed, or copied before */
        more = block.first <= *next && block.first + block.records > *next &&
               block.raw_bytes <= COPIED_BLOCK_BYTES;
        if (more && lost_read_block(self->ctl, piece, &block, &content, &records)) {
            result = has_large_record(records.batch)
                         ? 0
                         : copy_block(self, stream, id, &records, end, next);
        } else if (more && *next < end) {
            self->counts->incomplete++;
            ctl_note("stream '%s': the records from %" PRIu64 " on cannot be read from the store. "
                     "`adminctl stream verify` shows whether they are lost",
                     stream->path, *next);
        }
    }
    return result;
}

/* Give the stream the records of the next object. */
static int add_object(struct sending *self, struct lost_stream *stream, const struct uuid *id,
                      uint64_t *next)
{
    struct lost_piece piece;
    uint64_t first = *next;
    int result = lost_find(self->objects, &first, &piece);
    if (result != 0) {
        return result;
    }
    uint64_t gap_end = piece.mark != NULL ? first : stream->backup.next_offset;
    uint64_t removed_end = min_u64(offset_set_skip(&stream->removed.newest, *next), gap_end);
    offset_set_add(&self->gone, *next, gap_end - 1);
    if (removed_end > *next && stream->mark_count != 0) {
        lost_close(&piece);
        first = *next;
        piece = lost_deleted(stream, first, removed_end);
        piece.object.last_ts_us = self->ts_us;
    }
    if (piece.mark == NULL) {
        stream->backup.next_offset = *next; /* no object follows */
        return 0;
    }
    if (first != *next) {
        note_lost(self, stream, *next, first);
        stream->holes += count_kept(stream, *next, first);
        *next = *next == stream->backup.first_offset ? first : *next;
    }
    bool is_last = piece.mark == &stream->marks[stream->mark_count - 1];
    uint64_t end = is_last ? stream->backup.next_offset : piece.mark[1].from;
    end = piece.object.last < end ? piece.object.last + 1 : end;
    self->ts_us = end == piece.object.last + 1 ? piece.object.last_ts_us : 0;
    stream->end_us = max_u64(stream->end_us, piece.object.last_ts_us);
    uint64_t from = first;
    if (self->has > first) {
        first = *next = self->has < end ? self->has : end;
    }
    uint64_t begin = *next;
    /* An object and the one that replaces it are both there for a day. Only one counts. */
    uint64_t passed =
        lost_objects_bytes_within(self->objects, piece.object.mark, from, piece.object.last + 1);
    self->left = self->left - min_u64(self->left, passed) + piece.object.raw_bytes;
    if (piece.chunk.blocks != 0 && first == begin && first < end) {
        result = copy_newest(self, stream, &piece, id, end, next);
    }
    self->left -= piece.object.raw_bytes;
    begin = *next < end ? *next : begin;
    result =
        result == 0 && first < end ? add_stored(self, stream, &piece, id, end, &begin) : result;
    *next = begin;
    if (result == 0 && piece.problem != NULL) {
        /* The store does not give these records now. The stream gets them nevertheless, and
         * reads them from the store when that is possible. */
        self->counts->refused += *next - from;
        ctl_note("stream '%s': the store does not give the records %" PRIu64 " to %" PRIu64 ": %s",
                 stream->path, from, *next - 1, piece.problem);
    }
    lost_close(&piece);
    return result;
}

/* The command was interrupted. It may have copied the last records, but not noted that the store
 * has them, too. */
static int note_copied(struct sending *self, const struct lost_stream *stream,
                       const struct uuid *id, uint64_t next)
{
    struct lost_piece piece;
    uint64_t last = next - 1;
    int result = lost_find(self->objects, &last, &piece);
    if (result == 0 && piece.mark != NULL && last == next - 1) {
        uint64_t begin = stream->backup.first_offset;
        begin = piece.object.first > begin ? piece.object.first : begin;
        result = add_stored(self, stream, &piece, id, next, &begin);
    }
    lost_close(&piece);
    return result;
}

/* Say where the stream begins, and give it the key of the lost one. */
static int begin_stream(struct sending *self, const struct lost_stream *stream,
                        const struct uuid *id, uint64_t next)
{
    LOCAL_BUF(request);
    if (!uuid_is_nil(&stream->key_id)) {
        size_t begin = pb_begin(&request, RESTORE__STORED);
        put_key(stream, &request);
        pb_end(&request, begin);
    }
    return rebuild_send(self->ctl, stream->backup.name, id, buf_span(&request), &next);
}

static int send_removed(struct sending *self, struct lost_stream *stream, const struct uuid *id)
{
    struct saved_set *set = &stream->removed;
    struct range run = {0};
    int result = 0;
    while (offset_set_find_from(&self->gone, run.last + 1, &run)) {
        saved_set_force(set, run.first, run.last + 1);
    }
    uint64_t aborted = saved_set_add_aborted(set, 0, &set->chosen);
    if (aborted != 0) {
        ctl_note("stream '%s': %" PRIu64 " records are left out, because the store does not show "
                 "that their Kafka transactions were committed",
                 stream->path, aborted);
    }
    /* Coordinators do not use restored rows. */
    if (set->may_lack_keys && strcmp(stream->backup.name, KAFKA_TXN_TABLE) != 0) {
        self->counts->incomplete++;
        ctl_note("stream '%s': keys may be missing. Their old values were removed, and the store "
                 "lacks the new ones",
                 stream->path);
    }
    for (uint64_t from = 0;
         result == 0 && id != NULL && offset_set_find_from(&set->chosen, from, &run);) {
        LOCAL_BUF(request);
        uint64_t next = set->end;
        size_t begin = pb_begin(&request, RESTORE__REMOVED);
        from = offset_set_write(&set->chosen, from, set->end, REMOVED_BYTES, &request);
        pb_end(&request, begin);
        result = rebuild_send(self->ctl, stream->backup.name, id, buf_span(&request), &next);
    }
    return result;
}

int lost_records_send(struct ctl *ctl, struct span masters, struct recents *recents,
                      struct lost_stream *stream, const struct uuid *id, uint64_t has,
                      struct lost_counts *counts)
{
    struct backup *backup = &stream->backup;
    struct sending self = {.ctl = ctl, .counts = counts, .has = has};
    int result = lost_objects_open(ctl, masters, stream, &self.objects);
    uint64_t end = backup->next_offset + stream->missing; /* of the lost stream */
    uint64_t uploaded = recents_end(recents, &backup->stream_id);
    uploaded = uploaded > backup->next_offset ? uploaded : backup->next_offset;
    uint64_t next = backup->first_offset;
    if (result == 0 && has > next && has != UINT64_MAX) {
        result = note_copied(&self, stream, id, has);
    }
    self.left = lost_objects_bytes(self.objects, next);
    while (result == 0 && next < backup->next_offset) {
        result = add_object(&self, stream, id, &next);
    }
    if (result == 0 && next == backup->first_offset &&
        has <= next) { /* no object has records for it */
        result = begin_stream(&self, stream, id, next);
    }
    if (result == 0) {
        struct refill refill = {
            .ctl = ctl, .name = backup->name, .id = id, .next = has > next ? has : next};
        struct recents_walk walk = {next, self.ts_us, refill_add, &refill};
        recents_walk(recents, &backup->stream_id, &walk);
        result = refill_end(&refill);
        next = walk.next;
        stream->end_us = walk.ts_us > stream->end_us ? walk.ts_us : stream->end_us;
    }
    if (result == 0 && next < uploaded) {
        note_end_lost(&self, stream, next, recents_next(recents, &backup->stream_id, next),
                      uploaded);
    }
    backup->next_offset = next;
    stream->is_whole = next >= end;
    stream->missing = end > uploaded ? end - uploaded : 0;
    /* No group may continue behind the end. */
    for (size_t i = 0; i < backup->group_count; i++) {
        uint64_t *position = &backup->groups[i].position;
        *position = *position < backup->next_offset ? *position : backup->next_offset - 1;
    }
    result = result == 0 ? lost_choose_removed(ctl, masters, recents, stream) : result;
    result = result == 0 ? send_removed(&self, stream, id) : result;
    offset_set_release(&self.gone);
    lost_objects_close(&self.objects);
    return result;
}
