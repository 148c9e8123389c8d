/* trim: proposes and applies EntryTrim, with all its consequences: for reads, groups, message IDs,
 * caches, and places in the journal. Owns nothing. Clocks and limits decide what is proposed;
 * applying must not depend on them. */
#include "logd/stream/trim.h"

#include "logd/chunk/chunks.h"
#include "logd/base/events.h"
#include "logd/ids/ids.h"
#include "logd/group/state.h"
#include "logd/stream/body.h"
#include "logd/stream/ends.h"
#include "logd/stream/table.h"

enum { ESTIMATE_PARTS = 64 };

int trim_propose(struct stream *stream, const struct entry_trim_view *trim, uint64_t *ret_index)
{
    LOCAL_BUF(entry);
    int error = removal_log_due(stream); /* or groups would count these records as a gap */
    if (error != 0) {
        return error;
    }
    if (stream->groups != NULL) {
        stream->logd->listeners->groups_before_trim(stream->groups, trim->first_offset);
    }
    VIEW_WRITE(&entry, entry_trim, WITH(first_offset, trim->first_offset),
               .forget_ids = trim->forget_ids, .purge = trim->purge, .skips = trim->skips,
               .change = trim->change);
    if (trim->first_offset == stream->next_proposed &&
        stream->next_proposed == stream->next_offset) {
        LOCAL_BUF(last_id);
        stream_read_last_id(stream, &last_id);
        pb_append_bytes(&entry, ENTRY_TRIM__LAST_ID, buf_span(&last_id));
    }
    error = stream_propose_control(stream, LOG_KIND_TRIM, buf_span(&entry), ret_index);
    if (error == 0) {
        stream->trim_index = *ret_index;
        stream->next_proposed = max_u64(stream->next_proposed, trim->first_offset);
    }
    return error;
}

static int trim_read(struct span payload, struct entry_trim_view *ret_trim)
{
    int error = entry_trim_view_read(payload, ret_trim);
    bool is_good =
        error == 0 && ret_trim->first_offset != 0 && ret_trim->first_offset <= GROUP_OFFSET_MAX;
    return is_good ? 0 : ERR_BAD_FORMAT;
}

/* The first offset from `from` on whose record is only in the journal. Skips damaged records, which
 * nobody can read from there. After a restart, a gap in the offsets shows which they are. */
static uint64_t skip_stored(const struct stream *stream, uint64_t from)
{
    uint64_t next = from;
    do {
        uint64_t last;
        from = next;
        next = chunks_covered(stream->logd->chunks, &stream->id, from);
        next = stream_is_corrupt(stream, next, &last) ? last + 1 : next;
    } while (next > from);
    return from;
}

/* The journal may release a record after it was removed, or when a chunk has it. Chunks count only
 * once they are on stable storage, and only up to the first readable record that they lack. This
 * function alone decides it: recovery/release.c asks the extents. */
void trim_extents(struct stream *stream)
{
    struct extents *extents = &stream->extents;
    uint64_t first = stream->first_offset;
    if (stream->replica != NULL && replica_is_member(stream->replica)) {
        struct journal_stats stats = journal_stats_read(stream->logd->journal);
        extents_keep(extents, stats.first_seq << 32);
    }
    const struct extent *extent = extents_find_offset(extents, first);
    uint64_t from = extent != NULL && extent->base > first ? extent->base : first;
    from = from > extents->first_offset ? from : extents->first_offset;
    first = skip_stored(stream, from);
    extents->removed_below = stream->first_offset;
    extents_trim(extents, first, stream->state_index);
}

void trim_chunks(struct stream *stream)
{
    bool is_gone =
        stream_is_deleted(stream) || (stream_is_removed(stream) && stream->replica == NULL);
    struct chunks *chunks = stream->logd->chunks;
    struct range lost = {.last = stream->first_offset - 1};
    chunks_trim(chunks, &stream->id, is_gone ? UINT64_MAX : stream->first_offset);
    while ((lost = shipped_lacks(&stream->shipped, lost.last + 1)).first < stream->shipped.end) {
        /* a later start may be able to read them, if the disk has recovered */
        uint64_t end = stream->shipped.end;
        chunks_keep(chunks, &stream->id, lost.first, lost.last < end ? lost.last : end - 1);
    }
}

bool trim_ahead(struct stream *stream, uint64_t first_offset)
{
    struct logd *logd = stream->logd;
    struct extents *extents = &stream->extents;
    uint64_t first = first_offset < stream->next_offset ? first_offset : stream->next_offset;
    uint64_t bytes = trim_live_bytes(stream);
    size_t count = extents->count;
    tail_trim(logd->tail, &stream->tail, first);
    cold_trim(logd->cold, stream->log_group, first);
    chunks_trim(logd->chunks, &stream->id, first);
    extents_keep(extents, 0);
    extents->removed_below = first;
    extents_trim(extents, first, stream->applied_index);
    trim_extents(stream); /* keep later entries for other replicas again */
    logd->look_for_unused_files = true;
    return trim_live_bytes(stream) != bytes || extents->count != count;
}

bool trim_goes_last(const struct stream *stream)
{
    return stream->spec.table || stream->spec.per_key != 0;
}

uint64_t trim_stored_below(void *ud, const struct uuid *id)
{
    const struct logd *logd = ud;
    const struct stream *stream = hash_get(logd->stream_ids, uuid_span(id));
    if (stream == NULL || (trim_goes_last(stream) && !logd->needs_room)) {
        return 0;
    }
    /* The last record stays, because publishers may ask for its ID. */
    uint64_t last = stream->next_offset - 1;
    return stream->shipped.end < last ? stream->shipped.end : last;
}

