/* clock: connects a stream to the rule of its time (logd/records/log_clock.h), and gives entries
 * their stored times. Owns stream.clock.
 *
 * The times that are stored with records follow the median of the wall clocks of the stream's
 * nodes. They never go back, so one clock that is far ahead would otherwise spoil them for good.
 *
 * The entries of a copy or of a restore have foreign times, which say nothing about the present. So
 * the stream's clock follows the wall clocks until it is writable. Nothing expires until then. */
#include "common/store/steady.h"
#include "logd/base/clocks.h"
#include "logd/stream/body.h"

uint64_t stream_wall_us(const struct stream *self)
{
    struct logd *logd = self->logd;
    struct raft_members members;
    if (!clocks_any_differs(logd) || self->replica == NULL) {
        return logd_now(logd).real_us;
    }
    (void) replica_members(self->replica, &members); /* they need not be committed */
    if (members.count <= 1) {
        return clocks_real_us(logd);
    }
    /* of two clocks, believe the one that continues the log; in a new log, the lower one */
    bool is_new = self->last_ts_us == 0 && self->timeline.count == 0;
    return clocks_median_us(logd, &members,
                            is_new || stream_has_foreign_times(self) ? 0 : stream_present_us(self));
}

bool stream_has_foreign_times(const struct stream *self)
{
    return self->is_copy || self->is_restoring;
}

/* News may be younger than the turn. With the turn's time, it would set the clock ahead. */
static struct own_time own_now(const struct stream *self)
{
    return (struct own_time){steady_us(self->logd->steady), steady_off_us(self->logd->steady)};
}

static struct own_time own_turn(const struct stream *self)
{
    return (struct own_time){logd_now(self->logd).steady_us, steady_off_us(self->logd->steady)};
}

uint64_t stream_steady_us(const struct stream *self)
{
    return log_clock_read(&self->clock.log, own_turn(self)).steady_us;
}

/* An elected leader has no guess. A replica that is alone is its own majority. */
uint64_t stream_wait_ms(const struct stream *self)
{
    return log_clock_read(&self->clock.log, own_now(self)).guess_us / 1000;
}

uint64_t stream_date_of_us(const struct stream *self, uint64_t wait_ms)
{
    uint64_t now_ms = log_clock_read(&self->clock.log, own_turn(self)).guess_us / 1000;
    return stream_wall_us(self) + (wait_ms - now_ms) * 1000;
}

/* --- entries that say that a clock was set --- */

static int stream_propose_clock(struct stream *self, const struct timeline_mark *mark)
{
    struct stream_clock *clock = &self->clock;
    LOCAL_BUF(packed);
    VIEW_WRITE(&packed, entry_clock, WITH(steady_us, mark->steady_us), WITH(slow, mark->is_slow));
    if (self->term != 0) {
        pb_append_fixed64(&packed, ENTRY_CLOCK__OFF_US, clock->log.off_us);
    }
    struct payload *copy = payload_copy(buf_span(&packed));
    if (copy == NULL) {
        return ERR_NO_MEMORY;
    }
    struct slice slice = {copy, payload_span(copy)};
    uint64_t index;
    int error = replica_propose(self->replica, LOG_KIND_CLOCK, 0, 0, mark->at_us, &slice, &index);
    slice_release(&slice);
    if (error == 0) {
        if (!clock->has_open_mark) {
            clock->has_open_mark = true;
            clock->marked_us = timeline_marked_us(&self->timeline);
        }
        clock->has_news = false;
        timeline_add(&self->timeline, mark);
        self->ts_us = mark->at_us;
    }
    return error;
}

int stream_apply_clock(struct stream *self, const struct journal_entry *entry)
{
    struct entry_clock_view view;
    int error = entry_clock_view_read(entry->payload.bytes, &view);
    struct timeline_mark mark = {
        .at_us = entry->ts_us, .steady_us = view.steady_us, .is_slow = view.slow};
    self->clock.off_us = view.has_off_us ? view.off_us : self->clock.off_us;
    self->clock.marked_us = entry->ts_us;
    /* the process that proposed the entry has added the mark already */
    timeline_add(&self->timeline, &mark);
    return error;
}

/* --- other replicas --- */

static void save_if(struct stream *self, bool has_changed)
{
    if (has_changed) {
        stream_mark_unsaved(self, STREAM_UNSAVED_CONTROL);
    }
}

/* A new term makes the saved time useless. If all replicas crash before they save the new time,
 * they lose the time until they start again. */
static void hurry_if_new(struct stream *self, uint64_t term)
{
    if (term > self->clock.log.term && self->incarnation != 0) {
        logd_save_soon(self->logd);
    }
}

