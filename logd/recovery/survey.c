/* survey: see the header. Owns its place in the list of streams. Must not run while nothing
 * changes. */
#include "logd/recovery/survey.h"

#include "logd/chunk/waste.h"
#include "logd/ids/ids.h"
#include "logd/stream/body.h"

enum {
    TURN_BYTES = 256 << 10,
    STEP_BYTES = 64 << 20, /* read in options.save_ms */
    THOROUGH_EVERY = 16,   /* rounds */
};

struct survey {
    struct logd *logd;
    void (*done)(void *ud);
    void *ud;
    struct wheel_timer timer;
    bool is_running;
    bool is_outdated; /* another round must follow this one */
    size_t cursor;
    uint64_t log_group; /* of the stream that is being measured; 0: between rounds */
    struct waste_walk walk;
    unsigned rounds;
};

uint64_t survey_blanks_below(const struct stream *stream)
{
    bool is_uploaded = !stream->logd->lacks_store && !stream->spec.transient;
    /* An erasure may have become ready before the store was set. */
    return is_uploaded ? max_u64(stream->shipped.end, stream->erasure.ready_end)
                       : stream->next_offset;
}

uint64_t survey_waste_below(const struct stream *stream)
{
    uint64_t below = min_u64(survey_blanks_below(stream), stream->extents.first_offset);
    return stream->ids != NULL ? min_u64(below, ids_from(stream->ids)) : below;
}

/* A full disk cannot wait until trimming has passed a whole file. */
static bool may_have_waste(const struct stream *stream)
{
    return (stream->removal.removed.total != 0 || journal_is_full(stream->logd->journal)) &&
           stream->replica != NULL && chunks_end(stream->logd->chunks, &stream->id) != 0;
}

bool survey_save_ids(const struct stream *stream)
{
    struct ids *ids = stream->ids;
    return ids == NULL ||
           ids_keep_below(ids, ids_keep_target(ids) != 0 ? ids_keep_target(ids)
                                                         : stream->extents.first_offset) == 0;
}

/* Returns true if the stream is done. */
static bool measure(struct survey *self, const struct stream *stream, uint64_t bytes_max)
{
    if (!survey_save_ids(stream)) {
        self->is_outdated = true;
    }
    struct waste_stream of = {.id = &stream->id,
                              .removed = &stream->removal.removed,
                              .first_offset = stream->first_offset,
                              .below = survey_waste_below(stream),
                              .corrupt = stream->corrupt};
    return waste_measure(self->logd->chunks, &of, bytes_max, &self->walk);
}

static void start_timer(struct survey *self)
{
    loop_timer_ensure(self->logd->loop, &self->timer, self->logd->options.save_ms);
}

bool survey_turn(struct survey *self)
{
    if (!self->is_running) {
        return false;
    }
    uint64_t bytes_max = self->walk.bytes + TURN_BYTES;
    const struct stream *stream = streams_find(self->logd, self->log_group);
    while (stream == NULL || !may_have_waste(stream) || measure(self, stream, bytes_max)) {
        self->walk.offset = 0;
        if ((stream = hash64_resume(self->logd->streams, &self->cursor)) == NULL) {
            break;
        }
    }
    self->log_group = stream != NULL ? stream->log_group : 0;
    if (stream != NULL && self->walk.bytes < STEP_BYTES) {
        return true;
    }
    self->is_running = false;
    if (stream != NULL || self->is_outdated || self->walk.has_postponed) {
        start_timer(self);
    }
    self->done(self->ud);
    return false;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct survey *self = ud;
    if (self->log_group == 0) {
        self->cursor = 0;
        self->is_outdated = false;
        self->walk = (struct waste_walk){.is_thorough = ++self->rounds % THOROUGH_EVERY == 0};
    }
    self->walk.bytes = 0;
    self->is_running = !self->logd->failed && !self->logd->draining;
}

void survey_note(struct survey *self)
{
    self->is_outdated = true;
    if (self->is_running || wheel_timer_is_running(&self->timer)) {
        return;
    }
    STREAM_EACH (self->logd, stream) {
        if (may_have_waste(stream)) {
            start_timer(self);
            return;
        }
    }
}

struct survey *survey_new(struct logd *logd, void (*done)(void *ud), void *ud)
{
    struct survey *self = OWNER_NEW(logd->owner, struct survey);
    self->logd = logd;
    self->done = done;
    self->ud = ud;
    owner_timer(logd->owner, &self->timer, on_timer, self);
    return self;
}
