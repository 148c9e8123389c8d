/* draft: see the header. Each published record with a key may pass here, so it must allocate
 * nothing for a single one. */
#include "logd/keys/draft.h"

#include <stdlib.h>

#include "common/base/bytes.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    FULL_KEYS = 15000, /* sorting them holds up the loop */
    FULL_RECORDS = 60000,
    FULL_TEXT_BYTES = 512 << 10,
    FULL_RECORD_BYTES = 16 << 20, /* after a crash, a search may have to read them */
    PREFETCH_KEYS = 8,
};

struct draft_key {
    uint32_t at; /* in `texts` */
    uint32_t size;
    uint32_t hash;
    uint32_t newest; /* like draft_record.older */
};

void draft_release(struct draft *self)
{
    mem_free(self->records);
    mem_free(self->keys);
    mem_free(self->slots);
    buf_release(&self->texts);
    *self = (struct draft){0};
}

uint64_t draft_memory(const struct draft *self)
{
    return self->capacity * sizeof(*self->records) + self->texts.capacity +
           self->key_capacity * (sizeof(*self->keys) + 2 * sizeof(*self->slots));
}

bool draft_is_full(const struct draft *self)
{
    return self->key_count >= FULL_KEYS || self->count >= FULL_RECORDS ||
           self->texts.size >= FULL_TEXT_BYTES || self->record_bytes >= FULL_RECORD_BYTES;
}

struct span draft_key(const struct draft *self, uint32_t key)
{
    return span_make(self->texts.data + self->keys[key].at, self->keys[key].size);
}

/* The key's slot, or the free one where it belongs. */
static uint32_t *slot_of(const struct draft *self, struct span key, uint32_t hash)
{
    for (size_t at = hash;; at++) {
        uint32_t *slot = &self->slots[at & (2 * self->key_capacity - 1)];
        if (*slot == 0 ||
            (self->keys[*slot - 1].hash == hash && span_equal(draft_key(self, *slot - 1), key))) {
            return slot;
        }
    }
}

static void grow_keys(struct draft *self)
{
    MEM_GROW(self->keys, self->key_count, self->key_capacity, 4);
    mem_free(self->slots);
    self->slots = MEM_NEW_ARRAY(2 * self->key_capacity, uint32_t);
    for (uint32_t i = 0; i < self->key_count; i++) {
        *slot_of(self, draft_key(self, i), self->keys[i].hash) = i + 1;
    }
}

void draft_add(struct draft *self, struct span key, uint64_t offset)
{
    INVARIANT(offset - self->first < SUMMARY_OFFSETS_MAX);
    uint8_t room[SUMMARY_KEY_BYTES];
    if (key.size == 0) {
        return;
    }
    if (self->key_count == self->key_capacity) {
        grow_keys(self);
    }
    key = summary_fold(key, room);
    uint32_t hash = (uint32_t) hash_bytes(key, self->seed);
    uint32_t *slot = slot_of(self, key, hash);
    if (*slot == 0) {
        self->keys[self->key_count++] =
            (struct draft_key){(uint32_t) self->texts.size, (uint32_t) key.size, hash, 0};
        *slot = (uint32_t) self->key_count;
        buf_append(&self->texts, key);
    }
    struct draft_key *own = &self->keys[*slot - 1];
    MEM_GROW(self->records, self->count, self->capacity, 4);
    self->records[self->count++] =
        (struct draft_record){(uint32_t) (offset - self->first), *slot - 1, own->newest};
    own->newest = (uint32_t) self->count;
}

uint64_t draft_newest(const struct draft *self, struct span key, const struct kept *kept)
{
    uint32_t slot =
        self->count != 0 ? *slot_of(self, key, (uint32_t) hash_bytes(key, self->seed)) : 0;
    for (uint32_t at = slot != 0 ? self->keys[slot - 1].newest : 0; at != 0;
         at = self->records[at - 1].older) {
        uint64_t offset = self->first + self->records[at - 1].after;
        if (offset < kept->first || kept_has(kept, offset)) {
            return offset < kept->first ? 0 : offset;
        }
    }
    return 0;
}

