/* timers: decides when a round may begin, and says why none does. Owns struct timers. A round must
 * see every earlier change of the table, so it begins only when nothing is in flight. */
#include "logd/timers/timers.h"

#include "common/base/str.h"
#include "common/bus/nodes.h"
#include "common/run/turns.h"
#include "common/wire/cluster.h"
#include "logd/base/events.h"
#include "logd/stream/table.h"
#include "logd/timers/date.h"
#include "logd/timers/private.h"

enum {
    PAUSE_MS = 50, /* after a round that has left nothing due, because each holds up publishes */
    QUOTA_MS = 30000,
    MIRROR_WAIT_MS = 15000, /* a mirror that is silent for longer is taken to be down */
    MIRROR_KEPT_DAYS = 30,  /* after so long without a mirror, none is awaited */
    KEPT_PER_GONE = 4,      /* with fewer, a queue is swept */
    SWEEP_STEPS_MIN = 4096,
    SWEEP_STEPS_MAX = 32768,
};

/* --- life --- */

static struct timers *timers_of(struct stream *stream)
{
    if (stream->timers == NULL) {
        stream->timers = MEM_NEW(struct timers);
        stream->timers->stream = stream;
    }
    return stream->timers;
}

bool timers_add(struct stream *stream, const struct batch_record *record, uint64_t offset)
{
    if (record->is_null) {
        return false;
    }
    struct timers *self = timers_of(stream);
    struct timer_view timer = timer_view(record->timer);
    bool is_schedule = timer_is_schedule(&timer);
    struct timer_queue *queue = record->not_before_us == 0 ? &self->unusable
                                : is_schedule              ? &self->schedules.queue
                                                           : &self->one_offs.queue;
    timer_queue_push(queue, (struct timer_run){is_schedule ? 0 : record->not_before_us, offset});
    self->added++;
    return is_schedule;
}

void timers_forget(struct stream *stream)
{
    struct timers *self = stream->timers;
    if (self != NULL) {
        timer_queue_release(&self->one_offs.queue);
        timer_queue_release(&self->schedules.queue);
        timer_queue_release(&self->unusable);
        timer_queue_release(&self->zoneless);
    }
}

/* The table's index goes at the same time. */
static void on_follow(struct stream *stream)
{
    struct timers *self = stream->timers;
    if (self != NULL) {
        timers_forget(stream);
        buf_release(&self->one_offs.trouble);
        buf_release(&self->schedules.trouble);
        buf_release(&self->lacking_zone);
        buf_release(&self->held);
        MEM_FREE(stream->timers);
    }
}

static void on_release(struct stream *stream, int error)
{
    (void) error;
    on_follow(stream);
}

const struct stream_events TIMER_EVENTS = {.follow = on_follow, .release = on_release};

void timers_note_quota(struct stream *stream, bool is_reached)
{
    if (stream->timers != NULL) {
        stream->timers->quota_until_ms = is_reached ? timers_now_ms(stream->timers) + QUOTA_MS : 0;
    }
}

/* --- what holds all timers --- */

/* Why no timer is meant to fire; NULL: they are. */
static const char *why_still(const struct stream *stream)
{
    const char *why = stream_why_read_only(stream);
    if (why == NULL && stream_is_on_hold(stream)) {
        return "on hold after a recovery: see `adminctl cluster status`";
    }
    return why == NULL && stream->spec.frozen != 0 ? STREAM_IS_FROZEN : why;
}

/* This site may have been lost, and the mirror's copies promoted: see frontd/rgp/lost_site.h. */
static bool awaits_mirror(struct logd *logd)
{
    uint64_t kept_us = MIRROR_KEPT_DAYS * UINT64_C(24) * 3600 * 1000000;
    return logd->mode.mirrored_us != 0 && !logd->has_heard_mirror &&
           loop_now_ms(logd->loop) < logd->catalog_progress.read_ms + MIRROR_WAIT_MS &&
           logd_now(logd).real_us < logd->mode.mirrored_us + kept_us;
}