void stream_assume_clock(struct stream *self)
{
    log_clock_assume(&self->clock.log, own_turn(self),
                     timeline_steady(&self->timeline, stream_wall_us(self)), self->clock.off_us);
}

void stream_heed_clock(struct stream *self, uint64_t term, uint64_t ts_us, bool is_foreign)
{
    struct stream_clock *clock = &self->clock;
    if (ts_us == 0) {
        return; /* an entry of Raft itself */
    }
    hurry_if_new(self, term);
    if (is_foreign || stream_has_foreign_times(self)) {
        stream_assume_clock(self);
        clock->log.term = max_u64(clock->log.term, term);
        clock->log.is_known = stream_leads(self);
    } else if (stream_leads(self)) {
        if (!clock->log.is_known) { /* a new log: when the machine was off before does not matter */
            (void) log_clock_lead(&clock->log, own_now(self), 1, false);
        }
        save_if(self, log_clock_apply_own(&clock->log, term));
    } else {
        save_if(self, log_clock_apply(&clock->log, own_now(self), term,
                                      timeline_steady(&self->timeline, ts_us), clock->off_us));
    }
}

bool stream_tell_clock(const struct stream *self, struct log_time *ret_time)
{
    *ret_time = log_clock_read(&self->clock.log, own_now(self));
    return self->clock.log.is_known && !stream_has_foreign_times(self);
}

void stream_hear_clock(struct stream *self, const struct log_time *told, uint32_t node,
                       bool is_leader)
{
    if (!stream_leads(self) && self->config.size != 0 && !stream_is_deleted(self)) {
        hurry_if_new(self, told->term);
        save_if(self, log_clock_hear(&self->clock.log, own_now(self), told, node, is_leader));
    }
}

void stream_lead_clock(struct stream *self)
{
    struct stream_clock *clock = &self->clock;
    struct own_time now = own_now(self);
    struct raft_members members;
    (void) replica_members(self->replica, &members); /* they need not be committed */
    clock->applied_us = self->ts_us;
    if (stream_has_foreign_times(self)) {
        stream_assume_clock(self);
    } else if (self->config.size == 0) { /* a new log */
        log_clock_assume(&clock->log, now, now.steady_us, 0);
    }
    save_if(self,
            log_clock_lead(&clock->log, now, raft_members_voters(&members), self->spec.table));
    stream_confirm_clock(self);
    clock->has_news = clock->log.off_us != clock->off_us;
}

/* See rule 5 of log_clock.h. `date_us` may be 0. Slow stored times say nothing about the date. */
static void confirm(struct stream *self, uint64_t date_us)
{
    const struct timeline *timeline = &self->timeline;
    bool is_slow = timeline->count != 0 && timeline->marks[timeline->count - 1].is_slow;
    uint64_t dated_us = timeline_steady(timeline, max_u64(is_slow ? 0 : date_us, self->ts_us));
    dated_us -= min_u64(dated_us, TIMELINE_TOLERATED_US);
    if (log_clock_confirm(&self->clock.log, own_turn(self), dated_us)) {
        stream_mark_unsaved(self, STREAM_UNSAVED_CONTROL);
        logd_save_soon(self->logd);
        logd_mark_dirty(self->logd, self);
    }
}

void stream_confirm_clock(struct stream *self)
{
    bool waits = self->clock.log.unconfirmed_us != 0 && stream_leads(self);
    uint64_t date_us = waits ? clocks_agreed_us(self->logd) : 0;
    if (date_us != 0) {
        confirm(self, date_us);
    }
}

void stream_follow_clock(struct stream *self)
{
    if (self->clock.applied_us != 0) { /* forget the times of entries that were only proposed */
        self->ts_us = self->clock.applied_us;
    }
    if (self->clock.has_open_mark) { /* the mark is added again if its entry is applied */
        timeline_cut(&self->timeline, self->clock.marked_us);
        self->clock.has_open_mark = false;
    }
}

/* --- restarts --- */

void stream_save_clock(const struct stream *self, struct buf *state)
{
    const struct log_clock *log = &self->clock.log;
    if (log->is_known) {
        VIEW_WRITE(state, stream_state, WITH(ahead_us, log->ahead_us),
                   WITH(wait_ahead_us, log->guess_ahead_us), WITH(known_off_us, log->off_us),
                   .clock_term = log->term, .learnt_us = log->learnt_us);
    }
}

void stream_load_clock(struct stream *self, const struct stream_state_view *state)
{
    self->clock.off_us = state->off_us;
    if (state->has_ahead_us) {
        self->clock.log = (struct log_clock){.is_known = true,
                                             .term = state->clock_term,
                                             .ahead_us = state->ahead_us,
                                             .off_us = state->has_known_off_us ? state->known_off_us
                                                                               : state->off_us,
                                             .guess_ahead_us = state->wait_ahead_us,
                                             .learnt_us = state->learnt_us};
    }
}

