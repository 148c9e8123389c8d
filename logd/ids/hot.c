/* ids_hot: a queue of entries in chunks, with a hash table over it that grows by one bucket at a
 * time, so that no call has to rebuild it. The chain of a bucket leads from its newest entry to
 * older ones, and ends at the first entry that is no longer in the queue. So removing the oldest
 * entry does not change the table. Times and offsets are stored relative to their chunk. */
#include "logd/ids/hot.h"

#include "common/base/chore.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    CHUNK_BITS = 13,
    CHUNK_SLOTS = 1 << CHUNK_BITS,
    CHUNK_SLOTS_FIRST = 16,
    SLAB_BYTES = 2 << 20, /* the size of a large page; holds seven chunks */
    SLAB_FROM = 16 * CHUNK_SLOTS,
    RING_FIRST = 4,
    HEADS_FIRST_BITS = 7,
    HEADS_FIRST = 1 << HEADS_FIRST_BITS,
    SEGMENTS_MAX = 32,
    SEGMENT_LARGE_BYTES = 2 << 20,
    BUCKETS_PER_ID = 2,   /* with this ratio, three of five new IDs find an empty bucket */
    BUCKETS_SMALL = 8192, /* smaller tables are not worth releasing */
    SPLIT_AHEAD = 16,
    SHRINK_IDS_MAX = 1 << 18, /* with more IDs, shrinking would hold up the loop */
};

struct slot {
    uint32_t key[4]; /* if the last two are 0, the entry was removed */
    /* place of the next older entry in the chain; if that is outside the queue, the chain ends */
    uint32_t prev;
    uint32_t payload[2];
    uint32_t offset; /* difference to the chunk's offset, signed */
    uint32_t ts_us;  /* difference to the chunk's time */
};

struct slab {
    uint32_t taken; /* how many of its chunks were ever used */
    uint32_t live;
    uint8_t *memory;
};

struct chunk {
    struct slab *slab; /* NULL: the chunk was allocated on its own */
    uint64_t offset;
    uint64_t ts_us;
    struct ids_bounds bounds;
    uint32_t count;
    uint32_t capacity;
    uint32_t kept; /* its part of the queue's count */
    struct slot slots[];
};

struct ids_hot {
    uint64_t first; /* places in the queue; a new chunk begins at a multiple of CHUNK_SLOTS */
    uint64_t end;
    uint64_t count;
    struct chunk **ring; /* chunk number n is at n & (ring_size - 1) */
    uint64_t ring_size;
    struct slab *slab;                /* new chunks are taken from it; NULL: none */
    uint32_t *segments[SEGMENTS_MAX]; /* bucket heads; each segment is as large as all before it */
    unsigned segment_count;
    uint64_t buckets;
    uint64_t level; /* the highest power of two <= buckets */
    size_t memory;
};

static struct chunk *chunk_at(const struct ids_hot *self, uint64_t place)
{
    return self->ring[(place >> CHUNK_BITS) & (self->ring_size - 1)];
}

static struct slot *slot_at(const struct ids_hot *self, uint64_t place)
{
    return &chunk_at(self, place)->slots[place & (CHUNK_SLOTS - 1)];
}

static struct ids_key slot_key(const struct slot *slot)
{
    return (struct ids_key){(uint64_t) slot->key[1] << 32 | slot->key[0],
                            (uint64_t) slot->key[3] << 32 | slot->key[2]};
}

static bool slot_is_out(const struct slot *slot)
{
    return (slot->key[2] | slot->key[3]) == 0;
}

/* Turn a link into a place. Returns false if the entry has left the queue. */
static bool link_follow(const struct ids_hot *self, uint32_t link, uint64_t *ret_place)
{
    uint32_t behind = link - (uint32_t) self->first;
    if (behind >= self->end - self->first) {
        return false;
    }
    *ret_place = self->first + behind;
    return true;
}

static uint64_t bucket_of(const struct ids_hot *self, uint64_t hash)
{
    uint64_t bucket = hash & (self->level * 2 - 1);
    return bucket < self->buckets ? bucket : hash & (self->level - 1);
}

static uint32_t *head_at(const struct ids_hot *self, uint64_t bucket)
{
    if (bucket < HEADS_FIRST) {
        return &self->segments[0][bucket];
    }
    unsigned bits = 63 - (unsigned) __builtin_clzll(bucket);
    return &self->segments[bits - HEADS_FIRST_BITS + 1][bucket - (UINT64_C(1) << bits)];
}

/* --- creating and destroying --- */

