/* removal: proposes and applies EntryRemove. Owns the stream's sets of offsets. Entries name
 * offsets, never keys or times, so applying one must not depend on anything but the log. */
#include "logd/stream/removal.h"

#include "logd/base/events.h"
#include "logd/stream/body.h"
#include "logd/stream/table.h"

enum { DUE_MS = 100 };

const struct offset_set *removal_hidden(const struct stream *stream)
{
    const struct removal *self = &stream->removal;
    bool is_shown = self->keep != NULL && self->keep->is_shown;
    return self->hidden.total != 0 && !is_shown ? &self->hidden : &self->removed;
}

const struct offset_set *removal_logged(const struct stream *stream)
{
    return &stream->removal.removed;
}

uint64_t removal_kept(const struct stream *stream, uint64_t first, uint64_t end)
{
    const struct offset_set *hidden = removal_hidden(stream);
    first = max_u64(first, stream->first_offset);
    end = max_u64(first, min_u64(end, stream->next_offset));
    bool is_whole = first == stream->first_offset && end == stream->next_offset;
    return end - first - (is_whole ? hidden->total : offset_set_count(hidden, first, end));
}

uint64_t removal_newest(const struct stream *stream, uint64_t end, uint64_t count)
{
    uint64_t first = stream->first_offset;
    uint64_t kept = removal_kept(stream, first, end);
    return kept > count ? offset_set_pass(removal_hidden(stream), first, kept - count) : first;
}

uint64_t removal_forgotten_below(const struct stream *stream)
{
    const struct removal *self = &stream->removal;
    return min_u64(max_u64(self->forgotten_below, self->forgetting_below), stream->next_offset);
}

/* --- proposing --- */

void removal_forget_below(struct stream *stream, uint64_t offset)
{
    stream->removal.forgetting_below = max_u64(stream->removal.forgetting_below, offset);
}

bool removal_has_reserve(const struct stream *stream, uint64_t bytes)
{
    /* The full disks may be those of the followers. */
    return journal_spares(stream->logd->journal, bytes, stream->removal.reserve_bytes);
}

uint64_t removal_per_key(const struct stream *stream)
{
    return stream->is_copy && stream->spec.per_key > 1 ? 0 : stream->spec.per_key;
}

void removal_hide(struct stream *stream, uint64_t first, uint64_t last)
{
    struct removal *self = &stream->removal;
    if (self->hidden.total == 0) {
        offset_set_add_from(&self->hidden, &self->removed, 0, UINT64_MAX);
    }
    if (last + 1 == stream->next_offset && removal_kept(stream, last, last + 1) != 0) {
        stream_read_last_id(stream, &stream->last_id); /* while it can be read */
    }
    first = max_u64(first, stream->first_offset);
    if (offset_set_skip(&self->hidden, first) > last) {
        return;
    }
    if (self->due.total == 0) {
        self->due_at_ms = loop_now_ms(stream->logd->loop) + DUE_MS;
        logd_flush_at(stream->logd, stream, self->due_at_ms);
    }
    struct range next;
    for (uint64_t at = offset_set_skip(&self->hidden, first); at <= last; at = next.last + 1) {
        if (!offset_set_find_from(&self->hidden, at, &next) || next.first > last) {
            next = (struct range){.first = last + 1, .last = last};
        }
        keep_sort(stream, at, next.first - 1, &self->due);
    }
    offset_set_add(&self->hidden, first, last);
    table_remove(stream, first, last);
    size_forget(stream, first, last);
}

/* The highest offset of an encoded set is the sum of its numbers. */
uint64_t removal_last_of(struct span offsets)
{
    uint64_t last = 0;
    for (uint64_t number; offsets.size != 0 && pb_take_varint(&offsets, &number);) {
        last += number;
    }
    return last;
}

static struct span entry_write(struct stream *stream, struct entry_remove_view entry,
                               struct buf *out)
{
    LOCAL_BUF(last_id);
    if (removal_last_of(entry.offsets) + 1 ==
        stream->next_offset) { /* a publisher may expect its ID */
        stream_read_last_id(stream, &last_id);
        entry.last_id = buf_span(&last_id);
    }
    entry.forgotten_below = stream->removal.forgetting_below;
    return entry_remove_view_write(out, &entry);
}

static int propose(struct stream *stream, struct entry_remove_view entry, uint64_t *ret_index)
{
    LOCAL_BUF(bytes);
    return stream_propose_control(stream, LOG_KIND_REMOVE, entry_write(stream, entry, &bytes),
                                  ret_index);
}

