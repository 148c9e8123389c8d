/* scan_job: see the header. Owns its pieces and buffers. Must never pass a record that it has not
 * compared.
 *
 * The job's thread may lose its core for long, and the loop would then wait for any lock that the
 * thread holds. So the loop allocates the buffers and opens the journal's file while it adds the
 * pieces. Only large matches and packed batches may make the thread allocate memory. */
#include "logd/readers/scan_job.h"

#include <sched.h>

#include "common/base/clock.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/gateways/sought.h"
#include "common/packed/packed.h"
#include "common/store/journal_guest.h"
#include "logd/base/origin.h"

enum {
    PIECES_MAX = 256,
    FINDS_MAX = 4096,
    RECORDS_BYTES = 256 << 10, /* of the matches; the first match may be larger */
    PLAIN_BYTES = 256 << 10,   /* enough to unpack most packed batches */
    RUN_US = 20000,            /* after this time, no further piece is begun */
};

struct piece {
    uint64_t first;
    uint64_t end;
    bool is_block;
    union {
        struct extent extent;
        struct {
            struct chunk_address address;
            struct chunk chunk; /* without its head */
            struct chunk_block block;
        };
    };
};

struct scan_job {
    const struct chunks *chunks;
    struct journal_guest *guest;
    uint64_t journal_file; /* that the guest has open; 0: none */
    struct buf request;
    struct sought sought; /* points into `request` */
    struct piece *pieces;
    size_t count;
    size_t capacity;

    const struct piece *piece; /* that is being searched */
    uint64_t index;            /* see extent_takes */
    uint64_t matches_left;
    struct buf stored;  /* a block as it is on the disk */
    struct buf content; /* that block, decompressed */
    struct buf room;    /* for packed_unpack */
    struct buf plain;
    struct scan_result result;
};

void scan_result_release(struct scan_result *self)
{
    buf_release(&self->finds);
    buf_release(&self->records);
}

struct scan_job *scan_job_new(struct journal *journal, const struct chunks *chunks,
                              struct span sought)
{
    struct scan_job *self = MEM_NEW(struct scan_job);
    self->chunks = chunks;
    self->guest = journal_guest_new(journal);
    buf_set(&self->request, sought);
    self->sought = sought_read(buf_span(&self->request));
    (void) buf_reserve(&self->room, PLAIN_BYTES);
    (void) buf_reserve(&self->plain, PLAIN_BYTES);
    (void) buf_reserve(&self->result.finds, FINDS_MAX * sizeof(struct scan_find));
    (void) buf_reserve(&self->result.records, RECORDS_BYTES);
    return self;
}

void scan_job_destroy(struct scan_job **self)
{
    struct scan_job *job = *self;
    if (job == NULL) {
        return;
    }
    journal_guest_destroy(&job->guest);
    buf_release(&job->request);
    buf_release(&job->stored);
    buf_release(&job->content);
    buf_release(&job->room);
    buf_release(&job->plain);
    scan_result_release(&job->result);
    mem_free(job->pieces);
    MEM_FREE(*self);
}

struct scan_result scan_job_result(const struct scan_job *self)
{
    const struct scan_result *own = &self->result;
    struct scan_result copy = {
        .next = own->next, .bytes = own->bytes, .is_too_new = own->is_too_new};
    buf_set(&copy.finds, buf_span(&own->finds));
    buf_set(&copy.records, buf_span(&own->records));
    return copy;
}

/* --- adding pieces --- */

static struct piece *add_piece(struct scan_job *self, uint64_t first, uint64_t end)
{
    MEM_GROW(self->pieces, self->count, self->capacity, 16);
    self->pieces[self->count] = (struct piece){.first = first, .end = end};
    return &self->pieces[self->count++];
}

bool scan_job_add_extent(struct scan_job *self, const struct extent *extent, uint64_t first,
                         uint64_t end)
{
    uint64_t file = journal_file_of(extent->position);
    if (self->count == PIECES_MAX || (self->journal_file != 0 && self->journal_file != file) ||
        journal_guest_prepare(self->guest, extent) != 0) {
        return false;
    }
    self->journal_file = file;
    add_piece(self, first, end)->extent = *extent;
    return true;
}

bool scan_job_add_block(struct scan_job *self, const struct chunk_place *place,
                        const struct chunk *chunk, const struct chunk_block *block, uint64_t first,
                        uint64_t end)
{
    if (self->count == PIECES_MAX || buf_try_reserve(&self->stored, block->bytes) == NULL ||
        buf_try_reserve(&self->content, block->raw_bytes) == NULL) {
        return false;
    }
    struct piece *piece = add_piece(self, first, end);
    piece->is_block = true;
    piece->address = chunks_address(place);
    piece->chunk = *chunk;
    piece->chunk.head = (struct buf){0};
    piece->block = *block;
    return true;
}

/* --- searching: @thread any --- */