struct ids_hot *ids_hot_new(void)
{
    struct ids_hot *self = MEM_NEW(struct ids_hot);
    self->first = CHUNK_SLOTS;
    self->end = CHUNK_SLOTS;
    self->memory = sizeof(*self);
    return self;
}

static size_t chunk_bytes(uint32_t capacity)
{
    return sizeof(struct chunk) + capacity * sizeof(struct slot);
}

static void slab_free(struct ids_hot *self, struct slab *slab)
{
    if (slab == self->slab) {
        self->slab = NULL;
    }
    self->memory -= SLAB_BYTES + sizeof(*slab);
    mem_free(slab->memory);
    mem_free(slab);
}

static void chunk_free(struct ids_hot *self, uint64_t number)
{
    struct chunk **chunk = &self->ring[number & (self->ring_size - 1)];
    if (*chunk == NULL) {
        return;
    }
    struct slab *slab = (*chunk)->slab;
    if (slab != NULL) {
        *chunk = NULL;
        slab->live--;
        if (slab->live == 0) {
            slab_free(self, slab);
        }
    } else {
        self->memory -= chunk_bytes((*chunk)->capacity);
        MEM_FREE(*chunk);
    }
}

static void heads_free(struct ids_hot *self)
{
    for (unsigned i = 0; i < self->segment_count; i++) {
        chore_free(self->segments[i], (HEADS_FIRST * sizeof(uint32_t)) << (i - (i != 0)));
    }
    self->memory -= self->buckets * sizeof(uint32_t);
    self->segment_count = 0;
    self->buckets = 0;
    self->level = 0;
}

/* Release all memory of an empty queue. Places continue to rise. */
static void hot_reset(struct ids_hot *self)
{
    if (self->ring != NULL) {
        for (uint64_t i = 0; i < self->ring_size; i++) {
            chunk_free(self, i);
        }
        self->memory -= self->ring_size * sizeof(*self->ring);
        MEM_FREE(self->ring);
        self->ring_size = 0;
    }
    heads_free(self);
    self->end = (self->end + CHUNK_SLOTS) & ~(uint64_t) (CHUNK_SLOTS - 1);
    self->first = self->end;
}

void ids_hot_destroy(struct ids_hot **self)
{
    if (*self != NULL) {
        ids_hot_clear(*self);
        MEM_FREE(*self);
    }
}

uint64_t ids_hot_count(const struct ids_hot *self)
{
    return self->count;
}

size_t ids_hot_memory(const struct ids_hot *self)
{
    return self->memory;
}

uint64_t ids_hot_end(const struct ids_hot *self)
{
    return self->end;
}

/* --- the index --- */

/* Make room for one more bucket. Memory that was never written costs nothing, so only buckets in
 * use are counted. */
static void heads_make_room(struct ids_hot *self)
{
    uint64_t room =
        self->segment_count != 0 ? (uint64_t) HEADS_FIRST << (self->segment_count - 1) : 0;
    if (self->buckets < room) {
        return;
    }
    INVARIANT(self->segment_count < SEGMENTS_MAX);
    size_t heads = room != 0 ? room : (size_t) HEADS_FIRST;
    size_t bytes = heads * sizeof(uint32_t);
    self->segments[self->segment_count++] =
        bytes >= SEGMENT_LARGE_BYTES ? mem_new_large(bytes) : mem_resize(NULL, 1, bytes);
}

static uint32_t *heads_add(struct ids_hot *self)
{
    heads_make_room(self);
    uint32_t *head = head_at(self, self->buckets++);
    self->memory += sizeof(*head);
    if (self->buckets == self->level * 2) {
        self->level *= 2;
    }
    return head;
}

/* Create this many empty buckets. */
static void heads_make(struct ids_hot *self, uint64_t buckets)
{
    self->level = 1;
    while (self->buckets < buckets) {
        *heads_add(self) = (uint32_t) (self->first - 1);
    }
}

/* Prefetch the entry that follows `skipped` others in a chain. Those were prefetched before. */
static void chain_prefetch(const struct ids_hot *self, uint64_t bucket, unsigned skipped)
{
    uint64_t place;
    uint32_t link = *head_at(self, bucket);
    for (; link_follow(self, link, &place); skipped--) {
        const struct slot *slot = slot_at(self, place);
        if (skipped == 0) { /* the key and the link may lie in two cache lines */
            __builtin_prefetch(slot);
            __builtin_prefetch(&slot->prev);
            return;
        }
        link = slot->prev;
    }
}

