/* hash: keyed hashing, and tables with open addressing. A table owns its slots, never the values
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

/* --- the algorithm of both kinds of tables --- */

/* `code` is the key itself in a table of numbers, and the key's hash in a table of byte keys. A
 * slot without a value is free (code 0) or a tombstone of a removed entry (code 1). */
struct slot {
    uint64_t code;
    void *value;
};

struct keyed_slot {
    struct slot slot;
    struct span key;
};

/* Functions take the size of a slot as `width`. It is a constant where they are inlined. */
enum width { NUMBERS = sizeof(struct slot), KEYS = sizeof(struct keyed_slot) };

struct table {
    void *slots;
    size_t mask;  /* the capacity minus 1 */
    size_t count; /* slots with a value */
    size_t used;  /* slots with a value or a tombstone */
    uint64_t seed;
    struct table *old; /* NULL: none. Its entries are not in `count` */
    union {
        size_t base;    /* cursors of hash64_resume below it are from tables that are gone */
        size_t emptied; /* in an old table: so many of its first slots have no value */
    };
};

struct hash {
    struct table table;
};

struct hash64 {
    struct table table;
};

static inline struct slot *slot_at(const struct table *self, enum width width, size_t index)
{
    return (void *) ((uint8_t *) self->slots + index * width);
}

static inline bool slot_is_free(const struct slot *slot)
{
    return slot->value == NULL && slot->code == 0;
}

/* The index at which the search for this code begins. */
static inline size_t table_home(const struct table *self, enum width width, uint64_t code)
{
    uint64_t factor = (self->seed << 32 | self->seed >> 32) | UINT64_C(0x8000000000000001);
    return (width == KEYS ? code : hash_fold(code ^ self->seed, factor)) & self->mask;
}

static struct table table_empty(void)
{
    static struct keyed_slot always_free;
    return (struct table){.slots = &always_free, .seed = hash_new_seed()};
}

/* Free the slots, and the old table. */
static void table_release(struct table *self, enum width width)
{
    if (self->old != NULL) {
        table_release(self->old, width);
        MEM_FREE(self->old);
    }
    if (self->mask != 0) {
        chore_free(self->slots, (self->mask + 1) * width);
    }
}

static size_t table_count(const struct table *self)
{
    return self->count + (self->old != NULL ? self->old->count : 0);
}

/* Search this table, but not its old one. `key` counts only in a table of byte keys. */
static inline struct slot *table_find_here(const struct table *self, enum width width,
                                           uint64_t code, struct span key)
{
    for (size_t i = table_home(self, width, code);; i = (i + 1) & self->mask) {
        struct slot *slot = slot_at(self, width, i);
        if (slot->code == code && slot->value != NULL &&
            (width == NUMBERS || span_equal(((struct keyed_slot *) slot)->key, key))) {
            return slot;
        }
        if (slot_is_free(slot)) {
            return NULL;
        }
    }
}

static inline struct slot *table_find(const struct table *self, enum width width, uint64_t code,
                                      struct span key)
{
    struct slot *slot = table_find_here(self, width, code, key);
    return slot == NULL && self->old != NULL ? table_find_here(self->old, width, code, key) : slot;
}

/* Take a tombstone or a free slot for an entry that is not in the table. The caller fills it. */
static inline struct slot *table_place(struct table *self, enum width width, uint64_t code)
{
    size_t i = table_home(self, width, code);
    while (slot_at(self, width, i)->value != NULL) {
        i = (i + 1) & self->mask;
    }
    self->used += slot_is_free(slot_at(self, width, i));
    self->count++;
    return slot_at(self, width, i);
}

/* Empty so many slots of the old table, if there is one. */
static inline void table_move(struct table *self, enum width width, size_t slots)
{
    for (; self->old != NULL && slots != 0; slots--) {
        struct slot *slot = slot_at(self->old, width, self->old->emptied++);
        if (slot->value != NULL) {
            memcpy(table_place(self, width, slot->code), slot, width);
            *slot = (struct slot){.code = 1};
            self->old->count--;
        }
        if (self->old->count == 0) {
            self->base += self->old->mask + 1;
            table_release(self->old, width);
            MEM_FREE(self->old);
        }
    }
}

/* Begin to move all entries into new slots, and empty so many of the old slots now. */
static void table_rebuild(struct table *self, enum width width, size_t slots)
{
    table_move(self, width, SIZE_MAX);
    size_t capacity = hash_capacity_for(self->count);
    self->old = mem_copy(self, sizeof(*self));
    self->slots = width == KEYS ? (void *) MEM_NEW_ARRAY(capacity, struct keyed_slot)
                                : MEM_NEW_ARRAY(capacity, struct slot);
    self->mask = capacity - 1;
    self->count = self->used = self->old->emptied = 0;
    table_move(self, width, slots);
}

