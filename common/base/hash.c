/* hash: keyed hashing and two tables with open addressing. A table owns its slots, never the values
 * or the bytes of the keys.
 *
 * Slots are probed one after the other. A removed entry leaves a tombstone, unless the next slot is
 * free. So no entry ever moves during a walk. Tombstones disappear when the table is rebuilt.
 * A large table is rebuilt gradually: each new entry moves a few others out of the *old* table.
 * Many tables stay empty, so all new ones share a single slot, which is never written. */
#include "common/base/hash.h"

#include "common/base/bytes.h"
#include "common/base/chore.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/rand.h"

enum {
    HASH_CAPACITY_MIN = 8,
    HASH_SLOTS_AT_ONCE = 8192, /* emptied when a rebuild begins */
    HASH_SLOTS_PER_PUT = 32,
};

__extension__ typedef unsigned __int128 hash_wide;

/* Combine both halves of a product, so that every bit of either factor changes the whole result. */
static inline uint64_t hash_fold(uint64_t a, uint64_t b)
{
    hash_wide product = (hash_wide) a * b;
    return (uint64_t) product ^ (uint64_t) (product >> 64);
}

static inline uint64_t hash_load32(const uint8_t *at)
{
    uint32_t value;
    memcpy(&value, at, sizeof(value));
    return value;
}

/* Sixteen bytes per step. Both factors of every product contain a secret. Otherwise an attacker
 * could choose bytes that make a product zero, and the hash would no longer depend on the bytes
 * before them. */
uint64_t hash_bytes(struct span key, uint64_t seed)
{
    const uint64_t secret =
        hash_fold(seed ^ UINT64_C(0x9e3779b97f4a7c15), seed ^ UINT64_C(0xd1b54a32d192ed03)) | 1;
    const uint8_t *at = key.data;
    size_t left = key.size;
    uint64_t state = seed ^ UINT64_C(0x8bb84b93962eacc9);
    uint64_t low = 0;
    uint64_t high = 0;

    while (left > 16) {
        state = hash_fold(bytes_load_u64(at) ^ secret, bytes_load_u64(at + 8) ^ state);
        at += 16;
        left -= 16;
    }
    if (left >= 8) {
        low = bytes_load_u64(at);
        high = bytes_load_u64(at + left - 8);
    } else if (left >= 4) {
        low = hash_load32(at);
        high = hash_load32(at + left - 4);
    } else if (left > 0) {
        low = (uint64_t) at[0] << 16 | (uint64_t) at[left / 2] << 8 | at[left - 1];
    }
    state = hash_fold(low ^ secret, high ^ state);
    return hash_fold(state ^ secret, key.size ^ seed ^ UINT64_C(0x4b33a62ed433d4a3));
}

/* A system call for each table would take longer than making it. */
static uint64_t hash_new_seed(void)
{
    static _Thread_local uint64_t seeds[16];
    static _Thread_local size_t left;
    if (left == 0) {
        entropy_fill(seeds, sizeof(seeds));
        left = sizeof(seeds) / sizeof(seeds[0]);
    }
    return seeds[--left];
}

/* At most two thirds of the slots are taken, tombstones included; a rebuilt table is at most half
 * full. */
static bool hash_is_full(size_t used, size_t capacity)
{
    return (used + 1) * 3 > capacity * 2;
}

static bool hash_is_sparse(size_t count, size_t capacity)
{
    return (count + HASH_CAPACITY_MIN) * 16 < capacity;
}

static size_t hash_capacity_for(size_t count)
{
    size_t capacity = HASH_CAPACITY_MIN;
    while (capacity < (count + 1) * 2) {
        capacity *= 2;
    }
    return capacity;
}

/* --- tables with byte keys --- */

/* A slot without a value is free (code 0) or a tombstone of a removed entry (code 1). */
struct hash_slot {
    struct span key;
    uint64_t code;
    void *value;
};

struct hash {
    struct hash_slot *slots;
    size_t mask;  /* the capacity minus 1 */
    size_t count; /* slots with a value */
    size_t used;  /* slots with a value or a tombstone */
    uint64_t seed;
    struct hash *old; /* NULL: none. Its entries are not in `count` */
    size_t emptied;   /* so many of its first slots have no value */
};