/* Add a bucket: about half of the entries of an existing bucket move to it. */
static void heads_split(struct ids_hot *self)
{
    uint64_t level = self->level;
    uint64_t old = self->buckets - level;
    uint64_t place;
    if (old + 2 * (size_t) SPLIT_AHEAD < self->buckets) {
        chain_prefetch(self, old + 2 * (size_t) SPLIT_AHEAD, 0);
        chain_prefetch(self, old + SPLIT_AHEAD, 1);
    }
    uint32_t *ends[2] = {head_at(self, old), heads_add(self)};
    uint32_t link = *ends[0];
    uint32_t none = (uint32_t) (self->first - 1);
    while (link_follow(self, link, &place)) {
        struct slot *slot = slot_at(self, place);
        uint64_t low = (uint64_t) slot->key[1] << 32 | slot->key[0];
        unsigned side = (low & level) != 0;
        *ends[side] = link;
        ends[side] = &slot->prev;
        link = slot->prev;
    }
    *ends[0] = none;
    *ends[1] = none;
}

static void slot_link(struct ids_hot *self, struct slot *slot, uint64_t place)
{
    uint64_t low = (uint64_t) slot->key[1] << 32 | slot->key[0];
    uint32_t *head = head_at(self, bucket_of(self, low));
    slot->prev = *head;
    *head = (uint32_t) place;
}

/* Many entries have left: build a smaller table. */
static void heads_shrink(struct ids_hot *self)
{
    uint64_t span = self->end - self->first;
    heads_free(self);
    heads_make(self, span * BUCKETS_PER_ID + HEADS_FIRST);
    for (uint64_t place = self->first; place < self->end; place++) {
        const struct chunk *chunk = chunk_at(self, place);
        if ((place & (CHUNK_SLOTS - 1)) >= chunk->count) {
            place |= CHUNK_SLOTS - 1; /* skip the unused end of the chunk */
            continue;
        }
        slot_link(self, slot_at(self, place), place);
    }
}

void ids_hot_prefetch(const struct ids_hot *self, const struct ids_key *key)
{
    if (self->buckets != 0) {
        __builtin_prefetch(head_at(self, bucket_of(self, key->low)), 1);
    }
}

void ids_hot_prefetch_entry(const struct ids_hot *self, const struct ids_key *key)
{
    if (self->buckets != 0) {
        chain_prefetch(self, bucket_of(self, key->low), 0);
    }
}

static struct slot *hot_find(const struct ids_hot *self, const struct ids_key *key,
                             uint64_t *ret_place)
{
    if (self->buckets == 0) {
        return NULL;
    }
    uint64_t place;
    uint32_t link = *head_at(self, bucket_of(self, key->low));
    while (link_follow(self, link, &place)) {
        struct slot *slot = slot_at(self, place);
        struct ids_key own = slot_key(slot);
        if (ids_key_equal(&own, key)) {
            *ret_place = place;
            return slot;
        }
        link = slot->prev;
    }
    return NULL;
}

static struct ids_entry slot_read(const struct ids_hot *self, const struct slot *slot,
                                  uint64_t place)
{
    const struct chunk *chunk = chunk_at(self, place);
    return (struct ids_entry){
        .key = slot_key(slot),
        .payload = (uint64_t) slot->payload[1] << 32 | slot->payload[0],
        .offset = chunk->offset + (uint64_t) (int64_t) (int32_t) slot->offset,
        .ts_us = chunk->ts_us + slot->ts_us,
    };
}

bool ids_hot_find(const struct ids_hot *self, const struct ids_key *key,
                  struct ids_entry *ret_entry)
{
    uint64_t place;
    const struct slot *slot = hot_find(self, key, &place);
    if (slot == NULL) {
        return false;
    }
    *ret_entry = slot_read(self, slot, place);
    return true;
}

/* --- the queue --- */

static void ring_grow(struct ids_hot *self)
{
    uint64_t size = self->ring_size != 0 ? self->ring_size * 2 : RING_FIRST;
    struct chunk **ring = MEM_NEW_ARRAY(size, struct chunk *);
    for (uint64_t i = 0; i < self->ring_size; i++) {
        uint64_t number = (self->first >> CHUNK_BITS) + i;
        ring[number & (size - 1)] = self->ring[number & (self->ring_size - 1)];
    }
    self->memory += (size - self->ring_size) * sizeof(*ring);
    mem_free(self->ring);
    self->ring = ring;
    self->ring_size = size;
}

