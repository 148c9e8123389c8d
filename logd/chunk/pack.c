/* pack: see the header. Owns the thread and what it makes. Must never leave out a record between
 * two others, unless no chunk has it. */
#include "logd/chunk/pack.h"

#include <stdio.h>

#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "logd/chunk/task.h"

/* On a busy machine, a thread with a low priority waits long for its turn. An object of this size
 * is made without one. */
enum { SMALL_BYTES = 64 << 10, SMALL_SOURCES = 4 };

struct source { /* a chunk, or a part of it */
    char name[CHUNKS_NAME_BYTES];
    uint64_t end; /* the next source has the records from here on */
    uint32_t position;
    uint32_t head_bytes;
};

struct pack {
    const struct chunks *chunks;
    struct uuid stream;
    uint64_t from;
    struct chunk_writer *writer;
    struct source *sources;
    size_t count;
    uint64_t bytes; /* of the sources, before compression */
    struct buf content;
    struct chunk_object object;
    uint64_t damaged; /* the record that is being read */
    struct task task;
};

struct pack *pack_new(const struct chunks *chunks, const struct uuid *stream,
                      const struct chunk_options *options, uint64_t from)
{
    struct pack *self = MEM_NEW(struct pack);
    self->chunks = chunks;
    self->stream = *stream;
    self->object.stream = options->stream;
    self->from = from;
    self->writer = chunk_writer_new(options);
    return self;
}

void pack_destroy(struct pack **self)
{
    if (*self == NULL) {
        return;
    }
    (void) task_end(&(*self)->task);
    chunk_writer_destroy(&(*self)->writer);
    buf_release(&(*self)->content);
    mem_free((*self)->sources);
    MEM_FREE(*self);
}

static void add(struct pack *self, const struct chunk_place *place)
{
    const char *name = chunks_file_name(place);
    struct source *last = self->count != 0 ? &self->sources[self->count - 1] : NULL;
    if (last != NULL && last->position == place->position && strcmp(last->name, name) == 0) {
        last->end = place->last + 1; /* another part of the same chunk */
        return;
    }
    self->sources = mem_resize(self->sources, self->count + 1, sizeof(*self->sources));
    struct source *source = &self->sources[self->count++];
    *source = (struct source){
        .end = place->last + 1, .position = place->position, .head_bytes = place->head_bytes};
    (void) snprintf(source->name, sizeof(source->name), "%s", name);
}

void pack_fill(struct pack *self, uint64_t end, uint64_t bytes)
{
    const struct chunk_place *place;
    uint64_t offset = self->from;
    while (self->bytes < bytes && offset < end &&
           (place = chunks_find(self->chunks, &self->stream, offset)) != NULL &&
           place->first <= offset && !chunks_is_evicted(self->chunks, &self->stream, offset)) {
        struct chunk_place part = *place;
        part.last = part.last < end ? part.last : end - 1;
        add(self, &part);
        self->bytes += part.raw_bytes;
        offset = part.last + 1;
    }
}

/* --- in the thread --- */

/* Read the blocks with records that are needed. The others may be damaged, and become zeros. */
static int read_blocks(struct pack *self, const struct source *source, const struct chunk *chunk,
                       struct buf *blocks)
{
    struct chunk_block block = {0};
    int error = buf_try_reserve(blocks, chunk->bytes) != NULL ? 0 : ERR_NO_MEMORY;
    while (error == 0 && chunk_block_next(chunk, &block)) {
        uint64_t end = block.first + block.records;
        size_t at = blocks->size;
        if (end <= self->from || block.first >= source->end) {
            memset(buf_reserve(blocks, block.bytes), 0, block.bytes);
            buf_advance(blocks, block.bytes);
            continue;
        }
        self->damaged = block.first > self->from ? block.first : self->from;
        error = chunks_read_file(self->chunks, source->name,
                                 (uint64_t) source->position + block.position, block.bytes, blocks);
        if (error == 0 &&
            (blocks->size != at + block.bytes ||
             crc32c_extend(0, span_make(blocks->data + at, block.bytes)) != block.crc)) {
            error = ERR_CORRUPT;
        }
    }
    return error;
}

