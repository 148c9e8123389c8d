/* keep: see the header. Owns removal.keep. Must never show a kept record to a
 * consumer, nor let a client be refused for long because of kept records. */
#include "logd/stream/keep.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/ranges.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/fields.h"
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
static bool is_work_queue(const struct stream *stream)
{
    return stream->spec.retention != 0 && !stream->spec.table && stream->spec.per_key == 0 &&
           !stream->is_copy;
}

static void note_unkept(struct stream *stream, uint64_t end)
{
    struct keep *self = keep_of(stream);
    self->unkept_end = max_u64(self->unkept_end, min_u64(end, stream->next_offset));
}

static void note_moved(struct stream *stream, uint64_t first, uint64_t last)
{
    first = max_u64(first, stream->first_offset);
    last = min_u64(last, stream->next_offset - 1);
    if (first > last || !is_work_queue(stream)) {
        return;
    }
    struct keep *self = keep_of(stream);
    if (!needs_marks(stream) && stream->outbox.copier_count == 0 && self->series.until_ms == 0) {
        note_unkept(stream, last + 1);
        return;
    }
    offset_set_add(&self->moved, first, last);
    if (self->series.until_ms != 0) {
        offset_set_add(&self->series.moved, first, last);
    }
}

/* A new leader does not know which messages the leader before it has moved. */
static void begin(struct stream *stream)
{
    struct outbox *outbox = &stream->outbox;
    if (stream->keep_has_begun || !stream_is_open(stream)) {
        return;
    }
    stream->keep_has_begun = true;
    for (unsigned i = 0; i < outbox->copier_count; i++) {
        outbox->copiers[i].behind_ms = 0;
    }
    const struct outbox_copier *series = outbox_find_copier(outbox, SERIES_JOIN);
    if (series != NULL) {
        keep_of(stream)->series =
            (struct keep_series){now_of(stream) + SERIES_MS, series->end, .fed = ranges_new()};
    }
    bool has_moved = outbox->fed != NULL || span_is(stream_name(stream), AMQP_RELAY_STREAM);
    if (is_work_queue(stream) && (has_moved || !list_is_empty(&outbox->targets))) {
        note_unkept(stream, stream->next_offset);
    }
    if (!list_is_empty(&outbox->targets) || (outbox->copier_count != 0 && has_moved)) {
        note_moved(stream, stream->first_offset, stream->next_offset - 1);
    }
}

/* --- moves --- */

void keep_note_inputs(struct stream *stream, uint64_t group_id, uint64_t first, uint64_t last)
{
    note_moved(stream, first, last);
    const struct keep_series *series = &keep_seen(stream)->series;
    struct range lowest;
    if (series->inputs != NULL &&
        (!ranges_find(series->inputs, group_id, &lowest) || first < lowest.value)) {
        ranges_set(series->inputs, group_id, group_id, first);
    }
}

void keep_note_arrival(struct stream *stream, uint64_t group_id, const struct moved_view *moved)
{
    if (needs_marks(stream) && moved->first != 0) {
        VIEW_WRITE(&keep_of(stream)->marks, entry_acks,
                   WITH_MESSAGE(moved, rewind, WITH(log_group, moved->log_group),
                                WITH(stream_id, moved->stream_id), WITH(group_id, group_id),
                                WITH(floor, moved->first - 1), WITH(next_offset, moved->end),
                                WITH(revision, moved->revision)));
    }
}

int keep_log_arrivals(struct stream *stream)
{
    if (stream->removal.keep == NULL) {
        return 0;
    }
    struct buf *marks = &stream->removal.keep->marks;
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
    begin(stream);
    const struct keep *self = keep_seen(stream);
    for (struct range run;
         first <= last && offset_set_find_from(&self->moved, first, &run) && run.first <= last;
         first = run.last + 1) {
        if (first < run.first) {
            offset_set_add(due, first, run.first - 1);
        }
        offset_set_add(&keep_of(stream)->kept, run.first, min_u64(run.last, last));
    }
    if (first <= last) {
        offset_set_add(due, first, last);
    }
}

