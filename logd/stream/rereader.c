/* rereader: see the header. Owns the thread, which reads one file at a time, and the place in the
 * list of streams while a damaged file is looked at. The loop reads one run of records in a step,
 * so that others are served in between. */
#include "logd/stream/rereader.h"

#include "common/base/bytes.h"
#include "common/base/search.h"
#include "logd/chunk/chunks.h"
#include "logd/chunk/reread.h"
#include "logd/chunk/task.h"
#include "logd/stream/body.h"

enum {
    STEP_MS = 5,
    PAUSE_MS = 125,      /* after each MiB: 8 MB a second */
    STEP_STREAMS = 1000, /* looked at in one step */
    LOOK_MS = 100,       /* while the thread reads */
    AGAIN_MS = 5000,     /* if the disk cannot read a record: it may be able to later */
    LONGEST_MS = 3600000,
    DAY_MS = 86400000,
    PARTS = 4320,        /* a process waits for this part of a round before it begins: 10 minutes */
    SUSPECT_BYTES = 24,  /* log group, first and last offset */
    SUSPECTS_MAX = 4096, /* a round finds the others */
};

struct rereader {
    struct logd *logd;
    struct wheel_timer timer;
    struct reread reread; /* belongs to the thread while it runs */
    struct task task;
    uint64_t ended_us; /* of the last round */
    bool is_looking;   /* for the records in a damaged file: */
    size_t cursor;
    uint64_t log_group; /* 0: the next stream */
    uint64_t offset;
    struct buf suspects; /* the last one is being read */
    struct wheel_timer suspect_timer;
};

/* --- a damaged file --- */

/* The first extent with records that ends after this position, or NULL. */
static const struct extent *find_extent(const struct extents *extents, uint64_t position)
{
    size_t at;
    SEARCH_SORTED(at, extents->count,
                  extents->items[at].position + extents->items[at].bytes <= position);
    while (at < extents->count && extents->items[at].records == 0) {
        at++;
    }
    return at < extents->count ? &extents->items[at] : NULL;
}

/* The next record from self->offset on that is in the damaged part of the journal. */
static bool find_in_journal(const struct rereader *self, const struct stream *stream,
                            uint64_t *ret_offset)
{
    const struct extents *extents = &stream->extents;
    const struct extent *extent = find_extent(extents, self->reread.from);
    /* others are in chunks or in the object store, too */
    uint64_t offset = max_u64(self->offset, max_u64(extents->first_offset, stream->shipped.end));
    while (extent != NULL && extent < extents->items + extents->count &&
           extent->position < self->reread.upto) {
        if (offset < extent->base + extent->records) {
            *ret_offset = max_u64(offset, extent->base);
            return true;
        }
        extent++;
    }
    return false;
}

/* The next record that is in the damaged file with chunks. */
static bool find_in_chunks(const struct rereader *self, const struct stream *stream,
                           uint64_t *ret_offset)
{
    const struct chunks *chunks = self->logd->chunks;
    const char *name = self->reread.file + strlen("chunks/");
    const struct chunk_place *place;
    uint64_t offset = self->offset;
    while ((place = chunks_find(chunks, &stream->id, offset)) != NULL) {
        if (strcmp(chunks_file_name(place), name) == 0) {
            *ret_offset = max_u64(place->first, offset);
            return true;
        }
        offset = place->last + 1;
    }
    return false;
}

static bool is_usable(const struct stream *stream)
{
    return stream != NULL && stream->replica != NULL && !stream_is_deleted(stream);
}

static bool find_record(const struct rereader *self, const struct stream *stream,
                        uint64_t *ret_offset)
{
    bool has_found =
        is_usable(stream) && (self->reread.upto != 0 ? find_in_journal(self, stream, ret_offset)
                                                     : find_in_chunks(self, stream, ret_offset));
    return has_found && *ret_offset < stream->next_offset;
}

