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

enum { BEGUN_BYTES_MAX = 48 << 20, ROOM_KEPT_BYTES = 4 << 20 };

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
    struct stored plain; /* all of the batch; without bytes if it is in pieces */
    struct pieces pieces;
    uint64_t needed; /* where the last read began; UINT64_MAX: it came to the end */
    bool was_missed; /* it was unpacked for a read in its middle: reaching its end proves little */
    unsigned age;
};

struct unpacked {
    struct hash *items;
    struct queue recent;
    struct queue begun; /* those that are read in parts */
    struct stored part; /* what was returned last */
    struct buf room;
    uint64_t *count;
    uint64_t total;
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

/* The ways in which a begun batch gives room, the cheapest first. */
enum saving { SAVE_BY_COMPRESSING, SAVE_PASSED, SAVE_ABOVE_SHARE, SAVING_COUNT };

static void item_save(struct item *item, enum saving saving, uint64_t share)
{
    item->queue->bytes -= item_bytes(item);
    if (saving != SAVE_BY_COMPRESSING) {
        pieces_trim(&item->pieces, item->needed, saving == SAVE_PASSED ? UINT64_MAX : share);
    } else if (item->pieces.bytes == 0) {
        pieces_cut(&item->pieces, &item->plain);
        slice_release(&item->plain.batch);
    }
    item->queue->bytes += item_bytes(item);
}

static void shrink_begun(struct unpacked *self, uint64_t bytes)
{
    struct queue *begun = &self->begun;
    uint64_t room = begun->bytes_max - min_u64(bytes, begun->bytes_max);
    for (enum saving saving = 0; saving < SAVING_COUNT; saving++) {
        LIST_EACH (struct item, item, &begun->items, link) {
            if (begun->bytes <= room) {
                return;
            }
            item_save(item, saving, room / begun->count);
            if (item_bytes(item) == 0) {
                item_free(self, item);
            }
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
    if (queue == &self->begun) {
        shrink_begun(self, item_bytes(item));
    }
    make_room(self, queue, item_bytes(item));
    item->queue = queue;
    item->age = 0;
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
    self->total += summary.plain_bytes;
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

/* Put the records into self->part. Returns false if the item lacks the first one. */
static bool take_part(struct unpacked *self, struct item *item, struct unpacked_ask ask)
{
    struct stored *part = &self->part;
    slice_release(&part->batch);
    *part = item->plain;
    if (item->pieces.bytes == 0) {
        part->batch = slice_ref(&item->plain.batch);
    } else if (!pieces_load(&item->pieces, ask.offset, ask.records_max, ask.bytes_max, part)) {
        return false;
    }
    uint32_t skip = (uint32_t) (ask.offset - part->base);
    if (skip != 0 || part->count > ask.records_max || part->batch.bytes.size > ask.bytes_max) {
        int error = batch_slice(part->batch.bytes, skip, ask.records_max, ask.bytes_max,
                                &part->batch.bytes, &part->count);
        INVARIANT(error == 0); /* unpacking has made and counted the records */
    }
    part->base = ask.offset;
    return true;
}

static int get(struct unpacked *self, uint64_t log_group, struct unpacked_ask ask,
               uint32_t records_min, const struct stored **stored)
{
    const struct key key = {log_group, (*stored)->base};
    uint64_t end = key.base + (*stored)->count;
    struct item *item = hash_get(self->items, key_span(&key));
    INVARIANT(key.base <= ask.offset && ask.offset < end);
    if (item != NULL && take_part(self, item, ask) && self->part.count >= records_min) {
        item_leave(item);
    } else {
        if (item != NULL) {
            item_free(self, item);
        }
        slice_release(&self->part.batch); /* so that memory is used again */
        int error = item_new(self, key, **stored, &item);
        if (error != 0) {
            return error;
        }
        item->was_missed = ask.offset != key.base;
        (void) take_part(self, item, ask); /* it has all records */
    }
    bool is_at_end = ask.offset + self->part.count == end;
    item->needed = is_at_end ? UINT64_MAX : ask.offset;
    item_enter(self, item, is_at_end && !item->was_missed ? &self->recent : &self->begun);
    *stored = &self->part;
    return 0;
}

int unpacked_get(struct unpacked *self, uint64_t log_group, const struct stored **stored)
{
    struct unpacked_ask all = {(*stored)->base, (*stored)->count, UINT64_MAX};
    return batch_is_packed((*stored)->batch.bytes)
               ? get(self, log_group, all, all.records_max, stored)
               : 0;
}

int unpacked_read(struct unpacked *self, uint64_t log_group, struct unpacked_ask ask,
                  const struct stored **stored)
{
    return get(self, log_group, ask, 1, stored);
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
        if (++item->age >= UNPACKED_AGE_MAX) {
            item_free(self, item);
        }
    }
    (void) hash_shrink(self->items); /* whether it did is not needed */
    buf_release(&self->room);
    slice_release(&self->part.batch);
}

uint64_t unpacked_bytes(const struct unpacked *self)
{
    return self->recent.bytes + self->begun.bytes;
}

uint64_t unpacked_total(const struct unpacked *self)
{
    return self->total;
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
    slice_release(&(*self)->part.batch);
    MEM_FREE(*self);
}
