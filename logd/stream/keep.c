/* keep: see the header. Owns removal.keep. Must never show a kept record to a
 * consumer, nor let a client be refused for long because of kept records. */
#include "logd/stream/keep.h"

#include "common/gateways/amqp_names.h"
#include "common/wire/fields.h"
#include "common/wire/series.h"
#include "logd/stream/body.h"

enum {
    LOOK_MS = 250,
    GIVE_WAY_MS = 10000, /* enough for an upload, and for a copier's next question */
    COPIER_PATIENCE_MS = 3600000,
    MARKS_ENTRY_BYTES = 64 << 10,
};

static uint64_t now_of(const struct stream *stream)
{
    return loop_now_ms(stream->logd->loop);
}

static bool needs_marks(const struct stream *stream)
{
    return !stream->logd->lacks_store && !stream->spec.transient &&
           logd_has_level(stream->logd, CLUSTER_LEVEL_SEVEN);
}

/* Other streams remove a record only because of a limit or a newer one, as their users wish. */
static bool may_keep(const struct stream *stream)
{
    return stream->spec.retention != 0 && !stream->spec.table && stream->spec.per_key == 0 &&
           !stream->is_copy &&
           (needs_marks(stream) || stream->outbox.copier_count != 0 ||
            stream->removal.keep.series_until_ms != 0);
}

/* A new leader does not know which messages the leader before it has moved. */
static void begin(struct stream *stream)
{
    struct keep *self = &stream->removal.keep;
    const struct outbox *outbox = &stream->outbox;
    if (self->has_begun || !stream_is_open(stream)) {
        return;
    }
    self->has_begun = true;
    for (unsigned i = 0; i < outbox->copier_count; i++) {
        if (outbox->copiers[i].end == SERIES_JOIN) {
            self->series_id = outbox->copiers[i].id;
            self->series_until_ms = now_of(stream) + SERIES_MS;
        }
    }
    bool has_moved = outbox->fed != NULL || span_is(stream_name(stream), AMQP_RELAY_STREAM);
    if (!list_is_empty(&outbox->targets) || (outbox->copier_count != 0 && has_moved)) {
        keep_note_inputs(stream, stream->first_offset, stream->next_offset - 1);
    }
}

/* --- moves --- */

void keep_note_inputs(struct stream *stream, uint64_t first, uint64_t last)
{
    first = max_u64(first, stream->first_offset);
    last = min_u64(last, stream->next_offset - 1);
    if (first > last || !may_keep(stream)) {
        return;
    }
    offset_set_add(&stream->removal.keep.moved, first, last);
    if (stream->removal.keep.series_until_ms != 0) {
        offset_set_add(&stream->removal.keep.in_series, first, last);
    }
}

void keep_note_arrival(struct stream *stream, uint64_t group_id, const struct moved_view *moved)
{
    if (needs_marks(stream) && moved->first != 0) {
        VIEW_WRITE(&stream->removal.keep.marks, entry_acks,
                   WITH_MESSAGE(moved, rewind, WITH(log_group, moved->log_group),
                                WITH(stream_id, moved->stream_id), WITH(group_id, group_id),
                                WITH(floor, moved->first - 1), WITH(next_offset, moved->end),
                                WITH(revision, moved->revision)));
    }
}

int keep_log_arrivals(struct stream *stream)
{
    struct buf *marks = &stream->removal.keep.marks;
    while (marks->size != 0) {
        struct span rest = buf_span(marks);
        struct pb_field field;
        uint64_t index;
        while (marks->size - rest.size < MARKS_ENTRY_BYTES && pb_next(&rest, &field) == 1) {
        }
        int error = stream_propose_control(stream, LOG_KIND_ACKS,
                                           span_make(marks->data, marks->size - rest.size), &index);
        if (error != 0) {
            return error;
        }
        memmove(marks->data, rest.data, rest.size);
        marks->size = rest.size;
    }
    return 0;
}

/* --- hiding --- */

void keep_sort(struct stream *stream, uint64_t first, uint64_t last, struct offset_set *due)
{
    struct keep *self = &stream->removal.keep;
    begin(stream);
    for (struct range run;
         first <= last && offset_set_find_from(&self->moved, first, &run) && run.first <= last;
         first = run.last + 1) {
        if (first < run.first) {
            offset_set_add(due, first, run.first - 1);
        }
        offset_set_add(&self->kept, run.first, min_u64(run.last, last));
    }
    if (first <= last) {
        offset_set_add(due, first, last);
    }
}

