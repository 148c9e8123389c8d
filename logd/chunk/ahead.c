/* ahead: see the header. Owns its workers and the blocks. Must never return a block of another file
 * than the place has now, and never judges damage. */
#include "logd/chunk/ahead.h"

#include "common/base/invariant.h"
#include "common/run/loop.h"
#include "logd/chunk/private.h"

enum {
    READERS = 8, /* of one stream; the one that has rested longest gives way */
    PAGE_BYTES_MAX = 4 << 20,
    NEXT_BYTES = 1 << 20,  /* beyond the page; more would leave the processor's cache */
    SMALL_BYTES = 8 << 10, /* a smaller block is not worth waking a worker */
    NEAR_BYTES = 8 << 20,  /* readers share blocks if they are at most so far apart */
    REST_MS = 2000,
};

struct block {
    struct list of_trail;
    struct list of_taken;
    struct trail *trail;
    const struct chunks *chunks;
    struct chunk_address address;
    struct chunk chunk; /* without its head */
    struct chunk_block entry;
    bool is_begun; /* a worker has it, or it was read */
    struct work work;
    struct payload *content; /* NULL: it could not be read */
    struct chunk_records records;
};

struct reader {
    uint64_t begin; /* it has read all records from this offset on */
    uint64_t next;  /* 0: there is no reader */
    uint64_t used_ms;
};

struct trail { /* of one stream */
    uint64_t log_group;
    struct reader readers[READERS]; /* the latest first */
    struct list blocks;
};

struct ahead {
    struct loop *loop;
    const struct chunks *chunks;
    struct workers *workers;
    struct hash64 *trails; /* by log group */
    struct trail *reading; /* between ahead_begin_page and ahead_end_page */
    struct list taken;     /* blocks that stay only for other readers, oldest first */
    uint64_t bytes;        /* of all blocks */
    struct wheel_timer timer;
};

/* --- blocks --- */

static uint64_t end_of(const struct block *block)
{
    return block->entry.first + block->entry.records;
}

/* Small blocks count more, so that the lists stay short. */
static uint64_t cost_of(const struct chunk_block *entry)
{
    return max_u64(entry->raw_bytes, SMALL_BYTES);
}

/* @thread any */
static void block_read(void *ud)
{
    struct block *self = ud;
    struct buf content = {0};
    if (chunks_read_at(self->chunks, &self->address, &self->chunk, &self->entry, &content,
                       &self->records) == 0) {
        self->content = payload_wrap(content.data, content.size, mem_free, content.data);
    }
    if (self->content == NULL) {
        buf_release(&content);
    }
}

static void block_free(struct ahead *self, struct block *block)
{
    workers_cancel(self->workers, &block->work);
    list_remove(&block->of_trail);
    list_remove(&block->of_taken);
    self->bytes -= cost_of(&block->entry);
    payload_unref(&block->content);
    mem_free(block);
}

static struct block *block_find(const struct trail *trail, uint64_t offset)
{
    LIST_EACH (struct block, block, &trail->blocks, of_trail) {
        if (block->entry.first <= offset && offset < end_of(block)) {
            return block;
        }
    }
    return NULL;
}

/* --- trails --- */

/* Is a reader in the block, or so near before it that the block can wait? */
static bool is_wanted(const struct ahead *self, const struct block *block)
{
    uint64_t near = places_share(block->entry.records, NEAR_BYTES, cost_of(&block->entry));
    for (size_t i = 0; i < READERS; i++) {
        const struct reader *reader = &block->trail->readers[i];
        if (reader->next != 0 && reader->next < end_of(block) &&
            loop_now_ms(self->loop) - reader->used_ms < REST_MS &&
            (!list_is_linked(&block->of_taken) || block->entry.first <= reader->next + near)) {
            return true;
        }
    }
    return false;
}

void ahead_drop(struct ahead *self, uint64_t log_group)
{
    struct trail *trail = hash64_remove(self->trails, log_group);
    if (trail == NULL) {
        return;
    }
    LIST_EACH (struct block, block, &trail->blocks, of_trail) {
        block_free(self, block);
    }
    self->reading = self->reading != trail ? self->reading : NULL;
    mem_free(trail);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct ahead *self = ud;
    HASH64_EACH (const struct trail, trail, self->trails) {
        if (loop_now_ms(self->loop) - trail->readers[0].used_ms >= REST_MS) {
            ahead_drop(self, trail->log_group);
        }
    }
    if (hash64_count(self->trails) != 0) {
        loop_timer_start(self->loop, timer, REST_MS);
    }
}

