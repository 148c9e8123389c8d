/* job: see the header. Owns the list of records and all buffers. While the workers run, the list
 * does not change, and each part belongs to the worker that has drawn its number. Must never report
 * success before the file is on stable storage. */
#include "logd/chunk/job.h"

#include <stdatomic.h>

#include "common/base/invariant.h"
#include "common/chunk/stitch.h"
#include "logd/chunk/press.h"
#include "logd/chunk/private.h"

enum {
    PART_BYTES = 1 << 20,
    GET_PART_BYTES = 256 << 10, /* with is_for_gets, whose chunks are smaller */
    BLANK_BYTES = 32,           /* see job_bytes */
    /* A press has about so many copies of the largest batch. Fewer of them work if that is huge. */
    PRESS_COPIES = 5,
    PRESSES_BYTES_MAX = 96 << 20,
    SPARE_BYTES_MAX = 48 << 20,
};

struct part {
    size_t begin; /* number of its first item */
    size_t end;
    struct buf chunks;
    int error;
};

struct lane { /* what one worker does */
    struct work work;
    struct job *job;
    struct press *press;
};

struct tally {
    size_t items;
    size_t sources; /* bytes */
    uint64_t bytes; /* of job_bytes */
};

struct job {
    struct chunks *chunks;
    struct workers *workers; /* one of the two pools of `chunks` */
    uint64_t reserve;
    char name[CHUNKS_NAME_BYTES];
    struct press_input input;
    uint32_t stream_count;
    size_t stream_capacity;
    size_t item_count;
    size_t item_capacity;
    uint64_t bytes;
    uint64_t largest;     /* batch or extent */
    struct tally before;  /* the last stream */
    struct extent extent; /* the last one in input.sources */
    size_t extent_at;
    struct part *parts;
    size_t part_count;
    size_t parts_made; /* those after part_count only keep their buffers */
    struct lane lanes[WORKERS_MAX];
    atomic_size_t next_part;
    atomic_uint busy_lanes;
    unsigned lanes_out; /* that the loop has not got back */
    int result;
};

struct job *job_new(struct chunks *chunks, uint64_t reserve)
{
    INVARIANT(chunks->workers != NULL);
    struct job *self = chunks->spare != NULL ? chunks->spare : MEM_NEW(struct job);
    chunks->spare = NULL;
    self->chunks = chunks;
    self->workers = chunks->workers;
    self->input.chunks = chunks;
    self->reserve = reserve;
    self->stream_count = 0;
    self->item_count = 0;
    self->part_count = 0;
    self->bytes = 0;
    self->largest = 0;
    buf_reset(&self->input.sources);
    return self;
}

void job_set_reserve(struct job *self, uint64_t reserve)
{
    self->reserve = reserve;
}

void job_hurry(struct job *self)
{
    INVARIANT(self->part_count == 0);
    self->workers = self->chunks->urgent_workers;
}

bool job_has_spare(const struct chunks *chunks)
{
    return chunks->spare != NULL;
}

void job_free_spare(struct chunks *chunks)
{
    struct job *self = chunks->spare;
    if (self == NULL) {
        return;
    }
    for (size_t i = 0; i < WORKERS_MAX; i++) {
        press_destroy(&self->lanes[i].press);
    }
    for (size_t i = 0; i < self->parts_made; i++) {
        buf_release(&self->parts[i].chunks);
    }
    mem_free(self->parts);
    mem_free(self->input.streams);
    mem_free(self->input.items);
    buf_release(&self->input.sources);
    MEM_FREE(chunks->spare);
}

static uint64_t memory_of(const struct job *self)
{
    uint64_t bytes = self->input.sources.capacity +
                     self->item_capacity * sizeof(struct press_item) +
                     self->largest * PRESS_COPIES * self->chunks->worker_count;
    for (size_t i = 0; i < self->parts_made; i++) {
        bytes += self->parts[i].chunks.capacity;
    }
    return bytes;
}

static void await_lanes(struct job *self)
{
    for (size_t i = 0; i < self->chunks->worker_count; i++) {
        workers_finish(self->workers, &self->lanes[i].work);
    }
}

void job_destroy(struct job **self)
{
    if (*self == NULL) {
        return;
    }
    struct chunks *chunks = (*self)->chunks;
    await_lanes(*self);
    job_free_spare(chunks);
    chunks->spare = *self;
    if (memory_of(*self) > SPARE_BYTES_MAX) {
        job_free_spare(chunks);
    }
    *self = NULL;
}

/* --- gathering --- */

void job_begin_stream(struct job *self, const struct uuid *stream, bool is_for_gets)
{
    MEM_GROW(self->input.streams, self->stream_count, self->stream_capacity, 16);
    self->input.streams[self->stream_count++] =
        (struct chunk_options){.stream = *stream, .is_for_gets = is_for_gets};
    self->before = (struct tally){self->item_count, self->input.sources.size, self->bytes};
    self->extent = (struct extent){0};
}

void job_drop_stream(struct job *self)
{
    self->item_count = self->before.items;
    self->input.sources.size = self->before.sources;
    self->bytes = self->before.bytes;
    self->stream_count--;
}

/* Returns where the copy is. */
static size_t add_source(struct job *self, struct span bytes)
{
    buf_append(&self->input.sources, bytes);
    return self->input.sources.size - bytes.size;
}

static void add_item(struct job *self, struct press_item item)
{
    INVARIANT(self->part_count == 0); /* it has not started */
    item.stream = self->stream_count - 1;
    MEM_GROW(self->input.items, self->item_count, self->item_capacity, 256);
    self->input.items[self->item_count++] = item;
    self->bytes += item.bytes != 0 ? item.bytes : BLANK_BYTES;
}