int removal_log_due(struct stream *stream)
{
    struct offset_set *due = &stream->removal.due;
    while (due->total != 0) {
        LOCAL_BUF(offsets);
        uint64_t index;
        uint64_t rest = offset_set_write(due, 0, UINT64_MAX, REMOVAL_ENTRY_BYTES, &offsets);
        int error =
            propose(stream, (struct entry_remove_view){.offsets = buf_span(&offsets)}, &index);
        if (error != 0) {
            return error;
        }
        offset_set_drop_below(due, rest);
    }
    return 0;
}

int removal_propose(struct stream *stream, struct entry_remove_view entry, uint64_t *ret_index)
{
    int error = removal_log_due(stream);
    removal_forget_below(stream, table_deletions_end(stream, entry.offsets));
    error = error == 0 ? propose(stream, entry, ret_index) : error;
    if (error == 0) {
        stream->removal.proposed_index = *ret_index;
    }
    return error;
}

int removal_propose_round(struct stream *stream, struct entry_remove_view entry, struct buf *txn)
{
    LOCAL_BUF(bytes);
    uint64_t index;
    pb_append_bytes(txn, ENTRY_TXN__REMOVE, entry_write(stream, entry, &bytes));
    int error = removal_log_due(stream); /* or the next leader would find a moved timer again */
    error =
        error == 0 ? stream_propose_control(stream, LOG_KIND_TXN, buf_span(txn), &index) : error;
    if (error == 0) {
        stream->removal.proposed_index = index;
    }
    return error;
}

int removal_propose_oldest(struct stream *stream, const struct offset_set *offsets)
{
    LOCAL_BUF(bytes);
    uint64_t index;
    offset_set_write(offsets, 0, UINT64_MAX, REMOVAL_ENTRY_BYTES, &bytes);
    return removal_propose(stream, (struct entry_remove_view){.offsets = buf_span(&bytes)}, &index);
}

bool removal_is_in_flight(const struct stream *stream)
{
    return stream->removal.proposed_index > stream->applied_index;
}

void removal_turn(struct stream *stream)
{
    struct removal *self = &stream->removal;
    keep_turn(stream, &self->due);
    if (self->due.total == 0) {
        return;
    }
    uint64_t now_ms = loop_now_ms(stream->logd->loop);
    if (now_ms >= self->due_at_ms) {
        if (removal_log_due(stream) == 0) {
            return;
        }
        self->due_at_ms = now_ms + DUE_MS;
    }
    logd_flush_at(stream->logd, stream, self->due_at_ms);
}

/* --- applying --- */

/* A backup does not say which of its removed records were tombstones, so each may have been one. */
static void note_restored(struct stream *stream, uint64_t last)
{
    if (stream->is_restoring && stream->spec.tombstone_ms != 0) {
        stream->removal.forgotten_below = max_u64(stream->removal.forgotten_below, last + 1);
    }
}

/* Until the next trim, a busy queue would fill the tail with finished messages. */
static void release_tail(struct stream *stream)
{
    struct range run;
    if (stream->spec.queue &&
        offset_set_find_from(&stream->removal.removed, stream->first_offset, &run) &&
        run.first <= stream->first_offset) {
        tail_trim(stream->logd->tail, &stream->tail, run.last + 1);
    }
}

int removal_apply(struct stream *stream, uint64_t index, struct span entry)
{
    struct removal *self = &stream->removal;
    struct entry_remove_view fields;
    LOCAL_OFFSET_SET(offsets);
    if (entry_remove_view_read(entry, &fields) != 0 ||
        offset_set_read(&offsets, fields.offsets) != 0) {
        return ERR_BAD_FORMAT;
    }
    if (stream_is_deleted(stream)) {
        return 0;
    }
    if (fields.forgotten_below > self->forgotten_below && stream->spec.table &&
        stream->groups != NULL) {
        stream->logd->listeners->groups_lose_tombstone(stream->groups, fields.forgotten_below - 1);
    }
    self->forgotten_below = max_u64(self->forgotten_below, fields.forgotten_below);
    note_restored(stream, removal_last_of(fields.offsets));
    if (fields.has_swept) {
        buf_set(&stream->compaction.swept, fields.swept);
    }
    if (fields.has_timer_mark) {
        buf_set(&self->timer_mark, fields.timer_mark);
    }
    if (fields.has_erasure) {
        erasure_apply(stream, index, fields.erasure);
    }
    /* During recovery, next_offset may be too low: the journal has released sealed records. */
    uint64_t end = stream->replica != NULL ? stream->next_offset : UINT64_MAX;
    uint64_t count = offset_set_add_from(&self->removed, &offsets, stream->first_offset, end);
    if (self->hidden.total != 0 && index <= self->proposed_index) {
        offset_set_add_from(&self->hidden, &offsets, stream->first_offset, end);
    }
    if (offsets.total != 0 && removal_last_of(fields.offsets) + 1 >= stream->next_offset) {
        buf_reset(&stream->last_id);
        buf_append(&stream->last_id, fields.last_id);
    }
    if (stream->replica != NULL && events_are_own(stream->logd->events, stream)) {
        *stream->logd->count.removed += count;
    }
    STREAM_TELL(stream->logd, removed, stream, index, count);
    if (index <= self->proposed_index) { /* otherwise they were due */
        for (struct range run = {0}; offset_set_find_from(&offsets, run.last + 1, &run);) {
            table_remove(stream, run.first, run.last);
        }
    }
    if (index <= self->proposed_index || self->hidden.total == 0) {
        for (struct range run = {0}; offset_set_find_from(&offsets, run.last + 1, &run);) {
            size_forget(stream, run.first, run.last);
        }
    }
    release_tail(stream);
    return 0;
}