/* Read one run of records. Returns in how many milliseconds to go on. */
static uint64_t read_record(struct stream *stream, uint64_t offset, uint64_t *ret_next)
{
    struct cold_run run;
    struct range known = {0};
    if (stream_is_corrupt(stream, offset, &known.last) ||
        (stream->ship.damaged != NULL && ranges_find(stream->ship.damaged, offset, &known))) {
        *ret_next = known.last + 1;
        return 0;
    }
    if (chunks_is_evicted(stream->logd->chunks, &stream->id, offset)) {
        *ret_next = chunks_find(stream->logd->chunks, &stream->id, offset)->last + 1;
        return 0;
    }
    cold_drop(stream->logd->cold, stream->log_group); /* it may have a good copy from before */
    int error = stream_read_run(stream, offset, &run);
    if (error == ERR_IO || error == ERR_NO_MEMORY) {
        *ret_next = offset;
        return AGAIN_MS;
    }
    *ret_next = max_u64(offset + 1, error == 0 ? run.end : 0);
    return STEP_MS;
}

/* Look at the next streams, or read a few of their records. */
static uint64_t look(struct rereader *self)
{
    uint64_t offset = 0;
    struct stream *stream = streams_find(self->logd, self->log_group);
    for (unsigned i = 0; i < STEP_STREAMS; i++) {
        if (find_record(self, stream, &offset)) {
            return read_record(stream, offset, &self->offset);
        }
        stream = hash64_resume(self->logd->streams, &self->cursor);
        if (stream == NULL) {
            self->is_looking = false;
            return 0;
        }
        self->log_group = stream->log_group;
        self->offset = stream->first_offset;
    }
    return STEP_MS;
}

/* --- suspects --- */

static void put_suspect(struct buf *out, const struct stream *stream, uint64_t first, uint64_t last)
{
    if (out->size / SUSPECT_BYTES < SUSPECTS_MAX) {
        uint8_t *suspect = buf_reserve(out, SUSPECT_BYTES);
        bytes_put_u64(suspect, stream->log_group);
        bytes_put_u64(suspect + 8, first);
        bytes_put_u64(suspect + 16, last);
        buf_advance(out, SUSPECT_BYTES);
    }
}

static void put_ranges(struct buf *out, const struct stream *stream, const struct ranges *ranges)
{
    struct range range = {0};
    while (ranges != NULL && ranges_find_from(ranges, range.last + 1, &range)) {
        put_suspect(out, stream, range.first, range.last);
    }
}

/* Recovery has noted the holes that are not uploaded. A member may have trimmed its first records
 * without knowing it yet. */
static void put_holes(struct buf *out, const struct stream *stream)
{
    const struct chunks *chunks = stream->logd->chunks;
    struct cold_stream places = stream_places(stream);
    uint64_t end = stream->shipped.end;
    uint64_t next = stream->first_offset;
    if (next < end && replica_is_member(stream->replica)) {
        next = cold_next(chunks, &places, next, end);
    }
    while (next < end && (next = cold_covered(chunks, &places, next, end)) < end) {
        uint64_t first = next;
        next = cold_next(chunks, &places, first + 1, end);
        put_suspect(out, stream, first, next - 1);
    }
}

void rereader_save(const struct rereader *self, struct buf *out)
{
    buf_append(out, buf_span(&self->suspects));
    STREAM_EACH (self->logd, stream) {
        put_ranges(out, stream, stream->corrupt);
        put_ranges(out, stream, stream->ship.damaged);
    }
}

static void on_suspect_timer(struct wheel_timer *timer, void *ud)
{
    struct rereader *self = ud;
    if (self->suspects.size < SUSPECT_BYTES || self->logd->failed || self->logd->draining) {
        return;
    }
    uint8_t *suspect = self->suspects.data + self->suspects.size - SUSPECT_BYTES;
    struct stream *stream = streams_find(self->logd, bytes_get_u64(suspect));
    uint64_t offset = bytes_get_u64(suspect + 8);
    uint64_t end = 0;
    uint64_t in_ms = 0;
    if (is_usable(stream)) {
        offset = offset_set_skip(&stream->removal.removed, max_u64(offset, stream->first_offset));
        end = min_u64(bytes_get_u64(suspect + 16) + 1, stream->next_offset);
    }
    if (offset < end) {
        in_ms = read_record(stream, offset, &offset);
        bytes_put_u64(suspect + 8, offset);
    } else {
        self->suspects.size -= SUSPECT_BYTES;
    }
    loop_timer_start(self->logd->loop, timer, in_ms);
}