/* Why it is not known which timers are due; NULL: it is, and *ret_date is set. */
static const char *why_unknown(struct stream *stream, struct timers_date *ret_date)
{
    const struct key_index *index;
    struct range damaged;
    int error = table_get(stream, &index);
    if (error != 0) {
        return error == ERR_QUOTA ? TABLE_IS_TOO_LARGE : "the timers are being collected";
    }
    if (table_find_damage(stream, 0, &damaged)) {
        return "records of the table are damaged, and may have cancelled timers";
    }
    if (!logd_has_read_catalog(stream->logd) || logd_lacks_change(stream)) {
        return "the stream's latest settings are not known";
    }
    if (awaits_mirror(stream->logd)) {
        return "the mirror has not said yet whether its copy was promoted";
    }
    return timers_date(stream, ret_date) ? NULL : TIMERS_LACK_DATE;
}

/* Each of these ends with an applied entry, which gives the stream a turn. */
static bool is_changing(const struct stream *stream)
{
    return stream->wanted.size != 0 || removal_is_in_flight(stream) ||
           stream->trim_index > stream->applied_index;
}

/* --- clocks that were set back --- */

/* If the date or the mark went back, schedules may be due earlier than planned. Then this begins a
 * new scan, and returns false. */
static bool check_plans(struct timers *self, uint64_t date_us)
{
    struct stream *stream = self->stream;
    uint64_t mark_us = timer_mark_view(buf_span(&stream->removal.timer_mark)).due_us;
    bool went_back =
        date_us + TIMERS_TOLERATED_US < self->latest_date_us || mark_us < self->latest_mark_us;
    if (went_back || self->first_date_us == 0) {
        self->first_date_us = self->latest_date_us = date_us;
        self->first_end = stream->next_proposed;
    }
    self->latest_date_us = max_u64(self->latest_date_us, date_us);
    self->latest_mark_us = mark_us;
    if (went_back && self->schedules.queue.count != 0) {
        table_drop(stream);
        return false;
    }
    return true;
}

/* A reset must be in the log, or it would move on with the date. Returns false if none is due. */
static bool reset_mark(struct stream *stream, uint64_t date_us)
{
    struct timer_mark_view mark = stored_mark(stream, date_us);
    uint64_t index;
    if (mark.due_us >= timer_mark_view(buf_span(&stream->removal.timer_mark)).due_us) {
        return false;
    }
    if (table_prepare_removal(stream, true) == 0 &&
        removal_propose(stream, (struct entry_remove_view){.timer_mark_view = &mark}, &index) ==
            0) {
        events_note(stream->logd->events, stream,
                    &(struct event){.type = RAILGUN__EVENT__TYPE__TIMERS_RESET,
                                    .detail = span_of("the date went back")});
        log_warn("the date is far before the last scheduled run",
                 "log_group=%" PRIu64 " seconds=%" PRIu64
                 " action=\"schedules continue from this date\" remedy=\"check the clocks\"",
                 stream->log_group, (mark.former_due_us - date_us) / 1000000);
    }
    return true;
}

/* --- a turn --- */

static void wake_in(struct timers *self, uint64_t wait_ms)
{
    struct logd *logd = self->stream->logd;
    logd_flush_at(logd, self->stream, loop_now_ms(logd->loop) + min_u64(wait_ms, TIMERS_AGAIN_MS));
}

/* Drop moved and cancelled timers faster than they are added. */
static void sweep(struct timers *self, struct timer_queue *queue, uint64_t kept)
{
    if (kept == 0) {
        timer_queue_release(queue);
    } else if (queue->count > kept + kept / KEPT_PER_GONE) {
        uint64_t steps =
            min_u64(SWEEP_STEPS_MIN + self->added * 2 * KEPT_PER_GONE, SWEEP_STEPS_MAX);
        timer_queue_sweep(queue, steps, stored_timer_is_gone, self->stream);
        wake_in(self, 0);
    }
}

static void sweep_all(struct timers *self)
{
    const struct key_index *index = table_peek(self->stream);
    if (index != NULL) {
        table_hide_displaced(self->stream);
        sweep(self, &self->one_offs.queue, index->live.records - index->schedules);
        sweep(self, &self->schedules.queue, index->schedules);
        timer_queue_sweep(&self->unusable, SWEEP_STEPS_MIN, stored_timer_is_gone, self->stream);
        timer_queue_sweep(&self->zoneless, SWEEP_STEPS_MIN, stored_timer_is_gone, self->stream);
        self->added = 0;
    }
}

