/* saved_timers: see the header. Must never bring back an offset whose record the store may lack:
 * that would count as damage, which stops all timers of the table. */
#include "adminctl/store/saved_timers.h"

#include <inttypes.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/chunk/recents.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"

#include "adminctl/base/request.h"

struct search {
    struct stream_state_view newest;
    uint64_t runs_end;
    struct buf found;  /* a StreamState */
    uint64_t found_us; /* when that was saved */
};

/* The offset after the last run that the stream has taken. */
static uint64_t fed_end(const struct stream_state_view *state)
{
    return forwarded_view(view_last_bytes(state->fed)).next_offset;
}

static bool offer(void *ud, struct span content)
{
    struct search *self = ud;
    struct stream_state_view state = stream_state_view(state_content_view(content).stream);
    bool fits = fed_end(&state) <= self->runs_end &&
                state.applied_index < self->newest.applied_index &&
                state.next_offset <= self->newest.next_offset &&
                state.first_offset <= self->newest.first_offset &&
                recent_history(state.config) == recent_history(self->newest.config) &&
                !stream_spec_view(entry_config_view(state.config).spec).restoring;
    if (fits && state.applied_index > stream_state_view(buf_span(&self->found)).applied_index) {
        buf_set(&self->found, state.encoded);
        self->found_us = state_content_view(content).saved_us;
    }
    return fits;
}

void lost_timers_give_up(struct lost_stream *table, uint64_t first, uint64_t end)
{
    uint64_t known_end = min_u64(end, table->timers.known_below);
    if (first < known_end) {
        table->timers.lacks_runs |=
            offset_set_add(&table->removed.newest, first, known_end - 1) > 0;
    }
    if (first < end) {
        offset_set_add(&table->removed.newest, first, end - 1);
    }
}

/* Objects that were made after the older state leave out what was removed by then. */
static void take_removed(struct lost_stream *table, const struct stream_state_view *older)
{
    uint64_t from = max_u64(shipped_view(older->shipped).end, table->backup.first_offset);
    uint64_t end = table->uploads.end;
    LOCAL_OFFSET_SET(newest);
    offset_set_add_from(&newest, &table->removed.newest, from, end);
    offset_set_release(&table->removed.newest);
    (void) offset_set_read(&table->removed.newest, older->removed); /* with less, more fire */
    lost_timers_give_up(table, from, min_u64(end, table->timers.trimmed_below));
    for (struct range run = {0}; offset_set_find_from(&newest, run.last + 1, &run);) {
        lost_timers_give_up(table, run.first, run.last + 1);
    }
}

/* The newest state has forgotten where the records below its first offset are. */
static void take_marks(struct saved_uploads *uploads, const struct stream_state_view *older)
{
    struct buf marks = {0};
    struct saved_mark mark = {0};
    VIEW_EACH (shipped_mark, each, shipped_view(older->shipped).marks) {
        mark = (struct saved_mark){.from = each.from, .mark = each.mark};
        (void) uuid_from_bytes(each.stream_id, &mark.stream); /* or no object is found */
        buf_append(&marks, span_make(&mark, sizeof(mark)));
    }
    if (marks.size == 0) {
        return;
    }
    for (size_t i = 0; i < uploads->mark_count; i++) {
        if (uploads->marks[i].from > mark.from) {
            buf_append(&marks, span_make(&uploads->marks[i], sizeof(mark)));
        }
    }
    mem_free(uploads->marks);
    uploads->marks = (struct saved_mark *) (void *) marks.data;
    uploads->mark_count = marks.size / sizeof(mark);
}