/* Chunks begin small and grow, because there may be many streams. */
static struct chunk *chunk_grow(struct ids_hot *self, struct chunk *old)
{
    uint32_t before = old != NULL ? old->capacity : 0;
    uint32_t capacity = before != 0 ? before * 2 : (uint32_t) CHUNK_SLOTS_FIRST;
    if (old == NULL && self->count >= CHUNK_SLOTS / 2) {
        capacity = CHUNK_SLOTS; /* the chunk will be full soon */
    }
    struct chunk *chunk = mem_resize(old, 1, chunk_bytes(capacity));
    self->memory += chunk_bytes(capacity) - (before != 0 ? chunk_bytes(before) : 0);
    chunk->capacity = capacity;
    if (before == 0) {
        chunk->count = chunk->kept = 0;
        chunk->slab = NULL;
    }
    return chunk;
}

static struct chunk *chunk_of_slab(struct ids_hot *self)
{
    size_t bytes = chunk_bytes(CHUNK_SLOTS);
    struct slab *slab = self->slab;
    if (slab == NULL || slab->taken == SLAB_BYTES / bytes) {
        self->slab = MEM_NEW(struct slab);
        self->slab->memory = mem_new_large(SLAB_BYTES);
        self->memory += SLAB_BYTES + sizeof(*slab);
        slab = self->slab;
    }
    struct chunk *chunk = (void *) (slab->memory + slab->taken * bytes);
    slab->taken++;
    slab->live++;
    *chunk = (struct chunk){.slab = slab, .capacity = CHUNK_SLOTS};
    return chunk;
}

static bool chunk_takes(const struct chunk *chunk, const struct ids_entry *entry)
{
    int64_t offset = (int64_t) (entry->offset - chunk->offset);
    return chunk->count == 0 || (entry->ts_us - chunk->ts_us <= UINT32_MAX && offset >= INT32_MIN &&
                                 offset <= INT32_MAX);
}

/* Returns a chunk with room for the next entry. */
static struct chunk *hot_open_chunk(struct ids_hot *self, const struct ids_entry *entry)
{
    struct chunk **at;
    for (;;) {
        if ((self->end >> CHUNK_BITS) - (self->first >> CHUNK_BITS) >= self->ring_size) {
            ring_grow(self);
        }
        at = &self->ring[(self->end >> CHUNK_BITS) & (self->ring_size - 1)];
        if (*at == NULL || chunk_takes(*at, entry)) {
            break;
        }
        self->end = (self->end | (CHUNK_SLOTS - 1)) + 1; /* the next chunk gets this entry */
    }
    if (*at == NULL && self->count >= SLAB_FROM) {
        *at = chunk_of_slab(self);
    } else if (*at == NULL || (*at)->count == (*at)->capacity) {
        *at = chunk_grow(self, *at);
    }
    if ((*at)->count == 0) {
        INVARIANT((self->end & (CHUNK_SLOTS - 1)) == 0);
        (*at)->offset = entry->offset;
        (*at)->ts_us = entry->ts_us;
        (*at)->bounds = (struct ids_bounds){.lowest = entry->offset, .oldest_us = entry->ts_us};
    }
    struct ids_bounds *bounds = &(*at)->bounds;
    bounds->lowest = min_u64(bounds->lowest, entry->offset);
    bounds->highest = max_u64(bounds->highest, entry->offset);
    bounds->newest_us = max_u64(bounds->newest_us, entry->ts_us);
    return *at;
}

void ids_hot_put(struct ids_hot *self, const struct ids_entry *entry)
{
    INVARIANT(self->end - self->first < UINT32_MAX / 2);

    if (self->buckets == 0) {
        heads_make(self, HEADS_FIRST);
    }
    for (unsigned i = 0; i < BUCKETS_PER_ID && self->count * BUCKETS_PER_ID >= self->buckets; i++) {
        heads_split(self);
    }
    struct chunk *chunk = hot_open_chunk(self, entry);
    struct slot *slot = &chunk->slots[chunk->count];
    slot->key[0] = (uint32_t) entry->key.low;
    slot->key[1] = (uint32_t) (entry->key.low >> 32);
    slot->key[2] = (uint32_t) entry->key.high;
    slot->key[3] = (uint32_t) (entry->key.high >> 32);
    slot->payload[0] = (uint32_t) entry->payload;
    slot->payload[1] = (uint32_t) (entry->payload >> 32);
    slot->offset = (uint32_t) (entry->offset - chunk->offset);
    slot->ts_us = (uint32_t) (entry->ts_us - chunk->ts_us);
    slot_link(self, slot, self->end);
    chunk->count++;
    chunk->kept++;
    self->end++;
    self->count++;
}

bool ids_hot_remove(struct ids_hot *self, const struct ids_key *key)
{
    uint64_t place;
    struct slot *slot = hot_find(self, key, &place);
    if (slot == NULL) {
        return false;
    }
    slot->key[2] =
        0; /* keep the part that selects the bucket, because the entry stays in its chain */
    slot->key[3] = 0;
    chunk_at(self, place)->kept--;
    self->count--;
    return true;
}