uint64_t trim_live_bytes(const struct stream *stream)
{
    return chunks_bytes(stream->logd->chunks, &stream->id) + extents_live_bytes(&stream->extents);
}

uint64_t trim_journal_bytes(const struct stream *stream, uint64_t below)
{
    const struct extents *extents = &stream->extents;
    const struct offset_set *removed = &stream->removal.removed;
    uint64_t bytes = extents_live_bytes(extents);
    uint64_t first = max_u64(extents->first_offset, stream->first_offset);
    uint64_t kept = bytes;
    uint64_t part = 0;
    for (size_t i = extents->live; removed->total != 0 && i < extents->count; i++) {
        uint64_t end = extents->items[i].base + extents->items[i].records;
        part += extent_record_bytes(&extents->items[i]);
        if (end > first && (part >= bytes / ESTIMATE_PARTS || i + 1 == extents->count)) {
            double share = (double) offset_set_count(removed, first, min_u64(end, below)) /
                           (double) (end - first);
            kept -= min_u64(kept, (uint64_t) ((double) part * share));
            first = end;
            part = 0;
        }
    }
    return kept;
}

/* Forget everything below the stream's first offset. */
static void trim_forget(struct stream *stream, bool is_purge)
{
    struct logd *logd = stream->logd;
    uint64_t last = stream->first_offset - 1;
    if (stream->corrupt != NULL) {
        (void) ranges_clear_range(stream->corrupt, 0, last);
        if (ranges_count(stream->corrupt) == 0) {
            ranges_destroy(&stream->corrupt);
        }
    }
    producer_txns_update(stream);
    table_remove(stream, 0, last);
    shipped_trim(&stream->shipped, stream->first_offset);
    tail_trim(logd->tail, &stream->tail, stream->first_offset);
    cold_trim(logd->cold, stream->log_group, stream->first_offset);
    stream->logd->listeners->groups_trim(stream->groups, stream->first_offset, is_purge);
    removal_trim(stream);
    if (stream->replica != NULL) { /* NULL during recovery, which needs all extents */
        trim_chunks(stream);
        trim_extents(stream);
    }
}

/* Count and report the trim. Not called during recovery. */
static void trim_tell(struct stream *stream, const struct entry_trim_view *trim, uint64_t first,
                      uint64_t removed)
{
    struct logd *logd = stream->logd;
    if (!events_are_own(logd->events, stream)) {
        return;
    }
    *(trim->purge ? logd->count.purged : logd->count.trimmed) += removed;
    events_note(logd->events, stream,
                &(struct event){.type = RAILGUN__EVENT__TYPE__TRIMMED,
                                .first = first,
                                .last = trim->first_offset - 1,
                                .count = removed,
                                .detail = span_of(trim->purge ? "purge" : "retention")});
}

/* If the trim empties the stream, keep the ID of the last record, because a publisher may expect
 * it. The entry contains this ID, unless the record was in flight when the trim was proposed. In
 * that case the record is right before the entry: read the ID there. */
static void trim_keep_last_id(struct stream *stream, const struct entry_trim_view *trim)
{
    if (trim->first_offset < stream->next_offset) {
        return;
    }
    struct cold_stream places = stream_places(stream);
    uint64_t next = stream->next_offset;
    if (trim->has_last_id) {
        buf_set(&stream->last_id, trim->last_id);
    } else if (cold_covered(stream->logd->chunks, &places, next - 1, next) == next) {
        LOCAL_BUF(last_id);
        stream_read_last_id(stream, &last_id);
        buf_set(&stream->last_id, buf_span(&last_id));
    }
}

int trim_apply(struct stream *stream, const struct journal_entry *entry, struct buf *reply)
{
    struct entry_trim_view trim;
    int error = trim_read(entry->payload.bytes, &trim);
    if (error != 0 || stream_is_deleted(stream)) {
        return error;
    }
    uint64_t first = stream->first_offset;
    bool is_live = stream->replica != NULL;
    if (trim.first_offset > stream->next_offset) {
        if (is_live && !trim.skips && !(stream->is_restoring && stream->next_offset == 1)) {
            return ERR_BAD_FORMAT;
        }
        /* The journal has released the trimmed records, or they are not in the backup: continue
         * after them. */
        stream->next_offset = trim.first_offset;
        stream->next_proposed = max_u64(stream->next_proposed, trim.first_offset);
    }
    uint64_t count = removal_kept(stream, first, trim.first_offset);
    if (trim.first_offset > first) {
        if (is_live && !trim.purge && events_are_own(stream->logd->events, stream)) {
            stream->logd->listeners->groups_tell_outdated(stream->groups, trim.first_offset);
        }
        trim_keep_last_id(stream, &trim);
        stream->first_offset = trim.first_offset;
        trim_forget(stream, trim.purge);
        STREAM_TELL(stream->logd, removed, stream, entry->index, count);
        ends_note(stream);
    }
    if (trim.forget_ids && stream->ids != NULL) {
        ids_forget_below(stream->ids, trim.first_offset);
    }
    if (is_live && trim.first_offset > first && !stream->is_restoring) {
        trim_tell(stream, &trim, first, count);
        stream->logd->look_for_unused_files = true;
    }
    VIEW_WRITE(reply, purge_ok, WITH(purged, count), WITH(first_offset, stream->first_offset),
               WITH(next_offset, stream->next_offset));
    return 0;
}