uint64_t keep_from_trim(struct stream *stream, uint64_t last)
{
    struct keep *self = &stream->removal.keep;
    struct range run;
    begin(stream);
    if (offset_set_find_from(&self->moved, 0, &run) && run.first <= last) {
        removal_hide(stream, run.first, last);
        offset_set_drop_below(&self->moved, last + 1);
    }
    if (!offset_set_find_from(&self->kept, 0, &run) || run.first > last) {
        return last;
    }
    removal_hide(stream, run.first, last);
    return run.first - 1;
}

/* --- releasing --- */

static bool is_disk_full(const struct stream *stream)
{
    const struct logd *logd = stream->logd;
    return journal_is_full(logd->journal) || replica_set_knows_full_nodes(logd->replicas);
}

/* Returns for how long the condition has held. */
static uint64_t lasts_ms(const struct stream *stream, uint64_t *since_ms, bool holds)
{
    uint64_t now_ms = max_u64(now_of(stream), 1);
    *since_ms = !holds ? 0 : *since_ms != 0 ? *since_ms : now_ms;
    return holds ? now_ms - *since_ms : 0;
}

static void log_copier(struct stream *stream, uint64_t id, uint64_t end)
{
    LOCAL_BUF(entry);
    uint64_t index;
    VIEW_WRITE(&entry, entry_acks, WITH_MESSAGE(copiers, copier, .id = id, .end = end));
    /* after an error, the next question or look tries again */
    (void) stream_propose_control(stream, LOG_KIND_ACKS, buf_span(&entry), &index);
}

/* Nothing tells a source that a mirror was deleted. */
static void forget_still_copiers(struct stream *stream)
{
    struct keep *self = &stream->removal.keep;
    for (unsigned i = 0; i < stream->outbox.copier_count; i++) {
        struct outbox_copier copier = stream->outbox.copiers[i];
        struct range run;
        bool is_behind = copier.id == self->copiers[i].id && copier.end == self->copiers[i].end &&
                         offset_set_find_from(&self->kept, copier.end, &run);
        self->copiers[i] = copier;
        if (lasts_ms(stream, &self->behind_ms[i], is_behind) >= COPIER_PATIENCE_MS) {
            log_copier(stream, copier.id, 0);
        }
    }
}

static uint64_t find_needed_from(struct stream *stream)
{
    struct keep *self = &stream->removal.keep;
    uint64_t for_store = outbox_needed_from(&stream->outbox);
    uint64_t for_mirrors = outbox_copied_below(&stream->outbox);
    bool is_full = is_disk_full(stream);
    struct range run;
    offset_set_drop_below(&self->in_series, stream->first_offset);
    if (offset_set_find_from(&self->in_series, 0, &run)) {
        for_mirrors = min_u64(for_mirrors, run.first);
    }
    if (lasts_ms(stream, &self->full_ms, is_full) >= GIVE_WAY_MS) {
        for_mirrors = UINT64_MAX;
    }
    bool is_stuck = is_full && for_store == self->needed_from;
    self->needed_from = for_store;
    return lasts_ms(stream, &self->stuck_ms, is_stuck) >= GIVE_WAY_MS
               ? for_mirrors
               : min_u64(for_store, for_mirrors);
}

static void end_series(struct stream *stream)
{
    struct keep *self = &stream->removal.keep;
    log_copier(stream, self->series_id, 0);
    offset_set_release(&self->in_series);
    self->series_until_ms = 0;
}

void keep_turn(struct stream *stream, struct offset_set *due)
{
    struct keep *self = &stream->removal.keep;
    begin(stream);
    if (self->series_until_ms != 0 && now_of(stream) >= self->series_until_ms) {
        end_series(stream);
    } else if (self->series_until_ms != 0) {
        logd_flush_at(stream->logd, stream, self->series_until_ms);
    }
    if (self->kept.total == 0) {
        return;
    }
    if (now_of(stream) >= self->look_at_ms) {
        uint64_t needed_from = find_needed_from(stream);
        self->look_at_ms = now_of(stream) + LOOK_MS;
        offset_set_add_from(due, &self->kept, 0, needed_from);
        offset_set_drop_below(&self->kept, needed_from);
        forget_still_copiers(stream);
        if (self->kept.total == 0 && !is_disk_full(stream)) {
            self->full_ms = self->stuck_ms = 0;
        }
    }
    logd_flush_at(stream->logd, stream, self->look_at_ms);
}

