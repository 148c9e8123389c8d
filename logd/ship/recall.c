/* recall: see the header. Owns the chunk file that is being made, and a hold on its stream. Must
 * never take the room of publishers, or let one missing object hold up other streams for long. */
#include "logd/ship/recall.h"

#include "logd/chunk/chunks.h"
#include "logd/chunk/job.h"
#include "logd/stream/body.h"
#include "logd/stream/trim.h"

enum {
    FILE_BYTES = 16 << 20, /* before compression */
    TURN_RUNS = 16,
    STUCK_MS = 10000,
    PAUSE_MS = 10000, /* of a stream that has failed */
};

struct recaller {
    struct logd *logd;
    struct stream *stream; /* NULL: there is nothing to do */
    struct job *job;
    bool is_running; /* the job's thread */
    uint64_t offset;
    uint64_t moved_ms;
};

static void recaller_on_end(void *ud)
{
    struct recaller *self = ud;
    job_destroy(&self->job);
}

struct recaller *recaller_new(struct logd *logd)
{
    struct recaller *self = OWNER_NEW(logd->owner, struct recaller);
    self->logd = logd;
    owner_on_end(logd->workers, recaller_on_end, self);
    return self;
}

static bool is_wanted(const struct stream *stream)
{
    return (stream->spec.table || stream->spec.per_key != 0) && !stream->is_restoring &&
           stream->replica != NULL && !stream_is_gone(stream) && !stream_is_removed(stream);
}

/* The first kept record that is only in the store; 0: there is none. */
static uint64_t find_evicted(struct stream *stream)
{
    const struct chunks *chunks = stream->logd->chunks;
    uint64_t *from = &stream->ship.local_below;
    const struct chunk_place *place;
    *from = max_u64(*from, stream->first_offset);
    while (*from < stream->shipped.end &&
           (place = chunks_find(chunks, &stream->id, *from)) != NULL) {
        *from = max_u64(*from, place->first);
        if (chunks_is_evicted(chunks, &stream->id, *from) &&
            !stream_has_removed(stream, *from, place->last + 1)) {
            return *from;
        }
        *from = place->last + 1;
    }
    return 0;
}

static uint64_t reserve_of(const struct logd *logd)
{
    return chunks_reserve(logd->chunks) + logd->options.journal.file_bytes;
}

static bool has_room(const struct logd *logd)
{
    uint64_t free_bytes = 0;
    return !logd->needs_room && fs_free_bytes(logd->dir_fd, &free_bytes) == 0 &&
           free_bytes > reserve_of(logd) + FILE_BYTES;
}

void recaller_look(struct recaller *self)
{
    struct logd *logd = self->logd;
    uint64_t now_ms = loop_now_ms(logd->loop);
    struct stream *next = NULL; /* the one whose last turn is longest ago */
    STREAM_EACH_WHILE (logd, stream, self->stream == NULL && !logd->draining) {
        if (!is_wanted(stream)) {
            stream->ship.local_below = 0;
        } else if (stream->ship.recall_after_ms <=
                       (next != NULL ? next->ship.recall_after_ms : now_ms) &&
                   find_evicted(stream) != 0) {
            next = stream;
        }
    }
    if (next != NULL && has_room(logd)) {
        *self = (struct recaller){.logd = logd,
                                  .stream = next,
                                  .job = job_new(logd->chunks, reserve_of(logd)),
                                  .offset = find_evicted(next),
                                  .moved_ms = now_ms};
        next->holds++;
        job_begin_stream(self->job, &next->id, next->spec.table);
        loop_wake(logd->loop);
    }
}

/* Copy the next run. Returns 0, ERR_AGAIN while the store sends it, or another error. */
static int read_run(struct recaller *self)
{
    LOCAL_BUF(plain);
    struct cold_run run;
    uint64_t begin = self->offset;
    uint64_t last;
    int error = stream_is_corrupt(self->stream, begin, &last)
                    ? ERR_CORRUPT
                    : stream_read_run(self->stream, begin, &run);
    for (size_t i = 0; error == 0 && i < run.count && run.items[i].base <= self->offset; i++) {
        const struct stored *item = &run.items[i];
        struct chunk_batch batch = {item->base, item->count, item->ts_us, item->batch.bytes};
        error = chunk_batch_cut_any(
            &batch, self->offset,
            chunks_find(self->logd->chunks, &self->stream->id, begin)->last + 1, &plain);
        if (error == 0 && batch.count != 0) {
            job_add(self->job, batch.base, batch.count, batch.ts_us, batch.batch);
            self->offset += batch.count;
            self->moved_ms = loop_now_ms(self->logd->loop);
        }
    }
    return error == 0 && self->offset == begin ? ERR_CORRUPT : error;
}

/* Returns false if the file gets no more records. */
static bool read_some(struct recaller *self)
{
    struct logd *logd = self->logd;
    const struct stream *stream = self->stream;
    for (unsigned i = 0; i < TURN_RUNS; i++) {
        if (!is_wanted(stream) || self->offset < stream->first_offset ||
            job_bytes(self->job) >= FILE_BYTES ||
            !chunks_is_evicted(logd->chunks, &stream->id, self->offset)) {
            return false;
        }
        int error = read_run(self);
        if (error != 0) {
            return error == ERR_AGAIN && loop_now_ms(logd->loop) < self->moved_ms + STUCK_MS;
        }
    }
    loop_wake(logd->loop);
    return true;
}

static void end_file(struct recaller *self, bool is_stored)
{
    struct stream *stream = self->stream;
    stream->ship.recall_after_ms = loop_now_ms(self->logd->loop) + (is_stored ? 0 : PAUSE_MS);
    trim_chunks(stream); /* it may have removed the records meanwhile */
    stream->holds--;
    job_destroy(&self->job);
    self->stream = NULL;
    logd_start_saving(self->logd); /* this also looks for removed records in the file */
    recaller_look(self);
}

void recaller_turn(struct recaller *self)
{
    if (self->stream == NULL) {
        return;
    }
    if (self->is_running) {
        if (job_is_done(self->job)) {
            end_file(self, job_take(self->job) == 0);
        }
    } else if (!read_some(self)) {
        self->is_running = job_bytes(self->job) != 0 && is_wanted(self->stream);
        if (self->is_running) {
            job_start(self->job);
        } else {
            end_file(self, false);
        }
    }
}