/* Put the page's reader first. It is known if its last page has ended at the offset. */
static struct trail *note_reader(struct ahead *self, const struct ahead_page *page)
{
    struct trail *trail = hash64_get(self->trails, page->log_group);
    if (trail == NULL) {
        trail = MEM_NEW(struct trail);
        trail->log_group = page->log_group;
        list_init(&trail->blocks);
        (void) hash64_put(self->trails, page->log_group, trail);
        loop_timer_ensure(self->loop, &self->timer, REST_MS);
    }
    size_t at = 0;
    while (at + 1 < READERS && trail->readers[at].next != page->offset) {
        at++;
    }
    const struct reader *known = &trail->readers[at];
    /* What is read ahead of a slow reader might be dropped before it comes back. */
    bool goes_on =
        known->next == page->offset && loop_now_ms(self->loop) - known->used_ms < REST_MS / 2;
    uint64_t begin = goes_on ? known->begin : page->offset;
    memmove(trail->readers + 1, trail->readers, at * sizeof(struct reader));
    trail->readers[0] = (struct reader){begin, page->offset, loop_now_ms(self->loop)};
    return trail;
}

struct ahead *ahead_new(struct loop *loop, const struct chunks *chunks, unsigned workers)
{
    struct ahead *self = MEM_NEW(struct ahead);
    self->loop = loop;
    self->chunks = chunks;
    self->workers = workers_new(&(struct workers_options){.name = "unpack", .count = workers});
    self->trails = hash64_new();
    list_init(&self->taken);
    wheel_timer_init(&self->timer, on_timer, self);
    return self;
}

void ahead_destroy(struct ahead **self)
{
    if (*self == NULL) {
        return;
    }
    HASH64_EACH (const struct trail, trail, (*self)->trails) {
        ahead_drop(*self, trail->log_group);
    }
    INVARIANT((*self)->bytes == 0);
    wheel_cancel(loop_wheel((*self)->loop), &(*self)->timer);
    workers_destroy(&(*self)->workers);
    hash64_destroy(&(*self)->trails);
    MEM_FREE(*self);
}

uint64_t ahead_bytes(const struct ahead *self)
{
    return self->bytes;
}

/* --- planning --- */

struct planning {
    const struct ahead_page *page;
    uint64_t offset;
    uint64_t bytes; /* from page->offset to `offset` */
    uint64_t room;
    const struct chunk_place *place; /* of `chunk` */
    struct chunk chunk;
};

static bool make_room(struct ahead *self, uint64_t bytes, uint64_t room)
{
    LIST_EACH (struct block, block, &self->taken, of_taken) {
        if (self->bytes + bytes <= room) {
            break;
        }
        block_free(self, block);
    }
    return self->bytes + bytes <= room;
}

/* Returns false if the next block is not on this disk. */
static bool find_entry(const struct ahead *self, struct planning *plan,
                       struct chunk_block *ret_entry)
{
    const struct chunk_place *place = chunks_find(self->chunks, plan->page->stream, plan->offset);
    if (place == NULL || place->first > plan->offset || place->raw_bytes < SMALL_BYTES ||
        places_is_evicted(place->file)) {
        return false;
    }
    if (place != plan->place) {
        chunk_close(&plan->chunk);
        plan->place = chunks_open_head(self->chunks, place, &plan->chunk) == 0 ? place : NULL;
    }
    return plan->place != NULL && chunk_find_offset(&plan->chunk, plan->offset, ret_entry) &&
           ret_entry->first <= plan->offset;
}

