/* key_slots: many small tables with open addressing, called parts. Each is rebuilt alone. Their
 * number follows the keys: one part after the other is split in two (linear hashing), so they also
 * fill up at different times. Owns the parts and the number of keys. Never changes a record. */
#include "logd/stream/key_slots.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"

enum { PART_KEYS = 4096, SLOTS_MIN = 8, PREFETCH_SLOTS = 32 };
enum { PADDING_SLOTS = 3 }; /* always 0; key_slots_move looks at several slots without a branch */

/* A slot has 1 + a position. Its other bits come from the hash, so a search seldom reads the record
 * of another key. A search ends at a slot with 0, and passes one that a key has left. */
#define POSITION_MASK ((uint32_t) KEY_POSITIONS)
#define SLOT_LEFT     (POSITION_MASK + 1)

struct key_part {
    uint32_t *slots;
    uint32_t capacity;
    uint32_t keys;
    uint32_t taken; /* the slots that are not 0 */
};

void key_slots_release(struct key_index *self)
{
    for (size_t i = 0; i < self->part_count; i++) {
        mem_free(self->parts[i].slots);
    }
    mem_free(self->parts);
}

uint64_t key_slots_bytes(const struct key_index *self)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < self->part_count; i++) {
        bytes += self->parts[i].capacity * sizeof(uint32_t);
    }
    return bytes;
}

/* --- finding --- */

static uint32_t highest_bit(uint32_t number)
{
    return UINT32_C(1) << (31 - __builtin_clz(number));
}

static inline struct key_part *part_of(const struct key_index *self, const struct key_hash *hash)
{
    uint32_t bit = highest_bit(self->part_count);
    uint32_t number = hash->words[2] & (2 * bit - 1);
    return &self->parts[number - bit * (number >= self->part_count)];
}

static uint32_t *slot_home(const struct key_part *part, const struct key_hash *hash)
{
    return &part->slots[(uint64_t) hash->words[0] * part->capacity >> 32];
}

static uint32_t *slot_after(const struct key_part *part, uint32_t *slot)
{
    return slot + 1 == part->slots + part->capacity ? part->slots : slot + 1;
}

static uint32_t slot_make(const struct key_hash *hash, uint32_t position)
{
    return (hash->words[1] & ~POSITION_MASK) | (position + 1);
}

static struct key_record *slot_record(const struct key_index *self, uint32_t slot)
{
    return &self->records[(slot & POSITION_MASK) - 1];
}

/* The first slot from this one on that is 0 or may have the key. */
static uint32_t *slot_guess(const struct key_part *part, const struct key_hash *hash,
                            uint32_t *slot)
{
    while (*slot != 0 && ((*slot ^ hash->words[1]) > POSITION_MASK || *slot == SLOT_LEFT)) {
        slot = slot_after(part, slot);
    }
    return slot;
}

/* The key's slot, or the free one where it belongs. */
static uint32_t *slot_find(const struct key_index *self, const struct key_part *part,
                           const struct key_hash *hash)
{
    uint32_t *slot = slot_guess(part, hash, slot_home(part, hash));
    while (*slot != 0 && memcmp(&slot_record(self, *slot)->hash, hash, sizeof(*hash)) != 0) {
        slot = slot_guess(part, hash, slot_after(part, slot));
    }
    return slot;
}

/* The first slot with this value on the key's way. There must be one. */
static inline uint32_t *slot_with(const struct key_part *part, const struct key_hash *hash,
                                  uint32_t value)
{
    uint32_t *slot = slot_home(part, hash);
    while (*slot != value) {
        INVARIANT(*slot != 0);
        slot = slot_after(part, slot);
    }
    return slot;
}

struct key_record *key_slots_get(const struct key_index *self, struct key_hash hash)
{
    uint32_t slot = self->keys != 0 ? *slot_find(self, part_of(self, &hash), &hash) : 0;
    return slot != 0 ? slot_record(self, slot) : NULL;
}

void key_slots_prefetch(const struct key_index *self, const struct key_hash *hash)
{
    if (self->keys != 0) {
        __builtin_prefetch(slot_home(part_of(self, hash), hash));
    }
}

void key_slots_prefetch_record(const struct key_index *self, const struct key_hash *hash)
{
    if (self->keys == 0) {
        return;
    }
    const struct key_part *part = part_of(self, hash);
    uint32_t slot = *slot_guess(part, hash, slot_home(part, hash));
    if (slot != 0) {
        __builtin_prefetch(&slot_record(self, slot)->offset);
        __builtin_prefetch(&slot_record(self, slot)->newer);
    }
}

/* --- growing and shrinking --- */