static bool hash_slot_is_free(const struct hash_slot *slot)
{
    return slot->value == NULL && slot->code == 0;
}

struct hash *hash_new(void)
{
    static struct hash_slot always_free;
    struct hash *self = MEM_NEW(struct hash);
    self->slots = &always_free;
    self->seed = hash_new_seed();
    return self;
}

void hash_destroy(struct hash **self)
{
    if (*self != NULL) {
        hash_destroy(&(*self)->old);
        if ((*self)->mask != 0) {
            chore_free((*self)->slots, ((*self)->mask + 1) * sizeof(struct hash_slot));
        }
        MEM_FREE(*self);
    }
}

void hash_destroy_all(struct hash **self)
{
    HASH_EACH (void, value, *self) {
        mem_free(value);
    }
    hash_destroy(self);
}

size_t hash_count(const struct hash *self)
{
    return self->count + (self->old != NULL ? self->old->count : 0);
}

static struct hash_slot *hash_find(const struct hash *self, struct span key, uint64_t code)
{
    for (size_t i = code & self->mask;; i = (i + 1) & self->mask) {
        struct hash_slot *slot = &self->slots[i];
        if (slot->value != NULL && slot->code == code && span_equal(slot->key, key)) {
            return slot;
        }
        if (hash_slot_is_free(slot)) {
            return NULL;
        }
    }
}

/* Find the slot for a key that is not in the table: a tombstone or a free slot. */
static struct hash_slot *hash_place(struct hash *self, uint64_t code)
{
    size_t i = code & self->mask;
    while (self->slots[i].value != NULL) {
        i = (i + 1) & self->mask;
    }
    if (hash_slot_is_free(&self->slots[i])) {
        self->used++;
    }
    return &self->slots[i];
}

/* Empty so many slots of the old table, if there is one. */
static void hash_move(struct hash *self, size_t slots)
{
    for (; self->old != NULL && slots != 0; slots--) {
        struct hash_slot *slot = &self->old->slots[self->emptied++];
        if (slot->value != NULL) {
            *hash_place(self, slot->code) = *slot;
            *slot = (struct hash_slot){.code = 1};
            self->count++;
            self->old->count--;
        }
        if (self->old->count == 0) {
            hash_destroy(&self->old);
        }
    }
}

static void hash_rebuild(struct hash *self, size_t slots)
{
    hash_move(self, SIZE_MAX);
    size_t capacity = hash_capacity_for(self->count);
    self->old = mem_copy(self, sizeof(*self));
    self->slots = MEM_NEW_ARRAY(capacity, struct hash_slot);
    self->mask = capacity - 1;
    self->count = self->used = self->emptied = 0;
    hash_move(self, slots);
}

static inline struct hash_slot *hash_find_anywhere(const struct hash *self, struct span key,
                                                   uint64_t code)
{
    struct hash_slot *slot = hash_find(self, key, code);
    return slot == NULL && self->old != NULL ? hash_find(self->old, key, code) : slot;
}

void *hash_get(const struct hash *self, struct span key)
{
    const struct hash_slot *slot = hash_find_anywhere(self, key, hash_bytes(key, self->seed));
    return slot != NULL ? slot->value : NULL;
}

void *hash_put(struct hash *self, struct span key, void *value)
{
    INVARIANT(value != NULL);
    uint64_t code = hash_bytes(key, self->seed);
    struct hash_slot *slot = hash_find_anywhere(self, key, code);
    if (slot != NULL) {
        void *before = slot->value;
        slot->key = key; /* the old key points into the old value */
        slot->value = value;
        return before;
    }
    hash_move(self, HASH_SLOTS_PER_PUT);
    if (hash_is_full(self->used + hash_count(self) - self->count, self->mask + 1)) {
        hash_rebuild(self, HASH_SLOTS_AT_ONCE);
    }
    *hash_place(self, code) = (struct hash_slot){key, code, value};
    self->count++;
    return NULL;
}