/* Returns false if the job has no room for the find. */
static bool add_find(struct scan_job *self, struct scan_find find, struct span record)
{
    struct scan_result *result = &self->result;
    if (result->finds.size == FINDS_MAX * sizeof(find) ||
        (result->records.size != 0 && result->records.size + record.size > RECORDS_BYTES)) {
        return false;
    }
    buf_append(&result->finds, span_make((const uint8_t *) &find, sizeof(find)));
    buf_append(&result->records, record);
    return true;
}

/* Compare the records of a plain batch, from result.next to before `end`. */
static void search_records(struct scan_job *self, const struct chunk_batch *batch, uint64_t end)
{
    struct span rest = batch->batch;
    for (uint64_t offset = batch->base; offset < end && self->matches_left != 0; offset++) {
        struct span bytes = rest;
        struct span key;
        if (batch_next_key(&rest, &key) != 1) {
            return;
        }
        bytes.size -= rest.size;
        if (offset < self->result.next) {
            continue;
        }
        if (sought_is_record(&self->sought, bytes)) {
            struct scan_find find = {
                .offset = offset, .ts_us = batch->ts_us, .size = (uint32_t) bytes.size};
            if (!add_find(self, find, bytes)) {
                return;
            }
            self->matches_left--;
        }
        self->result.next = offset + 1;
    }
}

/* Returns false if the batch is packed, and cannot be unpacked. */
static bool unpack(struct scan_job *self, struct chunk_batch *batch)
{
    if (!batch_is_packed(batch->batch)) {
        return true;
    }
    buf_reset(&self->plain);
    int error = packed_unpack(batch->batch, &self->room, &self->plain);
    batch->batch = buf_span(&self->plain);
    return error == 0;
}

/* Move result.next past the batch. Returns false if the search of the piece ends here. */
static bool search_batch(struct scan_job *self, struct chunk_batch batch)
{
    struct scan_result *result = &self->result;
    uint64_t end = min_u64(batch.base + batch.count, self->piece->end);
    uint64_t before_us = self->sought.asked.before_us;
    if (end <= result->next) {
        return true;
    }
    if (batch.base > result->next) { /* records are missing */
        return false;
    }
    if (batch.batch.size == 0) {
        struct scan_find blank = {.offset = result->next,
                                  .blanks = (uint32_t) (end - result->next)};
        result->next = add_find(self, blank, batch.batch) ? end : result->next;
    } else if (before_us != 0 && batch.ts_us >= before_us) {
        result->is_too_new = true;
    } else if (!unpack(self, &batch)) {
        return false;
    } else if (sought_may_be_in(&self->sought, batch.batch)) {
        search_records(self, &batch, end);
    } else {
        result->next = end;
    }
    return result->next == end && end < self->piece->end && self->matches_left != 0;
}

static int on_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                    uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    struct scan_job *self = ud;
    if (!extent_takes(&self->piece->extent, entry, &self->index) || entry->count == 0) {
        return 0;
    }
    struct chunk_batch batch = {entry->base, entry->count, entry->ts_us, entry_batch(entry).bytes};
    return search_batch(self, batch) ? 0 : 1;
}

static void search_extent(struct scan_job *self, const struct extent *extent)
{
    self->index = extent->first_index;
    self->result.bytes += extent->bytes;
    (void) journal_guest_read(self->guest, extent, on_frame, self); /* result.next tells */
}

static void search_block(struct scan_job *self, const struct piece *piece)
{
    const struct chunk_block *block = &piece->block;
    uint64_t position = (uint64_t) piece->address.position + block->position;
    struct buf *stored = block->bytes == block->raw_bytes ? &self->content : &self->stored;
    struct chunk_records records;
    self->result.bytes += block->raw_bytes;
    buf_reset(stored);
    if (chunks_read_file(self->chunks, piece->address.file, position, block->bytes, stored) != 0 ||
        chunk_read_stored(&piece->chunk, block, buf_span(stored), &self->content, &records) != 0) {
        return;
    }
    struct chunk_batch batch;
    while (chunk_batch_next(&records, &batch) == 1 && search_batch(self, batch)) {
    }
}

void scan_job_run(struct scan_job *self, uint64_t matches_max)
{
    uint64_t until_us = timesource_monotonic_us(timesource_system()) + RUN_US;
    self->matches_left = matches_max;
    for (size_t i = 0; i < self->count; i++) {
        const struct piece *piece = &self->pieces[i];
        self->piece = piece;
        self->result.next = piece->first;
        if (piece->is_block) {
            search_block(self, piece);
        } else {
            search_extent(self, &piece->extent);
        }
        if (self->result.next != piece->end || self->matches_left == 0 ||
            timesource_monotonic_us(timesource_system()) >= until_us) {
            return;
        }
        /* A priority does not count against other services, whose threads might otherwise wait for
         * the scheduler's next tick. */
        (void) sched_yield();
    }
}