void removal_take_ahead(struct stream *stream, struct span offsets)
{
    LOCAL_OFFSET_SET(set);
    INVARIANT(!stream_leads(stream));
    if (offset_set_read(&set, offsets) == 0 &&
        offset_set_add_from(&stream->removal.removed, &set, stream->first_offset,
                            stream->next_offset) != 0) {
        for (struct range run = {0}; offset_set_find_from(&set, run.last + 1, &run);) {
            size_forget(stream, run.first, run.last);
        }
        stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
    }
}

void removal_apply_blank(struct stream *stream, const struct journal_entry *entry)
{
    struct removal *self = &stream->removal;
    if (entry->kind == LOG_KIND_BLANK && !stream_is_deleted(stream)) {
        uint64_t first = max_u64(entry->base, stream->first_offset);
        offset_set_add(&self->removed, first, entry->base + entry->count - 1);
        note_restored(stream, entry->base + entry->count - 1);
        if (self->hidden.total != 0) {
            offset_set_add(&self->hidden, first, entry->base + entry->count - 1);
        }
    }
}

void removal_abort(struct stream *stream, const struct offset_set *offsets)
{
    struct removal *self = &stream->removal;
    for (struct range run = {0}; offset_set_find_from(offsets, run.last + 1, &run);) {
        offset_set_add(&self->removed, run.first, run.last);
        if (self->hidden.total != 0) {
            offset_set_add(&self->hidden, run.first, run.last);
        }
        size_forget(stream, run.first, run.last);
    }
    if (offset_set_has(offsets, stream->next_offset - 1)) {
        buf_reset(&stream->last_id); /* such records have no IDs */
    }
    stream_narrow_corrupt(stream);
}

void removal_trim(struct stream *stream)
{
    struct removal *self = &stream->removal;
    offset_set_drop_below(&self->removed, stream->first_offset);
    offset_set_drop_below(&self->hidden, stream->first_offset);
    offset_set_drop_below(&self->due, stream->first_offset);
    keep_trim(stream);
}

void removal_follow(struct stream *stream)
{
    table_drop(stream);
    size_follow(stream);
    offset_set_release(&stream->removal.hidden);
    offset_set_release(&stream->removal.due);
    keep_release(stream);
    stream->removal.proposed_index = 0;
    stream->removal.forgetting_below = 0;
    stream->removal.reserve_bytes = 0;
}

void removal_release(struct stream *stream)
{
    removal_follow(stream);
    offset_set_release(&stream->removal.removed);
    buf_release(&stream->compaction.swept);
    buf_release(&stream->removal.timer_mark);
}

/* --- saving --- */

void removal_save(const struct stream *stream, struct buf *out)
{
    VIEW_WRITE(out, stream_state, .swept = buf_span(&stream->compaction.swept),
               .forgotten_below = stream->removal.forgotten_below,
               .timer_mark = buf_span(&stream->removal.timer_mark));
    if (stream->removal.removed.total != 0) {
        size_t field = pb_begin(out, STREAM_STATE__REMOVED);
        offset_set_write(&stream->removal.removed, 0, UINT64_MAX, SIZE_MAX, out);
        pb_end(out, field);
    }
}

int removal_load(struct stream *stream, const struct stream_state_view *state)
{
    removal_release(stream);
    buf_append(&stream->compaction.swept, state->swept);
    buf_append(&stream->removal.timer_mark, state->timer_mark);
    stream->removal.forgotten_below = state->forgotten_below;
    return offset_set_read(&stream->removal.removed, state->removed);
}