static void begin_suspects(struct rereader *self, struct span saved)
{
    struct logd *logd = self->logd;
    buf_append(&self->suspects, saved);
    STREAM_EACH (logd, stream) {
        if (is_usable(stream)) {
            put_holes(&self->suspects, stream);
        }
    }
    owner_timer(logd->owner, &self->suspect_timer, on_suspect_timer, self);
    loop_timer_start(logd->loop, &self->suspect_timer, 0);
}

/* --- the rounds --- */

static void on_done(void *ud)
{
    (void) ud; /* the timer looks for the end of the thread */
}

static void take_file(struct rereader *self)
{
    (void) task_end(&self->task);
    self->ended_us = self->reread.ended_us;
    if (self->reread.is_damaged) {
        log_warn("a file with stored records seems damaged",
                 "file=%s/%s action=\"its records are read again\"", self->logd->options.data_dir,
                 self->reread.file);
        self->is_looking = true;
        self->cursor = 0;
        self->log_group = 0;
    }
}

/* In tests, a round takes only a moment. */
static uint64_t at_most_round(const struct rereader *self, uint64_t ms)
{
    return ms < self->logd->options.reread_ms ? ms : self->logd->options.reread_ms;
}

/* In how many milliseconds is the next file due? */
static uint64_t due_in(const struct rereader *self)
{
    uint64_t now_us = timesource_real_us(timesource_system());
    uint64_t pause_ms = self->logd->options.reread_ms / (self->reread.files + 1);
    pause_ms = pause_ms < DAY_MS ? pause_ms : DAY_MS; /* there may soon be more files */
    uint64_t done_ms = now_us > self->reread.read_us ? (now_us - self->reread.read_us) / 1000 : 0;
    return self->reread.read_us <= now_us && done_ms < pause_ms ? pause_ms - done_ms : 0;
}

static uint64_t start(struct rereader *self)
{
    uint64_t in_ms = due_in(self);
    if (in_ms != 0) {
        return in_ms < LONGEST_MS ? in_ms : LONGEST_MS;
    }
    self->task = (struct task){.work = reread_next, .work_ud = &self->reread, .done = on_done};
    (void) task_start(&self->task); /* else it is tried again */
    return at_most_round(self, LOOK_MS);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct rereader *self = ud;
    uint64_t in_ms = at_most_round(self, LOOK_MS);
    if (self->task.is_started) {
        if (task_is_done(&self->task)) {
            take_file(self);
        }
    } else if (!self->logd->failed && !self->logd->draining) {
        in_ms = self->is_looking ? look(self) : start(self);
    }
    loop_timer_start(self->logd->loop, timer, in_ms);
}

static void rereader_on_end(void *ud)
{
    struct rereader *self = ud;
    atomic_store(&self->reread.is_stopped, true);
    (void) task_end(&self->task);
    reread_release(&self->reread);
    buf_release(&self->suspects);
}

struct rereader *rereader_new(struct logd *logd, struct span saved)
{
    struct rereader *self = OWNER_NEW(logd->owner, struct rereader);
    self->logd = logd;
    self->reread.dir_fd = logd->dir_fd;
    self->reread.pause_ms = (unsigned) at_most_round(self, PAUSE_MS);
    reread_load(&self->reread);
    self->ended_us = self->reread.ended_us;
    owner_timer(logd->owner, &self->timer, on_timer, self);
    loop_timer_start(logd->loop, &self->timer, logd->options.reread_ms / PARTS);
    begin_suspects(self, saved);
    owner_on_end(logd->workers, rereader_on_end, self);
    return self;
}

uint64_t rereader_ended_us(const struct rereader *self)
{
    return self->ended_us;
}
