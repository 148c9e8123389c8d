/* fill: see the header. Owns the chunk file that is being made. Must never report records as stored
 * before their file is on stable storage. */
#include "logd/cluster/fill.h"

#include "common/chunk/writer.h"
#include "logd/chunk/chunks.h"
#include "logd/chunk/job.h"
#include "logd/cluster/piece.h"
#include "logd/stream/body.h"
#include "logd/stream/disk_room.h"
#include "logd/stream/trim.h"

enum { FILE_BYTES = 32 << 20 }; /* of records, before compression */

void fill_release(struct fill *self)
{
    ranges_destroy(&self->has);
}

static void has_add(struct fill *self, uint64_t first, uint64_t count)
{
    if (self->has == NULL) {
        self->has = ranges_new();
    }
    ranges_set(self->has, first, first + count - 1, 0);
}

void fill_note(struct fill *self, const struct journal_entry *entry)
{
    if (entry->count != 0) {
        has_add(self, entry->base, entry->count);
    }
}

void fill_skip(struct fill *self, uint64_t first, uint64_t last)
{
    has_add(self, first, last - first + 1);
}

void fill_take_stream(struct fill *self, struct span reply)
{
    struct log_fetch_ok_view ok = log_fetch_ok_view(reply);
    if (ok.stream_id.size == sizeof(self->stream)) {
        memcpy(&self->stream, ok.stream_id.data, ok.stream_id.size);
    }
    self->first = ok.first_offset;
    self->end = ok.next_offset;
    self->is_table = ok.table;
}

uint64_t fill_next(const struct fill *self, const struct stream *stream)
{
    /* a new replica does not know the stream's id yet */
    struct cold_stream places = {stream->log_group, &self->stream, &stream->extents, 0, false};
    uint64_t next = self->first;
    for (uint64_t before = 0; next != before && next < self->end;) {
        struct range range;
        before = next;
        if (self->has != NULL && ranges_find(self->has, next, &range)) {
            next = range.last + 1;
        } else if (stream->corrupt == NULL || !ranges_find_from(stream->corrupt, next, &range)) {
            next = cold_covered(stream->logd->chunks, &places, next, self->end);
        } else if (range.first > next) {
            next = cold_covered(stream->logd->chunks, &places, next, range.first);
        }
    }
    return next < self->end ? next : self->end;
}

int fill_take_heads(const struct fill *self, const struct stream *stream, uint64_t from,
                    struct span heads)
{
    struct chunks *chunks = stream->logd->chunks;
    struct cold_stream places = {stream->log_group, &self->stream, &stream->extents, 0, false};
    uint64_t end = cold_next(chunks, &places, from, UINT64_MAX);
    end = end != from ? end : UINT64_MAX; /* this disk has them, but they are damaged */
    struct buf *parts = NULL;
    LOCAL_BUF(file);
    size_t count = 0;
    int error = 0;
    while (error == 0 && heads.size != 0) {
        struct chunk chunk = {0};
        error = chunk_open(&chunk, heads, NULL);
        struct buf part = {0};
        if (error == 0 && chunk_copy_part(&chunk, &chunk.stream, from, end, &part) == 0) {
            parts = mem_resize(parts, count + 1, sizeof(*parts));
            parts[count++] = part;
        }
        heads = span_make(heads.data + chunk.head.size, heads.size - chunk.head.size);
        chunk_close(&chunk);
    }
    if (error == 0) {
        error = count != 0 ? chunk_join(parts, count, &file) : ERR_BAD_FORMAT;
    }
    for (size_t i = 0; i < count; i++) {
        buf_release(&parts[i]);
    }
    mem_free(parts);
    return error != 0 ? error : chunks_add(chunks, buf_span(&file), chunks_reserve(chunks));
}

/* --- the file --- */

struct filler {
    struct logd *logd;
    struct job *job;
    uint64_t number; /* of the job */
    bool is_running;
    const struct fill *writer; /* NULL: nobody writes */
    bool is_wanted;            /* another stream waits for the writer to end */
    struct buf held;           /* log groups of the job's streams, each with a hold */
    uint64_t failed;           /* number of the last file that could not be stored */
    int error;                 /* and why */
};