/* TIMER_NEVER if it is not known. */
static uint64_t first_due_us(const struct timers *self, const struct lane *lane)
{
    const struct timer_run *first = lane->queue.runs;
    bool is_known = lane->queue.count != 0 && first->due_us != 0 &&
                    !stored_timer_is_gone(self->stream, first->offset);
    return is_known ? first->due_us : TIMER_NEVER;
}

static bool is_at_quota(const struct timers *self)
{
    return timers_now_ms(self) < self->quota_until_ms;
}

/* Can the lane's first timer fire? If not, this arranges the next turn. */
static bool is_ready(struct timers *self, struct lane *lane, uint64_t date_us)
{
    uint64_t now_ms = timers_now_ms(self);
    if (now_ms >= lane->again_ms || lane->queue.count == 0) {
        buf_reset(&lane->trouble);
    }
    if (!round_prepare(self, lane, date_us)) {
        wake_in(self, 0);
    } else if (lane->trouble.size != 0) {
        wake_in(self, lane->again_ms - now_ms);
    } else if (first_due_us(self, lane) <= date_us) {
        return lane != &self->schedules || !is_at_quota(self); /* the others only move bytes */
    } else if (lane->queue.count != 0) {
        wake_in(self, (first_due_us(self, lane) - date_us) / 1000 + 1);
    }
    return false;
}

static void fire(struct timers *self, uint64_t date_us)
{
    struct stream *stream = self->stream;
    bool may_write = why_still(stream) == NULL && !stream->logd->draining;
    if (is_changing(stream) || (may_write && reset_mark(stream, date_us)) ||
        !check_plans(self, date_us)) {
        return;
    }
    round_retry_zones(self);
    bool has_schedules = is_ready(self, &self->schedules, date_us);
    bool has_one_offs = is_ready(self, &self->one_offs, date_us);
    if (!may_write || !(has_schedules || has_one_offs) || stored_round(stream) != NULL) {
        return;
    }
    uint64_t now_ms = timers_now_ms(self);
    if (now_ms < self->pause_until_ms) {
        wake_in(self, self->pause_until_ms - now_ms);
        return;
    }
    if (table_prepare_removal(stream, true) != 0) {
        return;
    }
    /* The two kinds take turns, so that neither can starve the other. */
    bool takes_schedules = has_schedules && (!has_one_offs || self->last_lane != &self->schedules);
    struct lane *lane = takes_schedules ? &self->schedules : &self->one_offs;
    self->last_lane = lane;
    round_run(self, lane, date_us);
    bool has_more = (has_schedules && has_one_offs) ||
                    (lane->queue.count != 0 && lane->queue.runs[0].due_us <= date_us);
    self->pause_until_ms = has_more ? 0 : now_ms + PAUSE_MS;
    wake_in(self, 0);
}

/* --- for operators --- */

/* Append why some timers do not fire, although all is known. */
static void append_fault(const struct timers *self, struct timers_date date, struct buf *out)
{
    const struct stream *stream = self->stream;
    const char *waiting = stream->logd->listeners->outputs_why_waiting(stream);
    if (waiting != NULL) {
        buf_append_text(out, waiting);
    } else if (self->one_offs.trouble.size != 0) {
        buf_append(out, buf_span(&self->one_offs.trouble));
    } else if (self->schedules.trouble.size != 0) {
        buf_append_text(out, "schedules wait: ");
        buf_append(out, buf_span(&self->schedules.trouble));
    } else if (is_at_quota(self) && first_due_us(self, &self->schedules) <= date.reached_us) {
        buf_append_text(out, "schedules wait: the namespace has reached its quota");
    } else if (self->schedules.queue.count != 0 &&
               self->latest_mark_us > date.reached_us + TIMERS_TOLERATED_US) {
        buf_append_text(out, "schedules wait: the date went back, and is before their last run");
    } else if (self->next_due_us != 0 && date.likely_us > date.reached_us + TIMERS_TOLERATED_US) {
        buf_append_text(out, "the replicas' clocks disagree, and the earlier date counts");
    } else if (self->zoneless.count != 0) {
        struct bus *bus = stream->logd->bus;
        buf_printf(out,
                   "node %u lacks time zones such as '%s', so %zu of the schedules cannot run: "
                   "update its package tzdata, and restart it",
                   (unsigned) max_u64(bus != NULL ? bus_own_node(bus) : 0, CLUSTER_FOUNDER),
                   STR_ESCAPE(64, buf_span(&self->lacking_zone)), self->zoneless.count);
    } else if (self->unusable.count != 0) {
        buf_printf(out, "the table's record at offset %" PRIu64 " is no valid timer: remove it",
                   self->unusable.runs[0].offset);
    }
}