/* Returns false if there is no room. */
static bool add_block(struct ahead *self, const struct planning *plan, struct chunk_block entry)
{
    if (!make_room(self, cost_of(&entry), plan->room)) {
        return false;
    }
    struct block *block = MEM_NEW(struct block);
    *block = (struct block){.trail = self->reading,
                            .chunks = self->chunks,
                            .address = chunks_address(plan->place),
                            .chunk = plan->chunk,
                            .entry = entry,
                            .work = {.run = block_read, .ud = block}};
    block->chunk.head = (struct buf){0};
    list_init(&block->of_taken);
    list_push_front(&block->trail->blocks, &block->of_trail);
    self->bytes += cost_of(&block->entry);
    /* The loop would only wait for the first block of the page. */
    block->is_begun = entry.raw_bytes >= SMALL_BYTES && entry.first > plan->page->offset;
    if (block->is_begun) {
        workers_add(self->workers, &block->work);
    }
    return true;
}

/* Returns true if it has stopped before a block that would only partly fit. */
static bool plan_blocks(struct ahead *self, struct planning *plan, uint64_t end, uint64_t bytes)
{
    while (plan->offset < min_u64(end, plan->page->end) && plan->bytes < bytes) {
        const struct block *block = block_find(self->reading, plan->offset);
        struct chunk_block entry = block != NULL ? block->entry : (struct chunk_block){0};
        if (block == NULL && !find_entry(self, plan, &entry)) {
            break;
        }
        uint64_t next = entry.first + entry.records;
        uint64_t more = places_share(cost_of(&entry), next - plan->offset, entry.records);
        if (plan->page->may_be_shorter && plan->bytes > bytes / 2 && plan->bytes + more > bytes) {
            return true;
        }
        if (block == NULL && !add_block(self, plan, entry)) {
            break;
        }
        plan->bytes += more;
        plan->offset = next;
    }
    return false;
}

/* Guess what the reader will need after its page, and leave room for the pages of others. Blocks are
 * added several at a time, so that the head is read and the workers are woken less often. */
static void plan_next(struct ahead *self, struct planning *plan, uint64_t end)
{
    uint64_t bytes = plan->bytes;
    plan->room = plan->room / 4 * 3;
    (void) plan_blocks(self, plan, end, bytes + NEXT_BYTES / 2);
    if (plan->place != NULL) {
        (void) plan_blocks(self, plan, end, bytes + NEXT_BYTES);
    }
}

uint32_t ahead_begin_page(struct ahead *self, const struct ahead_page *page, uint64_t room)
{
    self->reading = page->offset < page->end ? note_reader(self, page) : NULL;
    if (self->reading == NULL) {
        return page->records_max;
    }
    struct planning plan = {
        .page = page, .offset = page->lacks, .bytes = page->has_bytes, .room = room};
    uint64_t end = page->offset + page->records_max;
    uint64_t bytes = min_u64(page->bytes_max, PAGE_BYTES_MAX);
    /* No more is guessed than the reader has read so far. */
    uint64_t passed = page->offset - self->reading->readers[0].begin;
    if (plan_blocks(self, &plan, end, bytes)) {
        end = plan.offset;
    }
    plan_next(self, &plan, min_u64(end, plan.offset) + passed);
    chunk_close(&plan.chunk);
    return (uint32_t) (end - page->offset);
}

void ahead_end_page(struct ahead *self, uint64_t offset)
{
    if (self->reading == NULL) {
        return;
    }
    self->reading->readers[0].next = offset;
    LIST_EACH (struct block, block, &self->reading->blocks, of_trail) {
        if (!is_wanted(self, block)) {
            block_free(self, block);
        }
    }
    self->reading = NULL;
}

/* --- reading --- */

struct payload *ahead_take(struct ahead *self, uint64_t log_group, const struct chunk_place *place,
                           uint64_t offset, struct chunk_block *ret_block,
                           struct chunk_records *ret_records)
{
    const struct trail *trail = hash64_get(self->trails, log_group);
    struct block *block = trail != NULL ? block_find(trail, offset) : NULL;
    if (block == NULL) {
        return NULL;
    }
    if (!block->is_begun) {
        block->is_begun = true;
        block_read(block);
    }
    workers_finish(self->workers, &block->work);
    if (block->content == NULL || block->address.position != place->position ||
        strcmp(block->address.file, place->file->name) != 0 || place->file->is_evicted) {
        block_free(self, block);
        return NULL;
    }
    list_move_back(&self->taken, &block->of_taken);
    *ret_block = block->entry;
    *ret_records = block->records;
    return payload_ref(block->content);
}