static inline void *table_put(struct table *self, enum width width, uint64_t code, struct span key,
                              void *value)
{
    INVARIANT(value != NULL);
    struct slot *slot = table_find(self, width, code, key);
    void *before = slot != NULL ? slot->value : NULL;
    if (slot == NULL) {
        table_move(self, width, HASH_SLOTS_PER_PUT);
        if (hash_is_full(self->used + table_count(self) - self->count, self->mask + 1)) {
            table_rebuild(self, width, HASH_SLOTS_AT_ONCE);
        }
        slot = table_place(self, width, code);
    }
    *slot = (struct slot){code, value};
    if (width == KEYS) {
        ((struct keyed_slot *) slot)->key = key; /* an old key points into the old value */
    }
    return before;
}

static inline void *table_remove(struct table *self, enum width width, uint64_t code,
                                 struct span key)
{
    struct slot *slot = table_find_here(self, width, code, key);
    if (slot == NULL && self->old != NULL) {
        self = self->old;
        slot = table_find_here(self, width, code, key);
    }
    if (slot == NULL) {
        return NULL;
    }
    void *before = slot->value;
    size_t i = (size_t) ((uint8_t *) slot - (uint8_t *) self->slots) / width;
    *slot = (struct slot){.code = 1};
    self->count--;
    if (slot_is_free(slot_at(self, width, (i + 1) & self->mask))) {
        /* The next slot is free, so this tombstone and those right before it are not needed. */
        while (slot->value == NULL && slot->code == 1) {
            slot->code = 0;
            self->used--;
            i = (i - 1) & self->mask;
            slot = slot_at(self, width, i);
        }
    }
    return before;
}

/* The cursor counts the slots of the old table first. */
static inline void *table_next(const struct table *self, enum width width, size_t *cursor)
{
    size_t old_slots = self->old != NULL ? self->old->mask + 1 : 0;
    while (*cursor <= old_slots + self->mask) {
        size_t at = (*cursor)++;
        const struct slot *slot =
            at < old_slots ? slot_at(self->old, width, at) : slot_at(self, width, at - old_slots);
        if (slot->value != NULL) {
            return slot->value;
        }
    }
    return NULL;
}

static bool table_shrink(struct table *self, enum width width)
{
    if (!hash_is_sparse(table_count(self), self->mask + 1)) {
        return false;
    }
    table_rebuild(self, width, SIZE_MAX);
    return true;
}

static size_t table_memory(const struct table *self, enum width width)
{
    return sizeof(*self) + (self->mask + 1) * width +
           (self->old != NULL ? table_memory(self->old, width) : 0);
}

/* --- tables with byte keys --- */

struct hash *hash_new(void)
{
    struct hash *self = MEM_NEW(struct hash);
    self->table = table_empty();
    return self;
}

void hash_destroy(struct hash **self)
{
    if (*self != NULL) {
        table_release(&(*self)->table, KEYS);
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
    return table_count(&self->table);
}

void *hash_get(const struct hash *self, struct span key)
{
    const struct slot *slot =
        table_find(&self->table, KEYS, hash_bytes(key, self->table.seed), key);
    return slot != NULL ? slot->value : NULL;
}

void *hash_put(struct hash *self, struct span key, void *value)
{
    return table_put(&self->table, KEYS, hash_bytes(key, self->table.seed), key, value);
}

void *hash_remove(struct hash *self, struct span key)
{
    return table_remove(&self->table, KEYS, hash_bytes(key, self->table.seed), key);
}

void *hash_next(const struct hash *self, size_t *cursor)
{
    return self != NULL ? table_next(&self->table, KEYS, cursor) : NULL;
}

bool hash_shrink(struct hash *self)
{
    return table_shrink(&self->table, KEYS);
}

size_t hash_memory(const struct hash *self)
{
    return table_memory(&self->table, KEYS);
}

/* --- tables with 64-bit numbers as keys --- */

struct hash64 *hash64_new(void)
{
    struct hash64 *self = MEM_NEW(struct hash64);
    self->table = table_empty();
    return self;
}

void hash64_destroy(struct hash64 **self)
{
    if (*self != NULL) {
        table_release(&(*self)->table, NUMBERS);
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
    return table_count(&self->table);
}

void *hash64_get(const struct hash64 *self, uint64_t key)
{
    const struct slot *slot = table_find(&self->table, NUMBERS, key, (struct span){0});
    return slot != NULL ? slot->value : NULL;
}

void *hash64_put(struct hash64 *self, uint64_t key, void *value)
{
    return table_put(&self->table, NUMBERS, key, (struct span){0}, value);
}

void *hash64_remove(struct hash64 *self, uint64_t key)
{
    return table_remove(&self->table, NUMBERS, key, (struct span){0});
}

void *hash64_next(const struct hash64 *self, size_t *cursor)
{
    return self != NULL ? table_next(&self->table, NUMBERS, cursor) : NULL;
}

void *hash64_resume(const struct hash64 *self, size_t *cursor)
{
    size_t base = self->table.base;
    size_t slot = *cursor > base ? *cursor - base : 0;
    void *value = hash64_next(self, &slot);
    *cursor = base + slot;
    return value;
}

bool hash64_shrink(struct hash64 *self)
{
    return table_shrink(&self->table, NUMBERS);
}

size_t hash64_memory(const struct hash64 *self)
{
    return table_memory(&self->table, NUMBERS);
}