void *hash_remove(struct hash *self, struct span key)
{
    struct hash_slot *slot = hash_find(self, key, hash_bytes(key, self->seed));
    if (slot == NULL) {
        return self->old != NULL ? hash_remove(self->old, key) : NULL;
    }
    void *before = slot->value;
    size_t i = (size_t) (slot - self->slots);
    *slot = (struct hash_slot){.code = 1};
    self->count--;
    if (hash_slot_is_free(&self->slots[(i + 1) & self->mask])) {
        /* The next slot is free, so this tombstone and those right before it are not needed. */
        while (self->slots[i].value == NULL && self->slots[i].code == 1) {
            self->slots[i].code = 0;
            self->used--;
            i = (i - 1) & self->mask;
        }
    }
    return before;
}

void *hash_next(const struct hash *self, size_t *cursor)
{
    size_t old_slots = self != NULL && self->old != NULL ? self->old->mask + 1 : 0;
    while (self != NULL && *cursor <= old_slots + self->mask) {
        size_t at = (*cursor)++;
        void *value =
            at < old_slots ? self->old->slots[at].value : self->slots[at - old_slots].value;
        if (value != NULL) {
            return value;
        }
    }
    return NULL;
}

bool hash_shrink(struct hash *self)
{
    if (!hash_is_sparse(hash_count(self), self->mask + 1)) {
        return false;
    }
    hash_rebuild(self, SIZE_MAX);
    return true;
}

size_t hash_memory(const struct hash *self)
{
    return sizeof(*self) + (self->mask + 1) * sizeof(struct hash_slot) +
           (self->old != NULL ? hash_memory(self->old) : 0);
}

/* --- tables with 64-bit numbers as keys: the same algorithm, with the key in the slot --- */

/* A slot without a value is free (key 0) or a tombstone of a removed entry (key 1). */
struct hash64_slot {
    uint64_t key;
    void *value;
};

struct hash64 {
    struct hash64_slot *slots;
    size_t mask;
    size_t count;
    size_t used;
    uint64_t seed;
    uint64_t factor;
    size_t base; /* cursors of hash64_resume below it are from tables that are gone */
    struct hash64 *old;
    size_t emptied;
};

static inline bool hash64_slot_is_free(const struct hash64_slot *slot)
{
    return slot->value == NULL && slot->key == 0;
}

static inline size_t hash64_home(const struct hash64 *self, uint64_t key)
{
    return hash_fold(key ^ self->seed, self->factor) & self->mask;
}

struct hash64 *hash64_new(void)
{
    static struct hash64_slot always_free;
    struct hash64 *self = MEM_NEW(struct hash64);
    self->slots = &always_free;
    self->seed = hash_new_seed();
    self->factor = hash_new_seed() | UINT64_C(0x8000000000000001);
    return self;
}

void hash64_destroy(struct hash64 **self)
{
    if (*self != NULL) {
        hash64_destroy(&(*self)->old);
        if ((*self)->mask != 0) {
            chore_free((*self)->slots, ((*self)->mask + 1) * sizeof(struct hash64_slot));
        }
        MEM_FREE(*self);
    }
}

void hash64_destroy_all(struct hash64 **self)
{
    HASH64_EACH (void, value, *self) {
        mem_free(value);
    }
    hash64_destroy(self);
}

size_t hash64_count(const struct hash64 *self)
{
    return self->count + (self->old != NULL ? self->old->count : 0);
}

static inline struct hash64_slot *hash64_find(const struct hash64 *self, uint64_t key)
{
    for (size_t i = hash64_home(self, key);; i = (i + 1) & self->mask) {
        struct hash64_slot *slot = &self->slots[i];
        if (slot->key == key && slot->value != NULL) {
            return slot;
        }
        if (hash64_slot_is_free(slot)) {
            return NULL;
        }
    }
}

static struct hash64_slot *hash64_place(struct hash64 *self, uint64_t key)
{
    size_t i = hash64_home(self, key);
    while (self->slots[i].value != NULL) {
        i = (i + 1) & self->mask;
    }
    if (hash64_slot_is_free(&self->slots[i])) {
        self->used++;
    }
    return &self->slots[i];
}