static int open_source(struct pack *self, const struct source *source, struct chunk *ret_chunk,
                       struct buf *blocks)
{
    LOCAL_BUF(head);
    self->damaged = self->from;
    int error =
        chunks_read_file(self->chunks, source->name, source->position, source->head_bytes, &head);
    error = error == 0 ? chunk_open(ret_chunk, buf_span(&head), NULL) : error;
    if (error == 0 && !uuid_equal(&ret_chunk->stream, &self->stream)) {
        error = ERR_CORRUPT;
    }
    return error == 0 ? read_blocks(self, source, ret_chunk, blocks) : error;
}

static void count_bytes(struct pack *self, const struct chunk *chunk, uint64_t end)
{
    struct chunk_block block = {0};
    while (chunk_block_next(chunk, &block) && block.first < end) {
        self->object.raw_bytes += block.first >= self->from ? block.raw_bytes : 0;
    }
}

static int join(void *ud)
{
    struct pack *self = ud;
    int error = self->count != 0 ? 0 : ERR_CORRUPT;
    self->damaged = self->from;
    for (size_t i = 0; error == 0 && i < self->count && !chunk_writer_is_full(self->writer); i++) {
        struct chunk chunk = {0};
        LOCAL_BUF(blocks);
        error = open_source(self, &self->sources[i], &chunk, &blocks);
        if (error == 0) {
            error = chunk_writer_join(self->writer, &chunk, buf_span(&blocks), self->from,
                                      self->sources[i].end);
        }
        if (error == 0) {
            uint64_t end =
                chunk.last < self->sources[i].end ? chunk.last + 1 : self->sources[i].end;
            count_bytes(self, &chunk, end);
            self->object.first = i == 0 && chunk.first > self->from ? chunk.first
                                 : i == 0                           ? self->from
                                                                    : self->object.first;
            self->object.last = end - 1;
            self->object.last_ts_us = chunk.last_ts_us;
            self->from = end;
        }
        chunk_close(&chunk);
        if (error == ERR_TOO_LARGE && i != 0) { /* it goes into the next object */
            error = 0;
            break;
        }
    }
    return error == 0 ? chunk_writer_finish(self->writer, &self->content) : error;
}

/* --- in the loop --- */

int pack_start(struct pack *self, void (*done)(void *ud), void *ud)
{
    self->task = (struct task){.work = join, .work_ud = self, .done = done, .done_ud = ud};
    if (self->bytes <= SMALL_BYTES && self->count <= SMALL_SOURCES) {
        task_run(&self->task);
        return 0;
    }
    return task_start(&self->task);
}

bool pack_is_done(const struct pack *self)
{
    return task_is_done(&self->task);
}

static bool is_outdated(const struct pack *self)
{
    bool is_same = true;
    for (size_t i = 0; i < self->count && is_same; i++) {
        const struct source *source = &self->sources[i];
        const struct chunk_place *place = chunks_find(self->chunks, &self->stream, source->end - 1);
        is_same = place != NULL && strcmp(chunks_file_name(place), source->name) == 0;
    }
    return !is_same;
}

int pack_take(struct pack *self, struct slice *ret_content, struct chunk_object *ret_object)
{
    struct buf *content = &self->content;
    int error = task_end(&self->task);
    if (error != 0) {
        return is_outdated(self) ? ERR_AGAIN : error;
    }
    struct payload *owner = payload_wrap(content->data, content->size, mem_free, content->data);
    if (owner == NULL) {
        return ERR_NO_MEMORY;
    }
    *content = (struct buf){0};
    *ret_content = (struct slice){owner, payload_span(owner)};
    *ret_object = self->object;
    return 0;
}

uint64_t pack_damaged(const struct pack *self)
{
    return self->damaged;
}
