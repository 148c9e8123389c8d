/* clock: the times of a stream's log. Each log has two clocks of its own: a steady clock for ages,
 * and a clock for delays. They are the clocks of the first leader, and every later leader continues
 * them. So ages and delays stay right when another node leads. Each replica estimates how far the
 * log's clocks are ahead of its own. Entries from other nodes correct this estimate: when an entry
 * arrives, the log's clocks have reached at least the time in the entry.
 *
 * The times that are stored with records follow the median of the wall clocks of the stream's
 * nodes. They never go back, so one clock that is far ahead would otherwise spoil them for good.
 *
 * The entries of a copy have its source's times, which say nothing about the present. So its clocks
 * follow the wall clock. That is safe, because a copy removes nothing by age. */
#include "common/store/steady.h"
#include "logd/base/clocks.h"
#include "logd/stream/body.h"

enum { OFF_TOLERATED_US = 1000000 };

static struct clocks_view wall_clocks(const struct stream *self)
{
    struct logd *logd = self->logd;
    struct raft_members members;
    if (!clocks_any_differs(logd) || self->replica == NULL) {
        return (struct clocks_view){.median_us = logd_now(logd).real_us};
    }
    (void) replica_members(self->replica, &members); /* they need not be committed */
    if (members.count <= 1) {
        return (struct clocks_view){.median_us = clocks_real_us(logd)};
    }
    /* of two clocks, believe the one that continues the log; in a new log, the lower one */
    bool is_new = self->last_ts_us == 0 && self->timeline.count == 0;
    return clocks_of(logd, &members, is_new ? self->ts_us : stream_present_us(self));
}

uint64_t stream_wall_us(const struct stream *self)
{
    return wall_clocks(self).median_us;
}

/* How far this node's wall clock is ahead of the stream's. */
static int64_t wall_error_us(const struct stream *self)
{
    return (int64_t) (logd_now(self->logd).real_us - wall_clocks(self).median_us);
}

uint64_t stream_steady_us(const struct stream *self)
{
    return logd_now(self->logd).steady_us + (uint64_t) self->clock.ahead_us;
}

uint64_t stream_wait_ms(const struct stream *self)
{
    return logd_wait_ms(self->logd) + (uint64_t) (self->clock.wait_ahead_us / 1000);
}

uint64_t stream_date_of_us(const struct stream *self, uint64_t wait_ms)
{
    return logd_date_of_us(self->logd, wait_ms - (uint64_t) (self->clock.wait_ahead_us / 1000)) -
           (uint64_t) wall_error_us(self);
}

/* How far this node's clock for delays is ahead of its steady clock. */
static int64_t own_off_us(const struct stream *self)
{
    const struct steady *steady = self->logd->steady;
    return (int64_t) (steady_wait_us(steady) - steady_us(steady));
}

/* How far the log's clock for delays is ahead of the log's steady clock, as this node sees it. */
static int64_t off_us(const struct stream *self)
{
    return own_off_us(self) + self->clock.wait_ahead_us - self->clock.ahead_us;
}

/* --- entries that say that a clock was set --- */

static int stream_propose_clock(struct stream *self, const struct timeline_mark *mark)
{
    struct stream_clock *clock = &self->clock;
    LOCAL_BUF(packed);
    VIEW_WRITE(&packed, entry_clock, WITH(steady_us, mark->steady_us), WITH(slow, mark->is_slow));
    if (self->term != 0) {
        pb_append_fixed64(&packed, ENTRY_CLOCK__OFF_US, (uint64_t) off_us(self));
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
    self->clock.off_us = view.has_off_us ? (int64_t) view.off_us : self->clock.off_us;
    self->clock.marked_us = entry->ts_us;
    /* the process that proposed the entry has added the mark already */
    timeline_add(&self->timeline, &mark);
    return error;
}

void stream_load_clock(struct stream *self, const struct stream_state_view *state)
{
    struct stream_clock *clock = &self->clock;
    clock->off_us = (int64_t) state->off_us;
    if (state->has_ahead_us) {
        clock->ahead_us = (int64_t) state->ahead_us;
        clock->is_known = true;
    }
    if (state->has_wait_ahead_us) {
        clock->wait_ahead_us = (int64_t) state->wait_ahead_us;
    }
}

/* --- other replicas --- */

void stream_heed_clock(struct stream *self, uint64_t ts_us)
{
    if (self->is_restoring) {
        return; /* the time is that of an old record */
    }
    struct stream_clock *clock = &self->clock;
    if (self->is_copy) {
        ts_us = stream_wall_us(self);
        clock->is_known = false;
    }
    uint64_t then_us = timeline_steady(&self->timeline, ts_us);
    int64_t ahead_us = (int64_t) (then_us - logd_now(self->logd).steady_us);
    int64_t wait_ahead_us = ahead_us + clock->off_us - own_off_us(self);
    if (!clock->is_known || ahead_us > clock->ahead_us) {
        clock->ahead_us = ahead_us;
    }
    if (!clock->is_known || wait_ahead_us > clock->wait_ahead_us) {
        clock->wait_ahead_us = wait_ahead_us;
    }
    clock->is_known = true;
}

void stream_lead_clock(struct stream *self)
{
    struct stream_clock *clock = &self->clock;
    clock->is_known = true;
    clock->applied_us = self->ts_us;
    if (self->is_copy) {
        stream_heed_clock(self, 0);
    }
    if (self->config.size == 0) { /* a new log: both of its clocks are the same */
        clock->wait_ahead_us = clock->ahead_us - own_off_us(self);
    }
    /* The distance between the log's two clocks has changed by this much since it was last logged.
     * It changes when all nodes that have a replica are switched off. */
    int64_t more_us = off_us(self) - clock->off_us;
    /* Only the wall clock says how long this machine was off. If it is ahead, delays would end too
     * early. */
    int64_t error_us = wall_error_us(self);
    if (more_us > 0 && error_us > 0) {
        error_us = error_us < more_us ? error_us : more_us;
        clock->wait_ahead_us -= error_us;
        more_us -= error_us;
    }
    clock->has_news = more_us > OFF_TOLERATED_US || more_us < -OFF_TOLERATED_US;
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

/* --- times --- */

uint64_t stream_stamp_us(struct stream *self)
{
    if (stream_why_read_only(self) != NULL) {
        return stream_now_us(self);
    }
    uint64_t real_us = wall_clocks(self).median_us;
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
    return steady_us > age_us ? timeline_stored(&self->timeline, steady_us - age_us) + 1 : 0;
}

bool stream_clocks_differ(const struct stream *self)
{
    return wall_clocks(self).differ;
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