static struct key_part part_for(uint32_t keys)
{
    uint32_t capacity = keys * 9 / 5 + SLOTS_MIN;
    return (struct key_part){.slots = MEM_NEW_ARRAY(capacity + PADDING_SLOTS, uint32_t),
                             .capacity = capacity};
}

/* Give the keys of a former part to the present ones, and free it. */
static void part_dissolve(struct key_index *self, struct key_part old)
{
    size_t count = 0;
    for (size_t i = 0; i < old.capacity; i++) {
        old.slots[count] = old.slots[i];
        count += (old.slots[i] & POSITION_MASK) != 0;
    }
    INVARIANT(count == old.keys);
    for (size_t i = 0; i < count; i++) {
        if (i + PREFETCH_SLOTS < count) {
            __builtin_prefetch(&slot_record(self, old.slots[i + PREFETCH_SLOTS])->hash);
        }
        const struct key_hash *hash = &slot_record(self, old.slots[i])->hash;
        struct key_part *part = part_of(self, hash);
        *slot_with(part, hash, 0) = old.slots[i];
        part->keys++;
        part->taken++;
        INVARIANT(part->taken < part->capacity); /* a random hash splits a part about evenly */
    }
    mem_free(old.slots);
}

static void part_rebuild(struct key_index *self, struct key_part *part, uint32_t keys)
{
    struct key_part old = *part;
    *part = part_for(keys);
    part_dissolve(self, old);
}

/* The part that has the keys of the next new one. */
static struct key_part *part_to_split(const struct key_index *self)
{
    return &self->parts[self->part_count - highest_bit(self->part_count)];
}

static void parts_split(struct key_index *self)
{
    self->parts = mem_resize(self->parts, self->part_count + 1, sizeof(*self->parts));
    struct key_part *part = part_to_split(self);
    uint32_t keys = part->keys * 3 / 4; /* so each half has room until it is split itself */
    self->parts[self->part_count++] = part_for(keys);
    part_rebuild(self, part, keys);
}

static void parts_join(struct key_index *self)
{
    struct key_part last = self->parts[--self->part_count];
    struct key_part *part = part_to_split(self);
    part_rebuild(self, part, part->keys + last.keys);
    part_dissolve(self, last);
}

/* --- changing --- */

struct key_record *key_slots_put(struct key_index *self, uint32_t position)
{
    if (self->part_count == 0) {
        self->parts = MEM_NEW(struct key_part);
        self->parts[self->part_count++] = part_for(0);
    }
    const struct key_hash *hash = &self->records[position].hash;
    struct key_part *part = part_of(self, hash);
    uint32_t *slot = slot_find(self, part, hash);
    uint32_t previous = *slot;
    *slot = slot_make(hash, position);
    if (previous != 0) {
        return slot_record(self, previous);
    }
    part->keys++;
    if (++part->taken > part->capacity * 4 / 5) {
        part_rebuild(self, part, part->keys);
    }
    if (++self->keys > (uint64_t) self->part_count * PART_KEYS) {
        parts_split(self);
    }
    return NULL;
}

/* In three loops, so that the processor fetches many slots at once. */
void key_slots_move(struct key_index *self, const uint32_t *from, uint32_t to, uint32_t count)
{
    const struct key_record *records = &self->records[to];
    uint32_t *homes[KEY_MOVES_MAX];
    INVARIANT(count <= KEY_MOVES_MAX);
    if (self->keys == 0) {
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        homes[i] = slot_home(part_of(self, &records[i].hash), &records[i].hash);
    }
    for (uint32_t i = 0; i < count; i++) {
        __builtin_prefetch(homes[i], 1);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (records[i].is_newest) {
            const struct key_hash *hash = &records[i].hash;
            uint32_t value = slot_make(hash, from[i]);
            uint32_t *slot = homes[i];
            slot += (slot[1] == value) + 2 * (slot[2] == value) + 3 * (slot[3] == value);
            slot = *slot == value ? slot : slot_with(part_of(self, hash), hash, value);
            *slot = slot_make(hash, to + i);
        }
    }
}

void key_slots_remove(struct key_index *self, uint32_t position)
{
    const struct key_hash *hash = &self->records[position].hash;
    struct key_part *part = part_of(self, hash);
    *slot_with(part, hash, slot_make(hash, position)) = SLOT_LEFT;
    part->keys--;
    if (--self->keys < (uint64_t) (self->part_count - 1) * PART_KEYS / 2) {
        parts_join(self);
    } else if (part->keys + SLOTS_MIN < part->capacity / 5) {
        part_rebuild(self, part, part->keys);
    }
}
