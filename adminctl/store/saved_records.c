/* saved_records: see the header. Must never change an object. */
#include "adminctl/store/saved_records.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/chunk/recents.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/pb.h"
#include "common/wire/view.h"

#include "adminctl/backup/rebuild.h"
#include "adminctl/backup/refill.h"
#include "adminctl/base/ctl.h"
#include "adminctl/store/saved_timers.h"

enum { REMOVED_BYTES = 64 << 10 }; /* of the offsets in one request */

struct sending {
    struct ctl *ctl;
    struct saved_objects *objects;
    struct lost_counts *counts;
    uint64_t has;           /* the stream has got the records below this offset in an earlier run */
    uint64_t ts_us;         /* of the last record so far; 0: it is not known */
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

/* Let the stream read the records of this piece from the store, from *next on. */
static int add_stored(struct sending *self, const struct lost_stream *stream,
                      const struct saved_piece *piece, const struct uuid *id, uint64_t *next)
{
    LOCAL_BUF(request);
    LOCAL_BUF(head);
    uint64_t before = *next;
    int error = saved_piece_head(piece, id, &head);
    size_t begin = pb_begin(&request, RESTORE__STORED);
    VIEW_WRITE(&request, stored_records, WITH(stream_id, uuid_span(&piece->object.stream)),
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

/* Send those records of the piece that are copied, from *next on. */
static int copy_newest(struct sending *self, const struct lost_stream *stream,
                       struct saved_piece *piece, const struct uuid *id, uint64_t *next)
{
    struct saved_copy copy;
    int result = saved_copy_read(self->objects, piece, *next, &stream->removed.newest, &copy);
    if (result == 0 && copy.batches.count != 0 && copy.before.end > *next) {
        result = add_stored(self, stream, &copy.before, id, next);
    }
    struct refill refill = {
        .ctl = self->ctl, .name = stream->backup.name, .id = id, .next = *next, .result = result};
    for (size_t i = 0; i < copy.batches.count; i++) {
        struct chunk_batch batch = saved_batches_at(&copy.batches, i);
        if (batch.base <= max_u64(refill.next, refill.end)) { /* the object may have a gap */
            (void) refill_add(&refill, &batch);               /* refill_end has the result */
        }
    }
    result = refill_end(&refill);
    *next = refill.next;
    if (result == 0 && copy.unreadable != 0) {
        self->counts->incomplete++;
        ctl_note("stream '%s': the records from %" PRIu64 " on cannot be read from the store. "
                 "`adminctl stream verify` shows whether they are lost",
                 stream->path, copy.unreadable);
    }
    saved_batches_release(&copy.batches);
    return result;
}

/* Give the stream the records of the next object. */
static int add_object(struct sending *self, struct lost_stream *stream, const struct uuid *id,
                      uint64_t *next)
{
    struct saved_piece piece;
    int result = saved_find(self->objects, *next, &piece);
    if (result != 0) {
        return result;
    }
    uint64_t gap_end = piece.end != 0 ? piece.from : stream->backup.next_offset;
    lost_timers_give_up(stream, *next, min_u64(gap_end, stream->timers.trimmed_below));
    uint64_t removed_end = min_u64(offset_set_skip(&stream->removed.newest, *next), gap_end);
    offset_set_add(&self->gone, *next, gap_end - 1);
    if (removed_end > *next && stream->uploads.mark_count != 0) {
        saved_piece_close(&piece);
        piece = saved_gap(&stream->uploads, *next, removed_end);
        piece.object.last_ts_us = self->ts_us;
    }
    if (piece.end == 0) {
        stream->backup.next_offset = *next; /* no object follows */
        return 0;
    }
    uint64_t first = piece.from;
    uint64_t end = piece.end;
    if (first != *next) {
        note_lost(self, stream, *next, first);
        stream->holes += count_kept(stream, *next, first);
        *next = *next == stream->backup.first_offset ? first : *next;
    }
    self->ts_us = end == piece.object.last + 1 ? piece.object.last_ts_us : 0;
    stream->end_us = max_u64(stream->end_us, piece.object.last_ts_us);
    uint64_t from = first;
    if (self->has > first) {
        first = *next = self->has < end ? self->has : end;
    }
    uint64_t begin = *next;
    result = first == begin ? copy_newest(self, stream, &piece, id, next) : 0;
    begin = *next < end ? *next : begin;
    result = result == 0 && first < end ? add_stored(self, stream, &piece, id, &begin) : result;
    *next = begin;
    if (result == 0 && piece.problem != NULL) {
        /* The store does not give these records now. The stream gets them nevertheless, and
         * reads them from the store when that is possible. */
        self->counts->refused += *next - from;
        ctl_note("stream '%s': the store does not give the records %" PRIu64 " to %" PRIu64 ": %s",
                 stream->path, from, *next - 1, piece.problem);
    }
    saved_piece_close(&piece);
    return result;
}

/* The command was interrupted. It may have copied the last records, but not noted that the store
 * has them, too. */
static int note_copied(struct sending *self, const struct lost_stream *stream,
                       const struct uuid *id, uint64_t next)
{
    struct saved_piece piece;
    int result = saved_find(self->objects, next - 1, &piece);
    if (result == 0 && piece.from == next - 1) {
        piece.end = next;
        uint64_t begin = stream->backup.first_offset;
        begin = piece.object.first > begin ? piece.object.first : begin;
        result = add_stored(self, stream, &piece, id, &begin);
    }
    saved_piece_close(&piece);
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
    if (stream->timers.lacks_runs) {
        self->counts->incomplete++;
        ctl_note("stream '%s': the last runs may be missing. The store has neither them nor their "
                 "timers",
                 stream->path);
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

/* Recent changes leave out what was trimmed before them. Only timers go back so far. */
static void walk_recents(struct recents *recents, struct lost_stream *stream,
                         struct recents_walk *walk)
{
    const struct uuid *id = &stream->backup.stream_id;
    recents_walk(recents, id, walk);
    while (walk->next < stream->timers.trimmed_below) {
        uint64_t end = min_u64(recents_next(recents, id, walk->next), stream->timers.trimmed_below);
        struct chunk_batch blank = {.base = walk->next,
                                    .count = (uint32_t) min_u64(end - walk->next, CHUNK_BLANK_MAX)};
        if (!walk->visit(walk->ud, &blank)) {
            return;
        }
        walk->next += blank.count;
        lost_timers_give_up(stream, blank.base, walk->next);
        recents_walk(recents, id, walk);
    }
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
        walk_recents(recents, stream, &walk);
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
    stream->is_read = true;
    stream->missing = end > uploaded ? end - uploaded : 0;
    /* No group may continue behind the end. */
    for (size_t i = 0; i < backup->group_count; i++) {
        uint64_t *position = &backup->groups[i].position;
        *position = *position < backup->next_offset ? *position : backup->next_offset - 1;
    }
    result = result == 0 ? lost_choose_removed(ctl, masters, recents, stream) : result;
    result = result == 0 ? send_removed(&self, stream, id) : result;
    offset_set_release(&self.gone);
    saved_objects_close(&self.objects);
    return result;
}