uint64_t keep_from_trim(struct stream *stream, uint64_t last)
{
    begin(stream);
    struct keep *self = stream->removal.keep;
    struct range run;
    if (self == NULL) {
        return last;
    }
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

void keep_trim(struct stream *stream)
{
    struct keep *self = stream->removal.keep;
    if (self == NULL) {
        return;
    }
    uint64_t total = self->moved.total + self->kept.total;
    offset_set_drop_below(&self->moved, stream->first_offset);
    offset_set_drop_below(&self->kept, stream->first_offset);
    if (self->moved.total + self->kept.total != total) { /* a limit has removed them */
        note_unkept(stream, stream->first_offset);
    }
}

void keep_show(struct stream *stream, bool shows)
{
    if (stream->removal.keep != NULL) {
        stream->removal.keep->is_shown = shows && stream->removal.keep->kept.total != 0;
    }
}

/* --- releasing --- */

/* A quota may also count the disk space of kept records. */
static bool is_disk_full(const struct stream *stream)
{
    const struct logd *logd = stream->logd;
    return journal_is_full(logd->journal) || replica_set_knows_full_nodes(logd->replicas) ||
           size_disk_fills_quota(stream);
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
    struct keep *self = keep_of(stream);
    for (unsigned i = 0; i < stream->outbox.copier_count; i++) {
        struct outbox_copier *copier = &stream->outbox.copiers[i];
        struct range run;
        bool is_behind = offset_set_find_from(&self->kept, copier->end, &run);
        if (lasts_ms(stream, &copier->behind_ms, is_behind) >= COPIER_PATIENCE_MS) {
            log_copier(stream, copier->id, 0);
        }
    }
}

static void series_release(struct keep_series *self)
{
    offset_set_release(&self->moved);
    ranges_destroy(&self->inputs);
    ranges_destroy(&self->fed);
    *self = (struct keep_series){0};
}

static void end_series(struct stream *stream)
{
    if (outbox_find_copier(&stream->outbox, SERIES_JOIN) != NULL) {
        log_copier(stream, SERIES_JOIN, 0);
    }
    series_release(&keep_of(stream)->series);
}

static uint64_t find_needed_from(struct stream *stream)
{
    struct keep *self = keep_of(stream);
    uint64_t for_store = outbox_needed_from(&stream->outbox);
    uint64_t for_mirrors = outbox_copied_below(&stream->outbox);
    bool is_full = is_disk_full(stream);
    struct range run;
    offset_set_drop_below(&self->series.moved, stream->first_offset);
    if (offset_set_find_from(&self->series.moved, 0, &run)) {
        for_mirrors = min_u64(for_mirrors, run.first);
    }
    if (lasts_ms(stream, &self->full_ms, is_full) >= GIVE_WAY_MS) {
        for_mirrors = UINT64_MAX;
        end_series(stream); /* so a later file says which moves it cannot repeat */
    }
    bool is_stuck = is_full && for_store == self->needed_from;
    self->needed_from = for_store;
    return lasts_ms(stream, &self->stuck_ms, is_stuck) >= GIVE_WAY_MS
               ? for_mirrors
               : min_u64(for_store, for_mirrors);
}

void keep_turn(struct stream *stream, struct offset_set *due)
{
    begin(stream);
    struct keep *self = stream->removal.keep;
    if (self == NULL) {
        return;
    }
    if (self->series.until_ms != 0 && now_of(stream) >= self->series.until_ms) {
        end_series(stream);
    } else if (self->series.until_ms != 0) {
        logd_flush_at(stream->logd, stream, self->series.until_ms);
    }
    if (self->ending_ms != 0 && stream->logd->listeners->queue_end_error(stream->groups) == 0) {
        self->ending_ms = 0; /* the queue was undeleted */
    }
    if (self->kept.total == 0) {
        return;
    }
    if (now_of(stream) >= self->look_at_ms) {
        uint64_t needed_from = find_needed_from(stream);
        self->look_at_ms = now_of(stream) + LOOK_MS;
        offset_set_add_from(due, &self->kept, 0, needed_from);
        offset_set_drop_below(&self->kept, needed_from);
        note_unkept(stream, needed_from);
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
    return is_needed && lasts_ms(stream, &keep_of(stream)->ending_ms, true) < GIVE_WAY_MS;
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

uint64_t keep_unkept_end(struct stream *stream, uint64_t from)
{
    begin(stream);
    uint64_t end = keep_seen(stream)->unkept_end;
    if (end <= from || !logd_has_level(stream->logd, CLUSTER_LEVEL_SEVEN)) {
        return 0;
    }
    LIST_EACH (const struct outbox_target, target, &stream->outbox.targets, node) {
        LIST_EACH (const struct outbox_output, output, &target->outputs, node) {
            bool is_gone = output->first < stream->first_offset ||
                           offset_set_has(removal_logged(stream), output->first);
            /* A deleted target would stop the copy for its whole grace period. */
            if (is_gone && output->last >= max_u64(from, 1) &&
                target->progress.error != ERR_STREAM_DELETED) {
                return UINT64_MAX;
            }
        }
    }
    return end;
}

static bool have_arrived(const struct stream *stream, uint64_t index)
{
    LIST_EACH (const struct outbox_target, target, &stream->outbox.targets, node) {
        const struct outbox_output *oldest = outbox_after(target, 0);
        if (oldest != NULL && oldest->index <= index) {
            return false;
        }
    }
    return stream->applied_index >= index;
}

bool keep_join_series(struct stream *stream, enum series_question question, uint64_t index,
                      bool is_logged)
{
    struct keep_series *self = &keep_of(stream)->series;
    bool has_file = self->file_end != 0 && self->file_end != SERIES_NO_FILE;
    begin(stream);
    if (!logd_has_level(stream->logd, CLUSTER_LEVEL_SEVEN)) {
        return true;
    }
    if (self->until_ms == 0 || question == SERIES_JOIN_ANEW ||
        (question == SERIES_JOIN_WITH_FILE && has_file)) {
        series_release(self);
        *self = (struct keep_series){now_of(stream) + SERIES_MS, logd_now(stream->logd).real_us,
                                     index, SERIES_NO_FILE, .inputs = ranges_new()};
        if (is_logged && may_log_copier(stream)) {
            log_copier(stream, SERIES_JOIN, self->began_us); /* it is above any offset */
        }
        logd_mark_dirty(stream->logd, stream);
    }
    if (question == SERIES_JOIN_WITH_FILE) {
        self->file_end = stream_stable_offset(stream);
    }
    if (self->fed == NULL && have_arrived(stream, self->index)) {
        self->fed = ranges_new();
        RANGE_EACH (run, stream->outbox.fed) {
            ranges_set(self->fed, run.first, run.last, run.value);
        }
    }
    return self->fed != NULL;
}

void keep_list_series(struct stream *stream, uint64_t from, size_t bytes_max, struct buf *state)
{
    const struct keep *self = keep_seen(stream);
    /* A finished message may not be hidden yet. */
    LOCAL_OFFSET_SET(finished);
    LOCAL_BUF(offsets);
    uint64_t settled = 0;
    (void) stream->logd->listeners->groups_settled_upto(stream->groups, &settled); /* its count */
    offset_set_add_from(&finished, &self->series.moved, from, settled + 1);
    for (struct range run = {.last = max_u64(from, 1) - 1};
         offset_set_find_from(&self->series.moved, run.last + 1, &run);) {
        offset_set_add_from(&finished, &self->kept, run.first, run.last + 1);
    }
    offset_set_write(&finished, stream->first_offset, UINT64_MAX, bytes_max, &offsets);
    VIEW_WRITE(state, source_state, .removed = buf_span(&offsets));
}

bool keep_is_urgent(const struct stream *stream)
{
    return keep_seen(stream)->ending_ms != 0 || is_disk_full(stream) ||
           stream->outbox.kept_bytes >= OUTBOX_KEPT_BYTES_MAX / 4;
}

uint64_t keep_count(const struct stream *stream)
{
    uint64_t count = keep_seen(stream)->kept.total;
    LIST_EACH (const struct outbox_target, target, &stream->outbox.targets, node) {
        LIST_EACH (const struct outbox_output, run, &target->kept, node) {
            count += run->count;
        }
    }
    return count;
}

void keep_save(const struct stream *stream, struct buf *state)
{
    const struct offset_set *kept = &keep_seen(stream)->kept;
    if (kept->total != 0) {
        size_t field = pb_begin(state, STREAM_STATE__KEPT);
        offset_set_write(kept, 0, UINT64_MAX, SIZE_MAX, state);
        pb_end(state, field);
    }
}

struct keep *keep_of(struct stream *stream)
{
    if (stream->removal.keep == NULL) {
        stream->removal.keep = MEM_NEW(struct keep);
    }
    return stream->removal.keep;
}

const struct keep *keep_seen(const struct stream *stream)
{
    static const struct keep none;
    return stream->removal.keep != NULL ? stream->removal.keep : &none;
}

void keep_release(struct stream *stream)
{
    struct keep *self = stream->removal.keep;
    stream->removal.keep = NULL;
    stream->keep_has_begun = false;
    if (self == NULL) {
        return;
    }
    offset_set_release(&self->moved);
    offset_set_release(&self->kept);
    series_release(&self->series);
    buf_release(&self->marks);
    mem_free(self);
}