/* Empty so many slots of the old table, if there is one. */
static void hash64_move(struct hash64 *self, size_t slots)
{
    for (; self->old != NULL && slots != 0; slots--) {
        struct hash64_slot *slot = &self->old->slots[self->emptied++];
        if (slot->value != NULL) {
            *hash64_place(self, slot->key) = *slot;
            *slot = (struct hash64_slot){.key = 1};
            self->count++;
            self->old->count--;
        }
        if (self->old->count == 0) {
            self->base += self->old->mask + 1;
            hash64_destroy(&self->old);
        }
    }
}

static void hash64_rebuild(struct hash64 *self, size_t slots)
{
    hash64_move(self, SIZE_MAX);
    size_t capacity = hash_capacity_for(self->count);
    self->old = mem_copy(self, sizeof(*self));
    self->slots = MEM_NEW_ARRAY(capacity, struct hash64_slot);
    self->mask = capacity - 1;
    self->count = self->used = self->emptied = 0;
    hash64_move(self, slots);
}

static inline struct hash64_slot *hash64_find_anywhere(const struct hash64 *self, uint64_t key)
{
    struct hash64_slot *slot = hash64_find(self, key);
    return slot == NULL && self->old != NULL ? hash64_find(self->old, key) : slot;
}

void *hash64_get(const struct hash64 *self, uint64_t key)
{
    const struct hash64_slot *slot = hash64_find_anywhere(self, key);
    return slot != NULL ? slot->value : NULL;
}

void *hash64_put(struct hash64 *self, uint64_t key, void *value)
{
    INVARIANT(value != NULL);
    struct hash64_slot *slot = hash64_find_anywhere(self, key);
    if (slot != NULL) {
        void *before = slot->value;
        slot->value = value;
        return before;
    }
    hash64_move(self, HASH_SLOTS_PER_PUT);
    if (hash_is_full(self->used + hash64_count(self) - self->count, self->mask + 1)) {
        hash64_rebuild(self, HASH_SLOTS_AT_ONCE);
    }
    *hash64_place(self, key) = (struct hash64_slot){key, value};
    self->count++;
    return NULL;
}

void *hash64_remove(struct hash64 *self, uint64_t key)
{
    struct hash64_slot *slot = hash64_find(self, key);
    if (slot == NULL) {
        return self->old != NULL ? hash64_remove(self->old, key) : NULL;
    }
    void *before = slot->value;
    size_t i = (size_t) (slot - self->slots);
    *slot = (struct hash64_slot){.key = 1};
    self->count--;
    if (hash64_slot_is_free(&self->slots[(i + 1) & self->mask])) {
        while (self->slots[i].value == NULL && self->slots[i].key == 1) {
            self->slots[i].key = 0;
            self->used--;
            i = (i - 1) & self->mask;
        }
    }
    return before;
}

void *hash64_next(const struct hash64 *self, size_t *cursor)
{
    size_t old_slots = self != NULL && self->old != NULL ? self->old->mask + 1 : 0;
    while (self != NULL && *cursor <= old_slots + self->mask) {
        size_t at = (*cursor)++;
        void *value =
            at < old_slots ? self->old->slots[at].value : self->slots[at - old_slots].value;
        if (value != NULL) {
            return value;
        }
    }
    return NULL;
}

void *hash64_resume(const struct hash64 *self, size_t *cursor)
{
    size_t slot = *cursor > self->base ? *cursor - self->base : 0;
    void *value = hash64_next(self, &slot);
    *cursor = self->base + slot;
    return value;
}

bool hash64_shrink(struct hash64 *self)
{
    if (!hash_is_sparse(hash64_count(self), self->mask + 1)) {
        return false;
    }
    hash64_rebuild(self, SIZE_MAX);
    return true;
}

size_t hash64_memory(const struct hash64 *self)
{
    return sizeof(*self) + (self->mask + 1) * sizeof(struct hash64_slot) +
           (self->old != NULL ? hash64_memory(self->old) : 0);
}
