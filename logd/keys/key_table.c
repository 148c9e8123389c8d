/* key_table: has 64 parts with open addressing. Each grows alone, so that growing takes little time
 * and memory at once. Its seeds are random: nobody can choose keys that collide. */
#include "logd/keys/key_table.h"

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/rand.h"

enum { PARTS = 64, SLOTS_MIN = 4 };

struct slot {
    uint64_t hash[2];
    uint64_t offset; /* 0: free */
};

struct part {
    struct slot *slots;
    uint32_t capacity;
    uint32_t count;
};

struct key_table {
    uint64_t seeds[2];
    uint64_t bytes;
    struct part parts[PARTS];
};

struct key_table *key_table_new(void)
{
    struct key_table *self = MEM_NEW(struct key_table);
    entropy_fill(self->seeds, sizeof(self->seeds));
    self->bytes = sizeof(*self);
    return self;
}

void key_table_destroy(struct key_table **self)
{
    for (size_t i = 0; *self != NULL && i < PARTS; i++) {
        mem_free((*self)->parts[i].slots);
    }
    MEM_FREE(*self);
}

static struct slot slot_of(const struct key_table *self, struct span key, uint64_t offset)
{
    return (struct slot){{hash_bytes(key, self->seeds[0]), hash_bytes(key, self->seeds[1])},
                         offset};
}

/* Returns the slot with this hash, or the free one where it belongs. One must be free. */
static struct slot *part_find(const struct part *self, const struct slot *wanted)
{
    size_t at = (size_t) ((wanted->hash[0] >> 32) * self->capacity >> 32);
    while (self->slots[at].offset != 0 && (self->slots[at].hash[0] != wanted->hash[0] ||
                                           self->slots[at].hash[1] != wanted->hash[1])) {
        at = at + 1 == self->capacity ? 0 : at + 1;
    }
    return &self->slots[at];
}

/* Move the keys into new slots, with room for half as many more. */
static bool part_rebuild(struct key_table *table, struct part *self)
{
    struct part next = {.count = self->count};
    next.capacity = SLOTS_MIN + next.count / 4 * 7 + next.count % 4 * 2;
    next.slots = mem_try_new_array(next.capacity, sizeof(struct slot));
    if (next.slots == NULL) {
        return false;
    }
    memset(next.slots, 0, next.capacity * sizeof(struct slot));
    for (uint32_t i = 0; i < self->capacity; i++) {
        if (self->slots[i].offset != 0) {
            *part_find(&next, &self->slots[i]) = self->slots[i];
        }
    }
    table->bytes += next.capacity * sizeof(struct slot);
    table->bytes -= self->capacity * sizeof(struct slot);
    mem_free(self->slots);
    *self = next;
    return true;
}

bool key_table_put(struct key_table *self, struct span key, uint64_t offset)
{
    struct slot wanted = slot_of(self, key, offset);
    struct part *part = &self->parts[wanted.hash[0] % PARTS];
    bool is_full = ((uint64_t) part->count + 1) * 7 > (uint64_t) part->capacity * 6;
    if (is_full && !part_rebuild(self, part)) {
        return false;
    }
    struct slot *slot = part_find(part, &wanted);
    part->count += slot->offset == 0;
    if (slot->offset < offset) {
        *slot = wanted;
    }
    return true;
}

uint64_t key_table_get(const struct key_table *self, struct span key)
{
    struct slot wanted = slot_of(self, key, 0);
    const struct part *part = &self->parts[wanted.hash[0] % PARTS];
    return part->capacity != 0 ? part_find(part, &wanted)->offset : 0;
}

uint64_t key_table_bytes(const struct key_table *self)
{
    return self->bytes;
}