bool keep_delays_end(struct stream *stream)
{
    bool is_needed = needs_marks(stream) && outbox_needed_from(&stream->outbox) != UINT64_MAX;
    return is_needed && lasts_ms(stream, &stream->removal.keep.ending_ms, true) < GIVE_WAY_MS;
}

/* --- copies --- */

static bool may_log_copier(const struct stream *stream)
{
    return stream->spec.retention != 0 && !stream->is_copy && !stream->is_restoring &&
           logd_has_level(stream->logd, CLUSTER_LEVEL_SEVEN);
}

void keep_note_copier(struct stream *stream, const struct copier_view *copier)
{
    const struct outbox_copier *known = outbox_find_copier(&stream->outbox, copier->id);
    uint64_t end = min_u64(copier->end, stream->next_offset);
    if (end != 0 && (known == NULL || known->end != end) && may_log_copier(stream)) {
        log_copier(stream, copier->id, end);
    }
}

/* Returns whether a new series has begun. */
static bool join_series(struct stream *stream, uint64_t id)
{
    struct keep *self = &stream->removal.keep;
    begin(stream);
    if (!may_log_copier(stream) || (self->series_until_ms != 0 && self->series_id != id)) {
        return false;
    }
    offset_set_release(&self->in_series);
    self->series_id = id;
    self->series_until_ms = now_of(stream) + SERIES_MS;
    log_copier(stream, id, SERIES_JOIN);
    logd_mark_dirty(stream->logd, stream);
    return true;
}

void keep_answer_backup(struct stream *stream, const struct copier_view *copier, uint64_t from,
                        size_t bytes_max, struct buf *state)
{
    const struct keep *self = &stream->removal.keep;
    if (copier->end == SERIES_JOIN) {
        VIEW_WRITE(state, source_state, .keep_from = join_series(stream, copier->id));
        return;
    }
    /* A finished message may not be hidden yet. */
    LOCAL_OFFSET_SET(finished);
    LOCAL_BUF(offsets);
    uint64_t settled = 0;
    (void) stream->logd->listeners->groups_settled_upto(stream->groups, &settled); /* its count */
    offset_set_add_from(&finished, &self->in_series, from, settled + 1);
    for (struct range run = {.last = max_u64(from, 1) - 1};
         offset_set_find_from(&self->in_series, run.last + 1, &run);) {
        offset_set_add_from(&finished, &self->kept, run.first, run.last + 1);
    }
    offset_set_write(&finished, stream->first_offset, UINT64_MAX, bytes_max, &offsets);
    VIEW_WRITE(state, source_state, .removed = buf_span(&offsets));
}

bool keep_is_urgent(const struct stream *stream)
{
    return stream->removal.keep.ending_ms != 0 || is_disk_full(stream) ||
           stream->outbox.kept_bytes >= OUTBOX_KEPT_BYTES_MAX / 4;
}

uint64_t keep_count(const struct stream *stream)
{
    uint64_t count = stream->removal.keep.kept.total;
    LIST_EACH (const struct outbox_target, target, &stream->outbox.targets, node) {
        LIST_EACH (const struct outbox_output, run, &target->kept, node) {
            count += run->count;
        }
    }
    return count;
}

void keep_save(const struct stream *stream, struct buf *state)
{
    const struct offset_set *kept = &stream->removal.keep.kept;
    if (kept->total != 0) {
        size_t field = pb_begin(state, STREAM_STATE__KEPT);
        offset_set_write(kept, 0, UINT64_MAX, SIZE_MAX, state);
        pb_end(state, field);
    }
}

void keep_release(struct keep *self)
{
    offset_set_release(&self->moved);
    offset_set_release(&self->kept);
    offset_set_release(&self->in_series);
    buf_release(&self->marks);
    *self = (struct keep){0};
}
