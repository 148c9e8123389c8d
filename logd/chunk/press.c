/* press: see the header. Must never succeed unless it has found every record of each item. */
#include "logd/chunk/press.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/store/journal_guest.h"
#include "logd/base/origin.h"

struct press {
    const struct press_input *input;
    struct chunk_writer *writer;
    uint32_t stream; /* of the writer */
    struct buf *out;
    struct buf room; /* for an unpacked batch, or for a chunk */
    struct journal_guest *guest;
    /* The extent that was read last. Blanks divide it into several items. */
    struct extent extent;
    uint64_t index; /* see extent_takes */
    struct chunk_batch *batches;
    size_t count;
    size_t capacity;
    size_t next; /* the batches before this one are used up */
};

struct press *press_new(const struct press_input *input)
{
    struct press *self = MEM_NEW(struct press);
    self->input = input;
    self->writer = chunk_writer_new(&(struct chunk_options){0});
    return self;
}

void press_close(struct press *self)
{
    journal_guest_destroy(&self->guest);
}

void press_destroy(struct press **self)
{
    if (*self == NULL) {
        return;
    }
    press_close(*self);
    chunk_writer_destroy(&(*self)->writer);
    buf_release(&(*self)->room);
    mem_free((*self)->batches);
    MEM_FREE(*self);
}

static void begin_chunk(struct press *self, uint32_t stream)
{
    self->stream = stream;
    chunk_writer_reset(self->writer, &self->input->streams[stream]);
}

static int next_chunk(struct press *self, uint32_t stream)
{
    int error = chunk_writer_finish(self->writer, self->out);
    begin_chunk(self, stream);
    return error;
}

static int add_batch(struct press *self, struct chunk_batch batch)
{
    int error = chunk_writer_is_full(self->writer) ? next_chunk(self, self->stream) : 0;
    return error == 0
               ? chunk_writer_add(self->writer, batch.base, batch.count, batch.ts_us, batch.batch)
               : error;
}

/* --- from the journal --- */

static int on_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                    uint32_t frame_bytes)
{
    struct press *self = ud;
    (void) position;
    (void) frame_bytes;
    if (extent_takes(&self->extent, entry, &self->index) && entry->count != 0) {
        MEM_GROW(self->batches, self->count, self->capacity, 16);
        self->batches[self->count++] =
            (struct chunk_batch){entry->base, entry->count, entry->ts_us, entry_batch(entry).bytes};
    }
    return 0;
}

static int read_extent(struct press *self, const struct press_item *item)
{
    struct extent extent;
    memcpy(&extent, self->input->sources.data + item->at, sizeof(extent));
    if (extent.position == self->extent.position && extent.bytes == self->extent.bytes) {
        return 0;
    }
    self->extent = extent;
    self->index = extent.first_index;
    self->count = 0;
    self->next = 0;
    self->guest = self->guest != NULL ? self->guest : journal_guest_new(self->input->journal);
    return journal_guest_read(self->guest, &extent, on_frame, self);
}

/* Take the extent's records from `first` on, to the end of their batch or to before `end`. */
static bool take_batch(struct press *self, uint64_t first, uint64_t end,
                       struct chunk_batch *ret_batch)
{
    for (; self->next < self->count && self->batches[self->next].base <= first; self->next++) {
        struct chunk_batch *rest = &self->batches[self->next];
        if (first < rest->base + rest->count) {
            return chunk_batch_take(rest, first, end, &self->room, ret_batch) == 0;
        }
    }
    return false;
}

static int add_extent(struct press *self, const struct press_item *item)
{
    struct chunk_batch batch = {0};
    uint64_t end = item->first + item->count;
    int error = read_extent(self, item) == 0 ? 0 : ERR_AGAIN;
    for (uint64_t offset = item->first; error == 0 && offset < end; offset += batch.count) {
        error = take_batch(self, offset, end, &batch) ? add_batch(self, batch) : ERR_AGAIN;
    }
    return error;
}

/* --- from a chunk --- */

static int read_chunk(struct press *self, const struct press_item *item, struct chunk *ret_chunk)
{
    const struct chunks *chunks = self->input->chunks;
    struct chunk_address address;
    memcpy(&address, self->input->sources.data + item->at, sizeof(address));
    self->extent = (struct extent){0}; /* one of its batches may be in the room */
    buf_reset(&self->room);
    int error =
        chunks_read_file(chunks, address.file, address.position, address.head_bytes, &self->room);
    error = error == 0 ? chunk_open(ret_chunk, buf_span(&self->room), NULL) : error;
    buf_reset(&self->room);
    return error == 0 ? chunks_read_file(chunks, address.file,
                                         (uint64_t) address.position + ret_chunk->data,
                                         ret_chunk->bytes, &self->room)
                      : error;
}

static int add_chunk(struct press *self, const struct press_item *item)
{
    struct chunk chunk = {0};
    uint64_t end = item->first + item->count;
    bool is_added =
        read_chunk(self, item, &chunk) == 0 && chunk.first == item->first &&
        chunk.last + 1 == end &&
        uuid_equal(&chunk.stream, &self->input->streams[item->stream].stream) &&
        chunk_writer_join(self->writer, &chunk, buf_span(&self->room), item->first, end) == 0;
    chunk_close(&chunk);
    return is_added ? 0 : ERR_AGAIN;
}

/* --- items --- */

static int add_item(struct press *self, const struct press_item *item)
{
    if (item->kind != PRESS_BATCH) {
        return item->kind == PRESS_EXTENT ? add_extent(self, item) : add_chunk(self, item);
    }
    struct span bytes = item->bytes != 0
                            ? span_make(self->input->sources.data + item->at, item->bytes)
                            : (struct span){0};
    return add_batch(self, (struct chunk_batch){item->first, item->count, item->ts_us, bytes});
}

int press_run(struct press *self, size_t begin, size_t end, struct buf *out)
{
    const struct press_item *items = self->input->items;
    int error = 0;
    self->out = out;
    self->extent = (struct extent){0};
    begin_chunk(self, items[begin].stream);
    for (size_t i = begin; error == 0 && i < end; i++) {
        error = items[i].stream != self->stream ? next_chunk(self, items[i].stream) : 0;
        error = error == 0 ? add_item(self, &items[i]) : error;
    }
    return error == 0 ? chunk_writer_finish(self->writer, out) : error;
}