/* For how long has something been so? */
static uint64_t lasted_ms(const struct timers *self, bool is_so, uint64_t *since_ms)
{
    *since_ms = !is_so ? 0 : *since_ms != 0 ? *since_ms : timers_now_ms(self);
    return is_so ? timers_now_ms(self) - *since_ms : 0;
}

/* A timer that was set to a past date is late only from then on. */
static uint64_t measure_late_ms(struct timers *self, uint64_t due_us, uint64_t date_us)
{
    if (stored_round(self->stream) != NULL) {
        due_us = min_u64(due_us, self->last_due_us != 0 ? self->last_due_us : self->first_date_us);
    }
    uint64_t late_ms = due_us != 0 && due_us < date_us ? (date_us - due_us) / 1000 : 0;
    uint64_t behind_ms = lasted_ms(self, late_ms != 0, &self->behind_since_ms);
    self->was_punctual = self->was_punctual || late_ms == 0;
    return self->was_punctual ? min_u64(late_ms, behind_ms) : late_ms;
}

static void note_state(struct timers *self, const char *unknown, struct timers_date date)
{
    const char *still = why_still(self->stream);
    uint64_t due_us =
        min_u64(first_due_us(self, &self->one_offs), first_due_us(self, &self->schedules));
    self->next_due_us = unknown == NULL && due_us != TIMER_NEVER ? due_us : 0;
    self->late_ms = 0;
    buf_reset(&self->held);
    if (still != NULL || unknown != NULL) {
        buf_append_text(&self->held, still != NULL ? still : unknown);
    } else {
        append_fault(self, date, &self->held);
        self->late_ms = measure_late_ms(self, due_us, date.likely_us);
    }
    bool has_fault = still == NULL && self->held.size != 0;
    self->late_ms = max_u64(self->late_ms, lasted_ms(self, has_fault, &self->held_since_ms));
}

void timers_turn(struct stream *stream)
{
    if (!stream->spec.is_timers || stream_is_gone(stream) || !stream_is_open(stream)) {
        return;
    }
    TURN_JOB("firing timers", .stream = stream->log_group);
    struct timers *self = timers_of(stream);
    struct timers_date date = {0};
    const char *unknown = why_unknown(stream, &date);
    sweep_all(self);
    if (unknown == NULL) {
        fire(self, date.reached_us);
    }
    note_state(self, unknown, date);
    const struct key_index *index = table_peek(stream);
    if (unknown != NULL || index == NULL || index->live.records != 0 ||
        stored_round(stream) != NULL) {
        wake_in(self, TIMERS_AGAIN_MS);
    }
}

struct timers_state_view timers_state(const struct stream *stream)
{
    const struct timers *self = stream->timers;
    if (self == NULL || stream_is_gone(stream)) {
        return (struct timers_state_view){0};
    }
    const struct key_index *index = table_peek(stream);
    return (struct timers_state_view){
        WITH(waiting, index != NULL ? index->live.records : removal_kept(stream, 0, UINT64_MAX)),
        WITH(schedules, index != NULL ? index->schedules : self->schedules.queue.count),
        WITH(late_ms, self->late_ms), .next_due_us = self->next_due_us,
        .held = buf_span(&self->held)};
}

void timers_append_state(const struct stream *stream, uint32_t field, struct buf *out)
{
    if (stream->spec.is_timers) {
        struct timers_state_view state = timers_state(stream);
        size_t begin = pb_begin(out, field);
        timers_state_view_write(out, &state);
        pb_end(out, begin);
    }
}
