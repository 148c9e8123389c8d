/* eraser: see the header. Owns the timer and the last report. Must never confirm an erasure while a
 * replica on this node has work left for it. */
#include "logd/erase/eraser.h"

#include "common/run/turns.h"
#include "common/wire/report.view.h"
#include "logd/erase/lead.h"
#include "logd/erase/private.h"
#include "logd/erase/round.h"
#include "logd/erase/wanted.h"

enum {
    LOOK_MS = 100,
    STREAMS_PER_MS = 20, /* each look walks all streams */
    LISTED_MAX = 32,     /* streams in a report */
};

struct eraser {
    struct logd *logd;
    struct wanted *wanted;
    struct erase_lead *lead;
    struct erase_round *round;
    struct wheel_timer timer;
    /* from the last look: */
    bool has_looked;
    uint64_t erased;
    struct buf left; /* fields of a DaemonReport */
    uint64_t streams_left;
};

static void put_left(struct eraser *self, erase_place place, uint64_t log_group)
{
    size_t item = pb_begin(&self->left, DAEMON_REPORT__ERASURE_LEFT);
    VIEW_WRITE(&self->left, erasure_rest, WITH(place, place), .log_group = log_group);
    pb_end(&self->left, item);
}

static void look_at_stream(struct eraser *self, struct stream *stream)
{
    struct erasure *erasure = &stream->erasure;
    uint64_t wanted = wanted_of(self->wanted, stream);
    if (erasure->done >= wanted && erasure->here >= erasure->ready) {
        erasure->clear_upto = self->logd->mode.erasures.newest;
        return;
    }
    uint64_t finished = max_u64(erasure->clear_upto, min_u64(erasure->here, erasure->done));
    self->erased = min_u64(self->erased, finished);
    erase_place place = PLACE(REPLICA);
    if (erasure->done < wanted && stream_takes_part(stream) && stream_leads(stream)) {
        place = erase_lead_step(self->lead, stream, wanted);
    } else if (erasure->ready >= wanted && stream_may_seal(stream)) {
        place = erasure->here < erasure->ready ? PLACE(NODE) : place;
    }
    /* With NODE, the stream waits for the round, which has its own line. */
    if (++self->streams_left <= LISTED_MAX && place != PLACE(NODE)) {
        put_left(self, place, stream->log_group);
    }
}

/* Returns true if something is left. */
static bool look(struct eraser *self)
{
    struct logd *logd = self->logd;
    erase_place place;
    wanted_update(self->wanted);
    buf_reset(&self->left);
    self->streams_left = 0;
    bool has_round = erase_round_step(self->round, &place);
    if (has_round) {
        put_left(self, place, 0);
    }
    self->erased = min_u64(erase_round_done(self->round), logd->mode.erasures.newest);
    STREAM_EACH (logd, stream) {
        if (stream_has_data(stream) && stream_is_kept(stream) && !stream_is_ending(stream)) {
            look_at_stream(self, stream);
        }
    }
    erase_lead_tidy(self->lead);
    self->has_looked = true;
    return has_round || self->streams_left != 0 || self->erased != logd->mode.erasures.newest;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("erasing records");
    struct eraser *self = ud;
    struct logd *logd = self->logd;
    if (logd->failed || logd->draining) {
        return;
    }
    bool has_catalog =
        logd->ready && logd->catalog_progress.has_read && !logd->catalog_progress.in_snapshot;
    if (logd->catalog != NULL && (!has_catalog || look(self))) {
        loop_timer_start(logd->loop, timer, LOOK_MS + hash64_count(logd->streams) / STREAMS_PER_MS);
    }
}

void eraser_turn(struct eraser *self)
{
    erase_lead_turn(self->lead);
    if (self->logd->look_at_erasures) {
        self->logd->look_at_erasures = false;
        loop_timer_ensure(self->logd->loop, &self->timer, 0);
    }
}

void eraser_take_stream(struct eraser *self, uint64_t log_group, const struct uuid *id,
                        uint64_t number)
{
    wanted_take_stream(self->wanted, log_group, id, number);
}

uint64_t eraser_newest(const struct stream *stream)
{
    return wanted_of(stream->logd->eraser->wanted, stream);
}

void eraser_take_nodes(struct eraser *self, struct span table)
{
    wanted_take_nodes(self->wanted, table);
}

void eraser_report(const struct eraser *self, struct buf *out)
{
    if (self->has_looked) {
        VIEW_WRITE(out, daemon_report, WITH(erased, self->erased));
        buf_append(out, buf_span(&self->left));
    }
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct eraser *self = ud;
    metrics_put(out, "railgun_erasing_streams", self->streams_left,
                "Replicas on this node whose erasure is not finished.");
}

static void on_end(void *ud)
{
    struct eraser *self = ud;
    buf_release(&self->left);
}

struct eraser *eraser_new(struct logd *logd)
{
    struct eraser *self = OWNER_NEW(logd->owner, struct eraser);
    self->logd = logd;
    self->wanted = wanted_new(logd);
    self->lead = erase_lead_new(logd, self->wanted);
    self->round = erase_round_new(logd, self->wanted);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->owner, on_end, self);
    metrics_source(logd->options.metrics, put_metrics, self);
    return self;
}