static void go_back(struct lost_stream *table, const struct stream_state_view *newest,
                    const struct stream_state_view *older)
{
    uint64_t first = max_u64(older->first_offset, 1);
    LOCAL_BUF(outbox);
    table->timers.trimmed_below = newest->first_offset;
    table->timers.known_below = older->next_offset;
    table->backup.first_offset = table->uploads.first_offset = first;
    table->backup.next_offset = table->uploads.end =
        max_u64(shipped_view(newest->shipped).end, first);
    take_marks(&table->uploads, older);
    take_removed(table, older);
    buf_set(&table->backup.timer_mark, older->timer_mark);
    pb_append_without(&outbox, buf_span(&table->outbox), STREAM_STATE__OUTBOX);
    VIEW_EACH (txn_output, round, older->outbox) {
        pb_append_bytes(&outbox, STREAM_STATE__OUTBOX, round.encoded);
    }
    buf_set(&table->outbox, buf_span(&outbox));
}

/* A newer record may have displaced a timer that fired, or may be gone with its own run. */
static void tell(const struct search *self, const struct lost_stream *stream, uint64_t changes)
{
    ctl_note("stream '%s': the store lacks its records %" PRIu64 " to %" PRIu64
             ", with the last runs of its timers. Those timers fire again",
             stream->path, self->runs_end, fed_end(&self->newest) - 1);
    if (changes != 0) {
        ctl_note("warning: stream '%s': such a run may be lost if its timer's name was set or "
                 "cancelled after %s. Changes of timers since then: %" PRIu64,
                 stream->path, TIME_TEXT(self->found_us), changes);
    }
}

int lost_timers_fit(struct ctl *ctl, struct span masters, struct recents *recents,
                    struct lost_stream *table, const struct lost_stream *stream)
{
    struct search search = {.newest = stream_state_view(buf_span(&table->timers.state)),
                            .runs_end = stream->backup.next_offset};
    uint64_t end = fed_end(&search.newest);
    if (end <= search.runs_end) {
        return 0;
    }
    /* Otherwise, the report counts them with the stream. */
    table->timers.not_uploaded = stream->is_whole ? end - search.runs_end : 0;
    struct view_list kept = search.newest.kept_runs;
    struct span oldest;
    if (view_next_bytes(&kept, &oldest) && txn_output_view(oldest).stored_from <= search.runs_end) {
        return 0; /* the table has kept all runs that the stream lacks */
    }
    recents_look_back(recents, &table->backup.stream_id, offer, &search);
    int result = lost_look_back(ctl, masters, recents, table, offer, &search);
    table->timers.lacks_runs = search.found.size == 0;
    if (result == 0 && search.found.size != 0) {
        struct stream_state_view older = stream_state_view(buf_span(&search.found));
        go_back(table, &search.newest, &older);
        table->timers.changes = search.newest.next_offset - older.next_offset;
        tell(&search, stream, table->timers.changes);
    }
    buf_release(&search.found);
    return result;
}

/* --- the report --- */

static bool is_new_table(const struct lost_stream *stream)
{
    return !stream->is_open && backup_timers_of(&stream->backup).size != 0;
}

void lost_timers_count(struct ctl *ctl, struct lost_stream *all, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        LOCAL_MESSAGE(Railgun__TimersOk, page);
        const Railgun__Timers request = {MESSAGE(timers), .stream = all[i].backup.spec->timers_of,
                                         WITH(op, RAILGUN__TIMERS__OP__LIST), WITH(limit, 1)};
        if (!is_new_table(&all[i])) {
            continue;
        }
        if (ASK_QUIETLY(ctl, &request, &page, NULL) != 0 || page->state == NULL) {
            return;
        }
        all[i].timers.waiting = page->state->waiting;
        all[i].timers.is_counted = true;
    }
}

void lost_timers_put(const struct lost_stream *all, size_t count, struct output *out)
{
    uint64_t waiting = 0;
    size_t tables = 0;
    size_t counted = 0;
    for (size_t i = 0; i < count; i++) {
        waiting += all[i].timers.waiting;
        tables += is_new_table(&all[i]);
        counted += all[i].timers.is_counted;
    }
    if (tables != 0) {
        report_number_if(out, "timers", counted == tables, waiting);
    }
}
