/* remake: see the header. Owns nothing. Must never succeed without having read each record that is
 * not gone, from the first offset of the sources to the last. */
#include "logd/chunk/remake.h"

#include <openssl/crypto.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/chunk/writer.h"

struct copying {
    const struct offset_set *gone;
    struct chunk_writer *writer; /* NULL: only check */
    uint64_t next;               /* offset */
};

/* Write the next `count` offsets: as records, or as a blank if `batch` is empty. */
static int add(struct copying *self, uint32_t count, uint64_t ts_us, struct span batch)
{
    self->next += count;
    if (self->writer == NULL) {
        return 0;
    }
    int error = chunk_writer_add(self->writer, self->next - count, count, ts_us, batch);
    return error == 0 && chunk_writer_is_full(self->writer) ? ERR_TOO_LARGE : error;
}

/* Write blanks up to offset `end`. Returns ERR_INCOMPLETE unless all these records are gone. Only
 * this function makes blanks, so no record is dropped by mistake. */
static int add_blank(struct copying *self, uint64_t end, uint64_t ts_us)
{
    int error = offset_set_skip(self->gone, self->next) >= end ? 0 : ERR_INCOMPLETE;
    while (error == 0 && self->next < end) {
        error = add(self, (uint32_t) min_u64(end - self->next, CHUNK_BLANK_MAX), ts_us,
                    (struct span){0});
    }
    return error;
}

/* Copy the records of the batch from self->next on, with blanks for those that are gone. */
static int copy_batch(struct copying *self, struct chunk_batch rest)
{
    LOCAL_BUF(plain);
    uint64_t end = rest.base + rest.count;
    int error = add_blank(self, rest.batch.size != 0 ? rest.base : end, 0);
    while (error == 0 && self->next < end) {
        struct range run;
        if (!offset_set_find_from(self->gone, self->next, &run)) {
            run = (struct range){.first = end, .last = end};
        }
        if (run.first == self->next) {
            error = add_blank(self, min_u64(run.last + 1, end), rest.ts_us);
            continue;
        }
        struct chunk_batch part;
        error = chunk_batch_take(&rest, self->next, run.first, &plain, &part);
        error = error == 0 ? add(self, part.count, part.ts_us, part.batch) : error;
    }
    return error;
}

static int copy_block(struct copying *self, const struct chunk *chunk,
                      const struct chunk_block *block, struct span object)
{
    LOCAL_BUF(content);
    struct chunk_records records;
    struct chunk_batch batch;
    int error = chunk_read_stored(
        chunk, block, span_make(object.data + block->position, block->bytes), &content, &records);
    while (error == 0 && (error = chunk_batch_next(&records, &batch)) == 1) {
        error = copy_batch(self, batch);
    }
    return error;
}

static int copy_object(struct copying *self, const struct chunk_object *name, struct span object,
                       const uint8_t *key)
{
    struct chunk chunk = {0};
    struct chunk_block block = {0};
    int error = chunk_open(&chunk, object, key);
    if (error != ERR_NO_MEMORY &&
        (error != 0 || !uuid_equal(&chunk.stream, &name->stream) || chunk.first != name->first ||
         chunk.last != name->last || object.size < (uint64_t) chunk.data + chunk.bytes)) {
        error = ERR_CORRUPT;
    }
    while (error == 0 && chunk_block_next(&chunk, &block)) {
        error = copy_block(self, &chunk, &block, object);
    }
    chunk_close(&chunk);
    return error == 0 && self->next != name->last + 1 ? ERR_CORRUPT : error;
}

/* Complete the new object's content and name. The name keeps the time of the last record, even if
 * that record is a blank now. */
static int finish(struct remake *self, struct chunk_writer *writer)
{
    struct chunk chunk = {0};
    int error = chunk_writer_finish(writer, &self->content);
    error = error == 0 ? chunk_open(&chunk, buf_span(&self->content), self->key) : error;
    self->object = self->sources[self->count - 1];
    self->object.first = self->sources[0].first;
    self->object.last_ts_us = max_u64(self->object.last_ts_us, chunk.last_ts_us);
    self->object.raw_bytes = 0;
    for (struct chunk_block block = {0}; chunk_block_next(&chunk, &block);) {
        self->object.raw_bytes += block.raw_bytes;
    }
    chunk_close(&chunk);
    return error;
}

int remake_run(struct remake *self)
{
    struct chunk_options options = {.stream = self->sources[0].stream,
                                    .key = self->key,
                                    .key_id = self->key_id,
                                    .is_large = true};
    struct copying copying = {.gone = self->gone, .next = self->sources[0].first};
    int error = 0;
    copying.writer = self->only_checks ? NULL : chunk_writer_new(&options);
    for (size_t i = 0; i < self->count && error == 0; i++) {
        self->failed = i;
        error = copy_object(&copying, &self->sources[i], self->contents[i].bytes, self->key);
    }
    error = error == 0 && !self->only_checks ? finish(self, copying.writer) : error;
    chunk_writer_destroy(&copying.writer);
    return error;
}

void remake_release(struct remake *self)
{
    for (size_t i = 0; i < self->count; i++) {
        slice_release(&self->contents[i]);
    }
    buf_release(&self->content);
    OPENSSL_cleanse(self->key, sizeof(self->key));
    *self = (struct remake){0};
}

enum remake_gain remake_estimate(const struct chunk *head, const struct offset_set *gone)
{
    uint64_t kept = 0; /* records */
    uint64_t bytes = 0;
    uint64_t least = 0; /* bytes that are gone */
    uint64_t most = 0;
    for (struct chunk_block block = {0}; chunk_block_next(head, &block);) {
        uint64_t count = offset_set_count(gone, block.first, block.first + block.records);
        kept += block.records - count;
        bytes += block.raw_bytes;
        least += count == block.records ? block.raw_bytes : 0;
        most += count != 0 ? block.raw_bytes : 0;
    }
    if (kept >= head->sum.records || most < bytes / 2) {
        return REMAKE_LITTLE;
    }
    return kept <= head->sum.records / 2 || least >= bytes / 2 ? REMAKE_HALF : REMAKE_PERHAPS;
}
