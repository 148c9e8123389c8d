/* recall: see the header. Owns the chunk file that is being made, and a hold on its stream. Must
 * never take the room of publishers, or let one missing object hold up other streams for long. */
#include "logd/ship/recall.h"

#include "logd/chunk/chunks.h"
#include "logd/chunk/job.h"
#include "logd/stream/body.h"
#include "logd/stream/disk_room.h"
#include "logd/stream/trim.h"

enum {
    FILE_BYTES = 16 << 20, /* before compression */
    FILE_BYTES_MIN = 256 << 10,
    TURN_RUNS = 16,
    STUCK_MS = 10000,
    PAUSE_MS = 10000, /* of a stream that has failed */
};

struct recaller {
    struct logd *logd;
    struct stream *stream; /* NULL: there is nothing to do */
    struct job *job;
    bool is_running; /* the job's thread */
    bool mends;      /* damaged records; otherwise it takes evicted ones */
    bool lacks_room; /* at the last look */
    uint64_t bytes_max;
    uint64_t first;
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
    return !stream->is_restoring && stream->replica != NULL && !stream_is_gone(stream) &&
           !stream_is_removed(stream) && !stream_is_stopped(stream);
}

/* The first record to mend; 0: there is none. Forgets those that need or allow no mend any more. */
static uint64_t find_damaged(struct stream *stream)
{
    const struct chunks *chunks = stream->logd->chunks;
    struct range range;
    while (stream->ship.damaged != NULL && ranges_lowest(stream->ship.damaged, &range)) {
        if (range.first < stream->first_offset) {
            range.last = stream->first_offset - 1;
        } else if (chunks_is_evicted(chunks, &stream->id, range.first)) {
            range.last = chunks_find(chunks, &stream->id, range.first)->last;
        } else if (range.first < stream->shipped.end &&
                   (stream_is_repairing(stream, range.first) ||
                    !stream_is_corrupt(stream, range.first, &range.last))) {
            return range.first;
        }
        (void) ranges_clear_range(stream->ship.damaged, range.first, range.last); /* any number */
    }
    ranges_destroy(&stream->ship.damaged);
    return 0;
}

/* The first kept record that is only in the store; 0: there is none. */
static uint64_t find_evicted(struct stream *stream)
{
    const struct chunks *chunks = stream->logd->chunks;
    uint64_t *from = &stream->ship.local_below;
    const struct chunk_place *place;
    *from = max_u64(*from, stream->first_offset);
    while (trim_goes_last(stream) && *from < stream->shipped.end &&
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

/* Enough for publishers, but less than eviction keeps free. */
static uint64_t reserve_of(const struct logd *logd)
{
    const struct journal_options *journal = &logd->options.journal;
    return max_u64(chunks_reserve(logd->chunks), journal->disk_free_min + journal->working_bytes) +
           journal->file_bytes;
}

static uint64_t find_first(struct stream *stream, bool mends)
{
    return mends ? find_damaged(stream) : find_evicted(stream);
}

/* Of the streams with such records, *next becomes the one whose last turn is longest ago. */
static void choose(struct stream **next, struct stream *stream, bool mends)
{
    uint64_t limit_ms =
        *next != NULL ? (*next)->ship.recall_after_ms : loop_now_ms(stream->logd->loop);
    if (stream->ship.recall_after_ms <= limit_ms && find_first(stream, mends) != 0) {
        *next = stream;
    }
}

static void begin_file(struct recaller *self, struct stream *next, bool mends)
{
    struct logd *logd = self->logd;
    if (next == NULL || self->stream != NULL) {
        return;
    }
    /* A mend takes the place of the damaged file, so it needs room only for a moment. */
    uint64_t room =
        mends ? disk_room_above(logd, reserve_of(logd)) / 2 : disk_room_for_downloads(logd, NULL);
    if (room < FILE_BYTES_MIN) {
        self->lacks_room = true;
        return;
    }
    *self = (struct recaller){.logd = logd,
                              .stream = next,
                              .job = job_new(logd->chunks, reserve_of(logd)),
                              .mends = mends,
                              .bytes_max = min_u64(room, FILE_BYTES),
                              .moved_ms = loop_now_ms(logd->loop)};
    self->first = self->offset = find_first(next, mends);
    next->holds++;
    job_begin_stream(self->job, &next->id, next->spec.table);
    loop_wake(logd->loop);
}

void recaller_look(struct recaller *self)
{
    bool mends = !self->mends; /* the two kinds take turns */
    struct stream *first = NULL;
    struct stream *second = NULL;
    STREAM_EACH_WHILE (self->logd, stream, self->stream == NULL && !self->logd->draining) {
        /* Nearly all streams fail the first test, which reads little of their memory. */
        if ((stream->ship.damaged != NULL || trim_goes_last(stream)) && is_wanted(stream)) {
            choose(&first, stream, mends);
            choose(&second, stream, !mends);
        } else {
            stream->ship.local_below = 0;
        }
    }
    self->lacks_room = false;
    begin_file(self, first, mends);
    begin_file(self, second, !mends);
}

bool recaller_lacks_room(const struct recaller *self)
{
    return self->lacks_room;
}

/* Where the records end that the file needs next; 0: it needs no more. */
static uint64_t find_end(const struct recaller *self)
{
    const struct stream *stream = self->stream;
    const struct chunks *chunks = self->logd->chunks;
    struct range range;
    if (!is_wanted(stream) || self->offset < stream->first_offset ||
        self->offset >= stream->shipped.end || job_bytes(self->job) >= self->bytes_max) {
        return 0;
    }
    if (self->mends) {
        return ranges_find(stream->ship.damaged, self->offset, &range) ? range.last + 1 : 0;
    }
    return chunks_is_evicted(chunks, &stream->id, self->offset)
               ? chunks_find(chunks, &stream->id, self->offset)->last + 1
               : 0;
}

/* Copy the next run. Returns 0, ERR_AGAIN while the store sends it, or another error. */
static int read_run(struct recaller *self, uint64_t end)
{
    LOCAL_BUF(plain);
    struct cold_run run;
    uint64_t begin = self->offset;
    uint64_t last;
    int error = stream_is_repairing(self->stream, begin) ? ERR_AGAIN
                : stream_is_corrupt(self->stream, begin, &last)
                    ? ERR_CORRUPT
                    : stream_read_run(self->stream, begin, &run);
    for (size_t i = 0; error == 0 && i < run.count && run.items[i].base <= self->offset; i++) {
        const struct stored *item = &run.items[i];
        struct chunk_batch batch = {item->base, item->count, item->ts_us, item->batch.bytes};
        error = chunk_batch_cut_any(&batch, self->offset, end, &plain);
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
    for (unsigned i = 0; i < TURN_RUNS; i++) {
        uint64_t end = find_end(self);
        if (end == 0) {
            return false;
        }
        int error = read_run(self, end);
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
    if (is_stored) {
        erasure_note_records(stream);
    }
    if (is_stored && self->mends && is_wanted(stream)) {
        uint64_t count = ranges_clear_range(stream->ship.damaged, self->first, self->offset - 1);
        log_info("records of a damaged place were stored again",
                 "log_group=%" PRIu64 " first=%" PRIu64 " count=%" PRIu64, stream->log_group,
                 self->first, count);
        trim_extents(stream);
        self->logd->look_for_unused_files = true;
    }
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