/* An extent with only entries of Raft itself repeats the last time of the one before. */
static bool has_own_time(const struct extents *extents, size_t i)
{
    const struct extent *item = &extents->items[i];
    return item->records != 0 || item->first_ts_us != 0 ||
           (item->first_index != item->last_index &&
            item->last_ts_us > (i != 0 ? item[-1].last_ts_us : 0));
}

/* The newest extent that has a time; zeroed: none. */
static struct extent last_with_time(const struct extents *extents)
{
    size_t i = extents->count;
    while (i > 0 && !has_own_time(extents, i - 1)) {
        i--;
    }
    return i > 0 ? extents->items[i - 1] : (struct extent){0};
}

void stream_recover_clock(struct stream *self, bool is_steady_lost)
{
    struct log_clock *log = &self->clock.log;
    struct extent last = last_with_time(&self->extents);
    if (self->replica == NULL || self->config.size == 0 || stream_is_deleted(self)) {
        return;
    }
    bool is_alone = !replica_is_member(self->replica);
    bool is_old = log->is_known && log->term == 0; /* format 4 has no term */
    if (is_alone || (is_old && last.first_index <= self->applied_saved)) {
        (void) log_clock_apply_own(log, max_u64(last.term, 1)); /* each start finds the same */
    }
    if (is_alone && !stream_has_foreign_times(self)) { /* it leads without an election */
        save_if(self, log_clock_lead(log, own_now(self), 1, self->spec.table));
    }
    log->is_known = is_alone || (log->is_known && !is_steady_lost);
    if (is_alone || (log->is_known && last.last_index <= self->applied_saved)) {
        return;
    }
    uint64_t ts_us = max_u64(self->ts_us, last.last_ts_us);
    if (self->copy->applied.size != 0) { /* it may be the time of a former source */
        ts_us = min_u64(ts_us, stream_wall_us(self));
    }
    uint64_t term = log->is_known ? last.term : max_u64(log->term, last.term);
    stream_heed_clock(self, term, ts_us, false);
}

/* --- times --- */

uint64_t stream_stamp_us(struct stream *self)
{
    if (stream_why_read_only(self) != NULL) {
        return stream_now_us(self);
    }
    if (self->spec.table) { /* a lease must not begin before it was asked for */
        logd_renew_now(self->logd);
    }
    if (self->clock.log.unconfirmed_us != 0) { /* later, it would shorten this entry's lease */
        confirm(self, clocks_agreed_us(self->logd));
    }
    uint64_t real_us = stream_wall_us(self);
    uint64_t steady_us = stream_steady_us(self);
    if (!stream_is_open(
            self)) { /* a mark cannot be the log's first entry, but can be added later */
        return real_us < steady_us ? real_us : steady_us;
    }
    struct timeline_mark mark;
    uint64_t ts_us;
    bool is_set = timeline_stamp(&self->timeline, self->ts_us, real_us, steady_us, &ts_us, &mark);
    if (!is_set && self->clock.has_news) {
        timeline_mark_now(&self->timeline, self->ts_us, real_us, steady_us, &mark);
        ts_us = mark.at_us;
        is_set = true;
    }
    if (is_set && stream_propose_clock(self, &mark) != 0) {
        return timeline_stamp_on(&self->timeline, self->ts_us, steady_us);
    }
    return ts_us;
}

uint64_t stream_now_us(const struct stream *self)
{
    return stream_why_read_only(self) != NULL ? max_u64(self->ts_us, 1) : stream_present_us(self);
}

uint64_t stream_present_us(const struct stream *self)
{
    return timeline_stamp_on(&self->timeline, self->ts_us, stream_steady_us(self));
}

uint64_t stream_too_old(const struct stream *self, uint64_t age_us)
{
    uint64_t steady_us = stream_steady_us(self);
    return steady_us > age_us && stream_may_expire(self)
               ? timeline_stored(&self->timeline, steady_us - age_us) + 1
               : 0;
}

uint64_t stream_before_us(const struct stream *self, uint64_t ts_us, uint64_t age_us)
{
    uint64_t at_us = timeline_steady(&self->timeline, ts_us);
    return at_us > age_us ? timeline_stored(&self->timeline, at_us - age_us) : 0;
}

uint64_t stream_age_us(const struct stream *self, uint64_t ts_us)
{
    uint64_t now_us = stream_steady_us(self);
    uint64_t at_us = timeline_steady(&self->timeline, ts_us);
    return now_us > at_us ? now_us - at_us : 0;
}