static void filler_on_end(void *ud)
{
    struct filler *self = ud;
    job_destroy(&self->job);
    buf_release(&self->held);
}

struct filler *filler_new(struct logd *logd)
{
    struct filler *self = OWNER_NEW(logd->owner, struct filler);
    self->logd = logd;
    self->number = 1;
    owner_on_end(logd->owner, filler_on_end, self);
    return self;
}

/* A running job takes no records, and a full one runs before the next ones could arrive. */
static bool is_closed(const struct filler *self)
{
    return self->is_running || (self->job != NULL && job_bytes(self->job) >= FILE_BYTES);
}

static bool has_failed(const struct filler *self, const struct fill *fill)
{
    return fill->file != 0 && fill->file <= self->failed;
}

bool filler_begin(struct filler *self, const struct fill *fill)
{
    if (is_closed(self) || (self->writer != NULL && self->writer != fill)) {
        self->is_wanted = true;
        return false;
    }
    if (self->job == NULL) {
        self->job = job_new(self->logd->chunks, chunks_reserve(self->logd->chunks));
        self->writer = NULL;
    }
    if (self->writer == NULL) {
        job_begin_stream(self->job, &fill->stream, fill->is_table);
        self->writer = fill;
    }
    return true;
}

bool filler_has_room(const struct filler *self, const struct fill *fill)
{
    uint64_t coming = self->job != NULL ? job_bytes(self->job) : 0;
    return coming < disk_room_for_downloads(self->logd, &fill->stream);
}

void filler_pass(struct filler *self, const struct fill *fill)
{
    self->writer = self->writer == fill ? NULL : self->writer;
}

int filler_add(struct filler *self, struct fill *fill, uint64_t log_group,
               const struct slice *records)
{
    struct slice rest = *records;
    struct journal_entry entry;
    struct stream *stream = streams_find(self->logd, log_group);
    int more;
    INVARIANT(self->writer == fill && !self->is_running);
    if (has_failed(self, fill)) {
        return self->error; /* a later file must not hide it */
    }
    if (stream == NULL) {
        return ERR_NOT_FOUND; /* it has ended meanwhile */
    }
    while ((more = piece_next(&rest, log_group, &entry)) == 1) {
        if (entry.count == 0 || entry.base == 0) {
            return ERR_BAD_FORMAT;
        }
        if (fill->is_repair && entry.payload.bytes.size == 0 &&
            !stream_has_removed(stream, entry.base, entry.base + entry.count)) {
            return 0;
        }
        if (fill->file != self->number) {
            stream->holds++;
            buf_append(&self->held, span_make(&log_group, sizeof(log_group)));
        }
        job_add(self->job, entry.base, entry.count, entry.ts_us, entry.payload.bytes);
        has_add(fill, entry.base, entry.count);
        fill->file = self->number;
    }
    return more;
}

int filler_result(const struct filler *self, const struct fill *fill)
{
    if (has_failed(self, fill)) {
        return self->error;
    }
    return fill->file < self->number ? 0 : ERR_AGAIN;
}

static void end_file(struct filler *self, int error)
{
    if (error != 0) {
        self->failed = self->number;
        self->error = error;
    }
    self->number++;
    self->is_running = false;
    job_destroy(&self->job);
    for (size_t at = 0; at < self->held.size; at += sizeof(uint64_t)) {
        uint64_t log_group;
        memcpy(&log_group, self->held.data + at, sizeof(log_group));
        struct stream *stream = streams_find(self->logd, log_group);
        stream->holds--;
        erasure_note_records(stream);
        if (stream_is_deleted(stream) || (stream_is_removed(stream) && stream->replica == NULL)) {
            trim_chunks(stream);
        }
    }
    buf_reset(&self->held);
}

bool filler_is_busy(const struct filler *self)
{
    return self->held.size != 0;
}

void filler_turn(struct filler *self)
{
    uint64_t bytes = self->job != NULL ? job_bytes(self->job) : 0;
    if (self->is_running) {
        if (job_is_done(self->job)) {
            end_file(self, job_take(self->job));
        }
    } else if (bytes >= FILE_BYTES || (bytes != 0 && self->writer == NULL && !self->is_wanted)) {
        job_start(self->job);
        self->is_running = true;
    }
    self->is_wanted = false;
}
