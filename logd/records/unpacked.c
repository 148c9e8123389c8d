/* unpacked: see the header. Owns the plain batches; each is in the table and in one of two queues.
 * Must never drop the batch that it has just returned. */
#include "logd/records/unpacked.h"

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/packed/packed.h"
#include "common/wire/batch.h"
#include "logd/records/pieces.h"

enum { BEGUN_BYTES_MAX = 48 << 20, PART_BYTES_MIN = 32 << 10, ROOM_KEPT_BYTES = 4 << 20 };

struct queue {
    struct list items; /* the one that was used last is at the back */
    uint64_t count;
    uint64_t bytes;
    uint64_t bytes_max;
};

struct key {
    uint64_t log_group;
    uint64_t base;
};

struct item {
    struct list link;
    struct queue *queue;
    struct key key;
    struct stored plain; /* all of the batch, one of the pieces, or nothing */
    struct pieces pieces;
    uint64_t expected; /* an offset */
    bool is_used;      /* since the last unpacked_age */
};

struct unpacked {
    struct hash *items;
    struct queue recent;
    struct queue begun; /* see unpacked_expect */
    struct buf room;
    uint64_t *count;
};

struct unpacked *unpacked_new(uint64_t bytes_max, uint64_t *count)
{
    struct unpacked *self = MEM_NEW(struct unpacked);
    self->items = hash_new();
    list_init(&self->recent.items);
    list_init(&self->begun.items);
    self->recent.bytes_max = bytes_max;
    self->begun.bytes_max = BEGUN_BYTES_MAX;
    self->count = count;
    return self;
}

static struct span key_span(const struct key *key)
{
    return span_make(key, sizeof(*key));
}

static uint64_t item_bytes(const struct item *item)
{
    return item->plain.batch.bytes.size + item->pieces.bytes;
}

static void item_leave(struct item *item)
{
    INVARIANT(item->queue->count != 0 && item->queue->bytes >= item_bytes(item));
    item->queue->count--;
    item->queue->bytes -= item_bytes(item);
    list_remove(&item->link);
}

static void item_free(struct unpacked *self, struct item *item)
{
    item_leave(item);
    slice_release(&item->plain.batch);
    pieces_release(&item->pieces);
    mem_free(hash_remove(self->items, key_span(&item->key)));
}

/* Replace the plain records by pieces of about `part_bytes` in all, from the expected offset on.
 * Returns false if that does not halve the item. */
static bool item_shrink(struct item *item, uint64_t part_bytes)
{
    uint64_t before = item_bytes(item);
    if (item->pieces.bytes == 0) {
        pieces_cut(&item->pieces, &item->plain, item->expected, part_bytes);
    }
    pieces_trim(&item->pieces, item->expected, part_bytes);
    slice_release(&item->plain.batch);
    item->plain.count = 0;
    item->queue->bytes = item->queue->bytes - before + item_bytes(item);
    return item_bytes(item) != 0 && item_bytes(item) <= before / 2;
}

/* Large batches shrink before any part is dropped. Those above an equal share of the room keep half
 * of that share, because each further part costs the unpacking of the whole batch. */
static void shrink_begun(struct unpacked *self, uint64_t bytes)
{
    uint64_t room = self->begun.bytes_max - min_u64(bytes, self->begun.bytes_max);
    uint64_t part_bytes = max_u64(room / (self->begun.count + 1) / 2, PART_BYTES_MIN);
    LIST_EACH (struct item, item, &self->begun.items, link) {
        if (self->begun.bytes + bytes <= self->begun.bytes_max) {
            return;
        }
        if (item_bytes(item) / 2 > part_bytes && !item_shrink(item, part_bytes)) {
            item_free(self, item);
        }
    }
}

static void make_room(struct unpacked *self, struct queue *queue, uint64_t bytes)
{
    while (queue->bytes != 0 && queue->bytes + bytes > queue->bytes_max) {
        item_free(self, LIST_ENTRY(queue->items.next, struct item, link));
    }
}

static void item_enter(struct unpacked *self, struct item *item, struct queue *queue)
{
    make_room(self, queue, item_bytes(item));
    item->queue = queue;
    item->is_used = true;
    queue->count++;
    queue->bytes += item_bytes(item);
    list_push_back(&queue->items, &item->link);
}