void job_add(struct job *self, uint64_t base, uint32_t count, uint64_t ts_us, struct span batch)
{
    self->largest = max_u64(self->largest, batch.size);
    add_item(self, (struct press_item){.kind = PRESS_BATCH,
                                       .first = base,
                                       .count = count,
                                       .bytes = (uint32_t) batch.size,
                                       .ts_us = ts_us,
                                       .at = add_source(self, batch)});
}

void job_add_extent(struct job *self, struct journal *journal, const struct extent *extent,
                    uint64_t first, uint64_t end)
{
    INVARIANT(extent->base <= first && first < end && end <= extent->base + extent->records);
    if (extent->position != self->extent.position || extent->bytes != self->extent.bytes) {
        self->extent = *extent;
        self->extent_at = add_source(self, span_make(extent, sizeof(*extent)));
    }
    self->input.journal = journal;
    self->largest = max_u64(self->largest, extent->bytes);
    uint64_t bytes = places_share(extent_record_bytes(extent), end - first, extent->records);
    add_item(self, (struct press_item){.kind = PRESS_EXTENT,
                                       .first = first,
                                       .count = (uint32_t) (end - first),
                                       .bytes = (uint32_t) max_u64(bytes, 1),
                                       .at = self->extent_at});
}

void job_add_chunk(struct job *self, const struct chunk_place *place)
{
    struct chunk_address address = chunks_address(place);
    add_item(self,
             (struct press_item){.kind = PRESS_CHUNK,
                                 .first = place->first,
                                 .count = (uint32_t) (place->last + 1 - place->first),
                                 .bytes = (uint32_t) min_u64(place->raw_bytes, UINT32_MAX),
                                 .at = add_source(self, span_make(&address, sizeof(address)))});
}

uint64_t job_bytes(const struct job *self)
{
    return self->bytes;
}

static const struct chunk_options *stream_of(const struct job *self, size_t item)
{
    return &self->input.streams[self->input.items[item].stream];
}

/* --- in the workers --- */

static int store_file(const struct job *self)
{
    struct stitch stitch = {0};
    size_t count = 1; /* the heads come first */
    size_t capacity = 1;
    struct span *file = MEM_NEW(struct span);
    int error = 0;
    for (size_t i = 0; error == 0 && i < self->part_count; i++) {
        const struct part *part = &self->parts[i];
        struct span rest = buf_span(&part->chunks);
        const struct chunk_options *stream = stream_of(self, part->begin);
        bool continues = i != 0 && stream == stream_of(self, part->begin - 1);
        for (error = part->error; error == 0 && rest.size != 0; count++) {
            MEM_GROW(file, count, capacity, 1);
            error = stitch_add(&stitch, &rest, continues ? stream : NULL, &file[count]);
            continues = false;
        }
    }
    if (error == 0) {
        stitch_finish(&stitch);
        file[0] = buf_span(&stitch.heads);
        error = chunks_store(self->chunks, self->name, file, count, self->reserve);
    }
    buf_release(&stitch.heads);
    mem_free(file);
    return error;
}

static void lane_run(void *ud)
{
    struct lane *lane = ud;
    struct job *self = lane->job;
    for (size_t i; (i = atomic_fetch_add(&self->next_part, 1)) < self->part_count;) {
        struct part *part = &self->parts[i];
        buf_reset(&part->chunks);
        part->error = press_run(lane->press, part->begin, part->end, &part->chunks);
    }
    press_close(lane->press);
    if (atomic_fetch_sub(&self->busy_lanes, 1) == 1) {
        self->result = store_file(self);
    }
}

/* --- in the loop --- */

static void lane_done(void *ud)
{
    const struct lane *lane = ud;
    lane->job->lanes_out--;
}

/* Make the part that begins with this item. Returns the first item of the next one. */
static size_t add_part(struct job *self, size_t begin)
{
    uint64_t most = stream_of(self, begin)->is_for_gets ? GET_PART_BYTES : PART_BYTES;
    size_t end = begin;
    for (uint64_t bytes = 0; bytes < most && end < self->item_count; end++) {
        bytes += self->input.items[end].bytes;
    }
    if (self->part_count == self->parts_made) {
        self->parts = mem_resize(self->parts, self->parts_made + 1, sizeof(*self->parts));
        self->parts[self->parts_made++] = (struct part){0};
    }
    self->parts[self->part_count].begin = begin;
    self->parts[self->part_count++].end = end;
    return end;
}

void job_start(struct job *self)
{
    for (size_t item = 0; item < self->item_count;) {
        item = add_part(self, item);
    }
    uint64_t lanes = min_u64(self->chunks->worker_count, self->part_count);
    lanes = max_u64(1, min_u64(lanes, PRESSES_BYTES_MAX / PRESS_COPIES / (self->largest + 1)));
    self->lanes_out = (unsigned) lanes;
    chunks_next_name(self->chunks, self->name);
    atomic_store(&self->next_part, 0);
    atomic_store(&self->busy_lanes, (unsigned) lanes);
    for (struct lane *lane = self->lanes; lane < self->lanes + lanes; lane++) {
        lane->work = (struct work){.run = lane_run, .done = lane_done, .ud = lane};
        lane->job = self;
        lane->press = lane->press != NULL ? lane->press : press_new(&self->input);
        workers_add(self->workers, &lane->work);
    }
}

bool job_is_done(const struct job *self)
{
    return self->lanes_out == 0;
}

int job_take(struct job *self)
{
    await_lanes(self);
    return self->result == 0 ? chunks_take(self->chunks, self->name) : self->result;
}