struct sorted {
    uint64_t start; /* eight bytes of the key, after those that all keys share */
    uint32_t key;
    uint32_t newest; /* the key's */
};

static int compare_sorted(const void *a, const void *b, void *ud)
{
    const struct sorted *one = a;
    const struct sorted *other = b;
    return span_compare(draft_key(ud, one->key), draft_key(ud, other->key));
}

/* Sort by `start` alone: a radix sort, from the lowest byte up. Takes the array, and returns the
 * sorted array. */
static struct sorted *sort_starts(struct sorted *items, size_t count)
{
    struct sorted *spare = MEM_NEW_ARRAY(count + 1, struct sorted);
    uint64_t differing = 0;
    for (size_t i = 0; i < count; i++) {
        differing |= items[i].start ^ items[0].start;
    }
    for (unsigned shift = 0; shift < 64; shift += 8) {
        if ((uint8_t) (differing >> shift) == 0) {
            continue;
        }
        uint32_t places[UINT8_MAX + 2] = {0};
        for (size_t i = 0; i < count; i++) {
            places[(uint8_t) (items[i].start >> shift) + 1]++;
        }
        for (size_t byte = 1; byte <= UINT8_MAX; byte++) {
            places[byte] += places[byte - 1];
        }
        for (size_t i = 0; i < count; i++) {
            spare[places[(uint8_t) (items[i].start >> shift)]++] = items[i];
        }
        struct sorted *done = spare;
        spare = items;
        items = done;
    }
    mem_free(spare);
    return items;
}

static struct sorted *sort_keys(struct draft *self)
{
    struct sorted *sorted = MEM_NEW_ARRAY(self->key_count + 1, struct sorted);
    struct span shared = self->key_count != 0 ? draft_key(self, 0) : span_of("");
    for (uint32_t i = 0; i < self->key_count; i++) {
        while (!span_begins_with(draft_key(self, i), shared)) {
            shared.size--;
        }
    }
    for (uint32_t i = 0; i < self->key_count; i++) {
        struct span own = span_after(draft_key(self, i), shared.size);
        uint8_t start[8] = {0};
        span_copy(start, span_make(own.data, min_u64(own.size, sizeof(start))));
        sorted[i] = (struct sorted){bytes_get_big_u64(start), i, self->keys[i].newest};
    }
    sorted = sort_starts(sorted, self->key_count);
    for (size_t first = 0, end = 1; first < self->key_count; first = end++) {
        while (end < self->key_count && sorted[end].start == sorted[first].start) {
            end++;
        }
        if (end - first > 1) {
            qsort_r(sorted + first, end - first, sizeof(*sorted), compare_sorted, self);
        }
    }
    return sorted;
}

struct summary draft_finish(struct draft *self, const struct kept *kept)
{
    struct summary made = {
        .first = self->first, .end = self->end, .record_bytes = self->record_bytes};
    struct summary_writer writer = {.made = &made};
    struct sorted *sorted = sort_keys(self);
    uint32_t *stack = MEM_NEW_ARRAY(self->count + 1, uint32_t);
    for (size_t i = 0; i < self->key_count; i++) {
        size_t count = 0;
        if (i + PREFETCH_KEYS < self->key_count) { /* sorted keys are scattered in memory */
            __builtin_prefetch(&self->keys[sorted[i + PREFETCH_KEYS].key]);
            __builtin_prefetch(&self->records[sorted[i + PREFETCH_KEYS].newest - 1]);
        }
        for (uint32_t at = sorted[i].newest; at != 0; at = self->records[at - 1].older) {
            stack[count] = self->records[at - 1].after;
            count += kept_has(kept, self->first + stack[count]);
        }
        while (count != 0) {
            summary_add(&writer, draft_key(self, sorted[i].key), self->first + stack[--count]);
        }
    }
    summary_finish(&writer);
    mem_free(stack);
    mem_free(sorted);
    draft_release(self);
    return made;
}