static int item_new(struct unpacked *self, struct key key, struct stored stored,
                    struct item **ret_item)
{
    struct packed_summary summary;
    if (!packed_read(stored.batch.bytes, &summary) || summary.count != stored.count) {
        return ERR_CORRUPT;
    }
    make_room(self, &self->recent, summary.plain_bytes); /* so that memory is used again */
    stored.batch = slice_ref(&stored.batch);
    int error = packed_slice_to_plain(&stored.batch, &self->room);
    ++*self->count;
    if (self->room.size > ROOM_KEPT_BYTES) {
        buf_release(&self->room);
    }
    if (error != 0) {
        slice_release(&stored.batch);
        return error;
    }
    struct item *item = *ret_item = MEM_NEW(struct item);
    item->key = key;
    item->plain = stored;
    pieces_init(&item->pieces);
    list_init(&item->link);
    (void) hash_put(self->items, key_span(&item->key), item); /* there is no other */
    return 0;
}

static bool has_records(const struct stored *plain, uint64_t first, uint32_t count)
{
    return first >= plain->base && first + count <= plain->base + plain->count;
}

/* Try to have these records in `plain`. */
static bool item_load(struct item *item, uint64_t first, uint32_t count)
{
    if (!has_records(&item->plain, first, count)) {
        item->queue->bytes -= item_bytes(item);
        pieces_load(&item->pieces, first, &item->plain);
        item->queue->bytes += item_bytes(item);
    }
    return has_records(&item->plain, first, count);
}

static int get(struct unpacked *self, uint64_t log_group, uint64_t first, uint32_t count,
               const struct stored **stored)
{
    if (!batch_is_packed((*stored)->batch.bytes)) {
        return 0;
    }
    const struct key key = {log_group, (*stored)->base};
    struct item *item = hash_get(self->items, key_span(&key));
    int error = 0;
    if (item != NULL && !item_load(item, first, count)) {
        item_free(self, item);
        item = NULL;
    }
    if (item != NULL) {
        item_leave(item);
    } else if ((error = item_new(self, key, **stored, &item)) != 0) {
        return error;
    }
    item_enter(self, item, &self->recent);
    *stored = &item->plain;
    return 0;
}

int unpacked_get(struct unpacked *self, uint64_t log_group, const struct stored **stored)
{
    return get(self, log_group, (*stored)->base, (*stored)->count, stored);
}

int unpacked_get_part(struct unpacked *self, uint64_t log_group, uint64_t offset,
                      const struct stored **stored)
{
    return get(self, log_group, offset, 1, stored);
}

void unpacked_expect(struct unpacked *self, uint64_t offset)
{
    INVARIANT(!list_is_empty(&self->recent.items));
    struct item *item = LIST_ENTRY(self->recent.items.previous, struct item, link);
    item_leave(item);
    item->expected = offset;
    shrink_begun(self, item_bytes(item));
    item_enter(self, item, &self->begun);
}

bool unpacked_is_crowded(const struct unpacked *self)
{
    return self->begun.bytes > BEGUN_BYTES_MAX / 2;
}

void unpacked_drop(struct unpacked *self, uint64_t log_group)
{
    HASH_EACH (struct item, item, self->items) {
        if (item->key.log_group == log_group) {
            item_free(self, item);
        }
    }
}

void unpacked_age(struct unpacked *self)
{
    HASH_EACH (struct item, item, self->items) {
        if (item->is_used) {
            item->is_used = false;
        } else {
            item_free(self, item);
        }
    }
    (void) hash_shrink(self->items); /* whether it did is not needed */
    buf_release(&self->room);
}

uint64_t unpacked_bytes(const struct unpacked *self)
{
    return self->recent.bytes + self->begun.bytes;
}

void unpacked_destroy(struct unpacked **self)
{
    if (*self == NULL) {
        return;
    }
    HASH_EACH (struct item, item, (*self)->items) {
        item_free(*self, item);
    }
    hash_destroy(&(*self)->items);
    buf_release(&(*self)->room);
    MEM_FREE(*self);
}
