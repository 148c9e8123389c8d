/* job: see the header. Owns the records and the thread. While the thread runs, nobody else uses the
 * records. Must never report success before the file is on stable storage. */
#include "logd/chunk/job.h"

#include <sys/mman.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/chunk/writer.h"
#include "logd/chunk/chunks.h"
#include "logd/chunk/task.h"

enum { DISCARD_BYTES = 256 << 10 };

struct job_batch {
    uint32_t stream; /* number in job.streams */
    uint32_t count;
    uint64_t base;
    uint64_t ts_us;
    size_t end; /* of its bytes in job.records */
};

struct job {
    struct chunks *chunks;
    uint64_t reserve;
    char name[CHUNKS_NAME_BYTES];
    struct buf streams; /* of struct chunk_options */
    struct buf batches; /* of struct job_batch */
    struct buf records; /* the thread discards them, but keeps the size */
    uint64_t blanks;
    struct task task;
};

struct job *job_new(struct chunks *chunks, uint64_t reserve)
{
    struct job *self = MEM_NEW(struct job);
    self->chunks = chunks;
    self->reserve = reserve;
    return self;
}

void job_set_reserve(struct job *self, uint64_t reserve)
{
    self->reserve = reserve;
}

void job_destroy(struct job **self)
{
    if (*self == NULL) {
        return;
    }
    (void) task_end(&(*self)->task);
    buf_release(&(*self)->streams);
    buf_release(&(*self)->batches);
    buf_release(&(*self)->records);
    MEM_FREE(*self);
}

/* --- gathering --- */

static uint32_t stream_count(const struct job *self)
{
    return (uint32_t) (self->streams.size / sizeof(struct chunk_options));
}

static const struct job_batch *batch_at(const struct job *self, size_t number)
{
    return (const struct job_batch *) (const void *) self->batches.data + number;
}

void job_begin_stream(struct job *self, const struct uuid *stream, bool is_for_gets)
{
    struct chunk_options options = {.stream = *stream, .is_for_gets = is_for_gets};
    buf_append(&self->streams, span_make(&options, sizeof(options)));
}

void job_drop_stream(struct job *self)
{
    size_t count = self->batches.size / sizeof(struct job_batch);
    while (count > 0 && batch_at(self, count - 1)->stream == stream_count(self) - 1) {
        count--;
        self->blanks -=
            batch_at(self, count)->end == (count > 0 ? batch_at(self, count - 1)->end : 0);
    }
    self->batches.size = count * sizeof(struct job_batch);
    self->records.size = count > 0 ? batch_at(self, count - 1)->end : 0;
    self->streams.size -= sizeof(struct chunk_options);
}

void job_add(struct job *self, uint64_t base, uint32_t count, uint64_t ts_us, struct span batch)
{
    buf_append(&self->records, batch);
    self->blanks += batch.size == 0;
    struct job_batch item = {stream_count(self) - 1, count, base, ts_us, self->records.size};
    buf_append(&self->batches, span_make(&item, sizeof(item)));
}

uint64_t job_bytes(const struct job *self)
{
    return self->records.size + self->blanks * sizeof(struct job_batch);
}

/* --- in the thread --- */

struct press { /* the chunks that are finished, and the one that is not */
    struct buf *chunks;
    size_t count;
    struct chunk_writer *writer;
};

static int finish_chunk(struct press *self)
{
    if (self->writer == NULL) {
        return 0;
    }
    self->chunks = mem_resize(self->chunks, self->count + 1, sizeof(*self->chunks));
    self->chunks[self->count] = (struct buf){0};
    int error = chunk_writer_finish(self->writer, &self->chunks[self->count++]);
    chunk_writer_destroy(&self->writer);
    return error;
}

/* Return the whole pages among these bytes to the system. Their content is lost. */
static void discard(uint8_t *bytes, size_t size)
{
    size_t page = (size_t) sysconf(_SC_PAGESIZE);
    size_t before = (page - (uintptr_t) bytes % page) % page;
    if (size >= before + page) {
        /* if this fails, the pages stay until the job ends */
        (void) madvise(bytes + before, (size - before) / page * page, MADV_DONTNEED);
    }
}

static int press_all(const struct job *job, struct press *self)
{
    size_t count = job->batches.size / sizeof(struct job_batch);
    size_t begin = 0;
    size_t kept = 0;
    int error = 0;
    for (size_t i = 0; i < count && error == 0; i++) {
        const struct job_batch *batch = batch_at(job, i);
        bool is_new = i == 0 || batch_at(job, i - 1)->stream != batch->stream;
        if (is_new || chunk_writer_is_full(self->writer)) {
            error = finish_chunk(self);
            const struct chunk_options *streams = (const void *) job->streams.data;
            self->writer = chunk_writer_new(&streams[batch->stream]);
        }
        struct span bytes = batch->end != begin
                                ? span_make(job->records.data + begin, batch->end - begin)
                                : (struct span){0};
        error = error == 0
                    ? chunk_writer_add(self->writer, batch->base, batch->count, batch->ts_us, bytes)
                    : error;
        begin = batch->end;
        if (begin - kept >= DISCARD_BYTES) { /* the chunks grow as the records shrink */
            discard(job->records.data + kept, begin - kept);
            kept = begin;
        }
    }
    return error == 0 ? finish_chunk(self) : error;
}

static int make_file(void *ud)
{
    const struct job *job = ud;
    struct press press = {0};
    LOCAL_BUF(file);
    int error = press_all(job, &press);
    error = error == 0 ? chunk_join(press.chunks, press.count, &file) : error;
    chunk_writer_destroy(&press.writer);
    for (size_t i = 0; i < press.count; i++) {
        buf_release(&press.chunks[i]);
    }
    mem_free(press.chunks);
    return error == 0 ? chunks_store(job->chunks, job->name, buf_span(&file), job->reserve) : error;
}

/* --- in the loop --- */

int job_start(struct job *self, void (*done)(void *ud), void *ud)
{
    self->task = (struct task){.work = make_file, .work_ud = self, .done = done, .done_ud = ud};
    chunks_next_name(self->chunks, self->name);
    return task_start(&self->task);
}

bool job_is_done(const struct job *self)
{
    return task_is_done(&self->task);
}

int job_take(struct job *self)
{
    int error = task_end(&self->task);
    return error == 0 ? chunks_take(self->chunks, self->name) : error;
}