void ids_hot_cut(struct ids_hot *self, uint64_t end)
{
    INVARIANT(end >= self->first);

    while (self->end > end) {
        uint64_t place = self->end - 1;
        uint64_t number = place >> CHUNK_BITS;
        struct chunk *chunk = self->ring[number & (self->ring_size - 1)];
        if ((place & (CHUNK_SLOTS - 1)) >= chunk->count) { /* the unused end of a chunk */
            uint64_t behind = (number << CHUNK_BITS) + chunk->count;
            self->end = behind > end ? behind : end;
            continue;
        }
        const struct slot *slot = slot_at(self, place);
        INVARIANT(!slot_is_out(slot));
        uint64_t low = (uint64_t) slot->key[1] << 32 | slot->key[0];
        uint32_t *head = head_at(self, bucket_of(self, low));
        INVARIANT(*head ==
                  (uint32_t) place); /* the newest entry is also the newest of its bucket */
        *head = slot->prev;
        self->count--;
        self->end--;
        chunk->count--;
        chunk->kept--;
        if (chunk->count == 0) {
            chunk_free(self, number);
        }
    }
    if (self->first == self->end && self->buckets != 0) {
        hot_reset(self);
    }
}

/* Move `first` to the first place with an entry, if there is one. */
static void hot_settle(struct ids_hot *self)
{
    while (self->first < self->end) {
        uint64_t number = self->first >> CHUNK_BITS;
        const struct chunk *chunk = self->ring[number & (self->ring_size - 1)];
        uint64_t at = self->first & (CHUNK_SLOTS - 1);
        if (at < chunk->count && !slot_is_out(&chunk->slots[at])) {
            break;
        }
        if (at < chunk->count && chunk->kept != 0) {
            self->first++;
        } else {
            self->first = (number + 1) << CHUNK_BITS;
        }
        if (self->first >> CHUNK_BITS != number && self->first < self->end) {
            chunk_free(self, number);
        }
    }
    if (self->first < self->end) {
        uint64_t span = self->end - self->first;
        if (self->buckets > BUCKETS_SMALL && span * 16 < self->buckets && span <= SHRINK_IDS_MAX) {
            heads_shrink(self);
        }
    } else if (self->buckets != 0) {
        INVARIANT(self->count == 0);
        hot_reset(self);
    }
}

bool ids_hot_first(struct ids_hot *self, struct ids_entry *ret_entry)
{
    hot_settle(self);
    if (self->first == self->end) {
        return false;
    }
    *ret_entry = slot_read(self, slot_at(self, self->first), self->first);
    return true;
}

void ids_hot_pop_to(struct ids_hot *self, uint64_t place)
{
    for (uint64_t at = self->first, end; at < self->end; at = end) {
        end = min_u64((at | (CHUNK_SLOTS - 1)) + 1, self->end);
        if (end > place) {
            break;
        }
        self->count -= chunk_at(self, at)->kept;
        self->first = end;
        chunk_free(self, at >> CHUNK_BITS);
    }
    hot_settle(self);
    while (self->first < self->end && self->first < place) {
        chunk_at(self, self->first)->kept--;
        self->count--;
        self->first++;
        hot_settle(self);
    }
}

void ids_hot_pop(struct ids_hot *self)
{
    hot_settle(self);
    ids_hot_pop_to(self, self->first + 1);
}

void ids_hot_clear(struct ids_hot *self)
{
    ids_hot_pop_to(self, self->end);
}

bool ids_hot_next(const struct ids_hot *self, uint64_t *cursor, struct ids_entry *ret_entry)
{
    uint64_t place = *cursor > self->first ? *cursor : self->first;
    while (place < self->end) {
        const struct chunk *chunk = chunk_at(self, place);
        if ((place & (CHUNK_SLOTS - 1)) >= chunk->count) {
            place = (place | (CHUNK_SLOTS - 1)) + 1;
            continue;
        }
        const struct slot *slot = slot_at(self, place);
        if (!slot_is_out(slot)) {
            *ret_entry = slot_read(self, slot, place);
            *cursor = place + 1;
            return true;
        }
        place++;
    }
    return false;
}

bool ids_hot_next_bounds(const struct ids_hot *self, uint64_t *end, struct ids_bounds *ret_bounds)
{
    uint64_t place = max_u64(*end, self->first);
    if (place >= self->end) {
        return false;
    }
    *ret_bounds = chunk_at(self, place)->bounds;
    *end = (place | (CHUNK_SLOTS - 1)) + 1;
    return true;
}
