/* key_index: an array of records in order of offset, and slots with open addressing for the keys. A
 * removed record stays in the array until the array is full or mostly unused. Knows no stream. */
#include "logd/stream/key_index.h"

#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/search.h"

enum { BLOCK_RECORDS = 128, SPARE_MIN = 8, PREFETCH_RECORDS = 16 };

/* A slot has 1 + a position. Its other bits come from the hash, so a search seldom reads the record
 * of another key. */
#define POSITION_MASK ((UINT32_C(1) << 28) - 1)

struct key_hash key_hash(const uint64_t seeds[2], struct span key)
{
    uint64_t first = hash_bytes(key, seeds[0]);
    return (struct key_hash){
        {(uint32_t) (first >> 32), (uint32_t) first, (uint32_t) hash_bytes(key, seeds[1])}};
}

static bool has_hash(const struct key_record *record, struct key_hash hash)
{
    return record->has_key && memcmp(&record->hash, &hash, sizeof(hash)) == 0;
}

static size_t slot_count(size_t capacity)
{
    return capacity + capacity / 2;
}

void key_index_release(struct key_index *self)
{
    mem_free(self->records);
    mem_free(self->slots);
    mem_free(self->blocks_ms);
    *self = (struct key_index){0};
}

uint64_t key_index_bytes(const struct key_index *self)
{
    return self->capacity * sizeof(*self->records) +
           slot_count(self->capacity) * sizeof(*self->slots);
}

/* --- slots --- */

static size_t slot_home(const struct key_index *self, struct key_hash hash)
{
    return (size_t) ((uint64_t) hash.words[0] * slot_count(self->capacity) >> 32);
}

static size_t slot_after(const struct key_index *self, size_t at)
{
    return at + 1 == slot_count(self->capacity) ? 0 : at + 1;
}

static uint32_t slot_make(struct key_hash hash, uint32_t position)
{
    return (hash.words[1] & ~POSITION_MASK) | (position + 1);
}

static uint32_t slot_position(uint32_t slot)
{
    return (slot & POSITION_MASK) - 1;
}

/* The first slot from `at` on that is free or may have the key. */
static size_t slot_guess(const struct key_index *self, struct key_hash hash, size_t at)
{
    while (self->slots[at] != 0 && (self->slots[at] ^ hash.words[1]) > POSITION_MASK) {
        at = slot_after(self, at);
    }
    return at;
}

/* The key's slot, or the free one where it belongs. */
static size_t slot_find(const struct key_index *self, struct key_hash hash)
{
    size_t at = slot_guess(self, hash, slot_home(self, hash));
    while (self->slots[at] != 0 &&
           !has_hash(&self->records[slot_position(self->slots[at])], hash)) {
        at = slot_guess(self, hash, slot_after(self, at));
    }
    return at;
}

/* Give a slot to a key that has none. */
static void slot_fill(struct key_index *self, uint32_t position)
{
    size_t at = slot_home(self, self->records[position].hash);
    while (self->slots[at] != 0) {
        at = slot_after(self, at);
    }
    self->slots[at] = slot_make(self->records[position].hash, position);
}

static void slot_free(struct key_index *self, size_t at)
{
    self->slots[at] = 0;
    for (at = slot_after(self, at); self->slots[at] != 0; at = slot_after(self, at)) {
        uint32_t position = slot_position(self->slots[at]);
        self->slots[at] = 0;
        slot_fill(self, position);
    }
}

void key_index_prefetch(const struct key_index *self, const struct key_record *records,
                        size_t count)
{
    for (size_t i = 0; i < count && self->keys != 0; i++) {
        __builtin_prefetch(&self->slots[slot_home(self, records[i].hash)]);
    }
    for (size_t i = 0; i < count && self->keys != 0; i++) {
        struct key_hash hash = records[i].hash;
        uint32_t slot = self->slots[slot_guess(self, hash, slot_home(self, hash))];
        if (slot != 0) {
            __builtin_prefetch(&self->records[slot_position(slot)].offset);
            __builtin_prefetch(&self->records[slot_position(slot)].newer);
        }
    }
}

/* --- changing --- */

static void keep_earlier(uint64_t *earliest_ms, uint64_t at_ms)
{
    if (at_ms != 0 && (*earliest_ms == 0 || at_ms < *earliest_ms)) {
        *earliest_ms = at_ms;
    }
}

static void note_expiry(struct key_index *self, uint32_t position)
{
    keep_earlier(&self->blocks_ms[position / BLOCK_RECORDS], self->records[position].expires_ms);
    keep_earlier(&self->expires_ms, self->records[position].expires_ms);
}

/* Move the kept records to the front. The slots are then wrong. */
static void close_gaps(struct key_index *self)
{
    struct key_record *records = self->records;
    uint32_t to = 0;
    for (uint32_t from = 0; from < self->used; from++) {
        if (records[from].is_kept) {
            uint32_t newer = records[from].newer;
            records[records[from].older].newer = to;
            records[newer].older = to;
            records[to++] = records[from];
        }
    }
    self->used = to;
}

/* Leave room for a fifth more records. Without memory, there may be less room. */
static void rebuild(struct key_index *self)
{
    size_t capacity = self->kept + self->kept / 5 + SPARE_MIN;
    uint32_t *slots =
        capacity < POSITION_MASK ? mem_try_new_array(slot_count(capacity), sizeof(*slots)) : NULL;
    if (slots == NULL) {
        return;
    }
    if (self->used != self->kept) {
        close_gaps(self);
    }
    struct key_record *records = mem_try_resize(self->records, capacity, sizeof(*records));
    self->records = records != NULL ? records : self->records;
    self->capacity = records != NULL ? (uint32_t) capacity : self->used;
    mem_free(self->slots);
    mem_free(self->blocks_ms);
    self->slots = memset(slots, 0, slot_count(capacity) * sizeof(*slots));
    self->blocks_ms = MEM_NEW_ARRAY(capacity / BLOCK_RECORDS + 1, uint64_t);
    self->expires_ms = 0;
    for (uint32_t i = 0; i < self->used; i++) {
        if (i + PREFETCH_RECORDS < self->used) {
            __builtin_prefetch(&slots[slot_home(self, self->records[i + PREFETCH_RECORDS].hash)]);
        }
        if (self->records[i].is_newest) {
            slot_fill(self, i);
        }
        note_expiry(self, i);
    }
}

static struct key_sum *sum_of(struct key_index *self, const struct key_record *record)
{
    return !record->is_dead       ? &self->live
           : record->is_tombstone ? &self->dead_tombstones
                                  : &self->dead_values;
}

static void sum_add(struct key_index *self, const struct key_record *record)
{
    struct key_sum *sum = sum_of(self, record);
    sum->records++;
    sum->bytes += record->size;
}

static void sum_subtract(struct key_index *self, const struct key_record *record)
{
    struct key_sum *sum = sum_of(self, record);
    INVARIANT(sum->records != 0);
    sum->records--;
    sum->bytes -= record->size;
}

static void set_dead(struct key_index *self, const struct key_record *record, bool is_dead)
{
    sum_subtract(self, record);
    self->records[record - self->records].is_dead = is_dead;
    sum_add(self, record);
}

static void bury(struct key_index *self, const struct key_record *tombstone)
{
    const struct key_record *older = key_index_older(self, tombstone);
    if (tombstone->expires_ms == 0 && older != NULL && !older->is_dead) {
        return;
    }
    set_dead(self, tombstone, true);
    for (; older != NULL && !older->is_dead; older = key_index_older(self, older)) {
        set_dead(self, older, true);
    }
}

/* A tombstone that is removed alone gives its key the older values back. */
static void revive(struct key_index *self, const struct key_record *tombstone)
{
    const struct key_record *newer = key_index_newer(self, tombstone);
    const struct key_record *older =
        newer != NULL && newer->is_dead ? NULL : key_index_older(self, tombstone);
    for (; older != NULL && !older->is_tombstone; older = key_index_older(self, older)) {
        set_dead(self, older, false);
    }
}

static void remove_record(struct key_index *self, struct key_record *record)
{
    if (record->is_dead && record->is_tombstone) {
        revive(self, record);
    }
    sum_subtract(self, record);
    record->is_kept = false;
    self->kept--;
    self->kept_bytes -= record->size;
    if (!record->has_key) {
        return;
    }
    size_t slot = slot_find(self, record->hash);
    struct key_record *older = &self->records[record->older];
    older->newer = record->newer;
    self->records[record->newer].older = record->older;
    self->deleted_keys -= record->is_newest && record->is_tombstone;
    if (--self->records[slot_position(self->slots[slot])].count == 0) {
        self->keys--;
        slot_free(self, slot);
    } else if (record->is_newest) {
        older->is_newest = true;
        self->deleted_keys += older->is_tombstone;
        older->count = record->count;
        self->slots[slot] = slot_make(record->hash, record->older);
    }
}

static void link_newest(struct key_index *self, uint32_t position)
{
    struct key_record *record = &self->records[position];
    uint32_t *slot = &self->slots[slot_find(self, record->hash)];
    if (*slot != 0) {
        struct key_record *older = &self->records[slot_position(*slot)];
        record->count += older->count;
        record->older = slot_position(*slot);
        record->newer = older->newer;
        self->records[record->newer].older = position;
        older->newer = position;
        older->is_newest = false;
        self->deleted_keys -= older->is_tombstone;
    }
    self->keys += *slot == 0;
    self->deleted_keys += record->is_tombstone;
    *slot = slot_make(record->hash, position);
}

bool key_index_put(struct key_index *self, const struct key_record *record, uint64_t per_key,
                   struct offset_set *displaced)
{
    if (self->used == self->capacity) {
        rebuild(self);
    }
    if (self->used == self->capacity) {
        return false;
    }
    uint32_t position = self->used++;
    struct key_record *own = &self->records[position];
    *own = *record;
    own->is_kept = true;
    own->is_dead = false;
    own->is_newest = own->has_key;
    own->count = 1;
    own->older = own->newer = position;
    self->kept++;
    self->kept_bytes += own->size;
    sum_add(self, own);
    note_expiry(self, position);
    if (own->has_key) {
        link_newest(self, position);
    }
    uint64_t most = own->replaces ? 1 : per_key;
    while (most != 0 && own->count > most) {
        struct key_record *oldest = &self->records[own->newer];
        if (displaced != NULL) {
            offset_set_add(displaced, oldest->offset, oldest->offset);
        }
        remove_record(self, oldest);
    }
    if (own->is_tombstone && own->has_key) {
        bury(self, own);
    }
    return true;
}

static size_t position_of(const struct key_index *self, uint64_t from)
{
    size_t at;
    SEARCH_SORTED(at, self->used, self->records[at].offset < from);
    return at;
}

void key_index_remove(struct key_index *self, uint64_t first, uint64_t last)
{
    for (size_t at = position_of(self, first); at < self->used && self->records[at].offset <= last;
         at++) {
        if (self->records[at].is_kept) {
            remove_record(self, &self->records[at]);
        }
    }
    if (self->kept + SPARE_MIN < self->capacity / 2) {
        rebuild(self);
    }
}

/* --- finding --- */

static const struct key_record *kept_from(const struct key_index *self, size_t at)
{
    while (at < self->used && !self->records[at].is_kept) {
        at++;
    }
    return at < self->used ? &self->records[at] : NULL;
}

const struct key_record *key_index_at(const struct key_index *self, uint64_t from)
{
    return kept_from(self, position_of(self, from));
}

const struct key_record *key_index_next(const struct key_index *self, const struct key_record *of)
{
    return kept_from(self, (size_t) (of - self->records) + 1);
}

const struct key_record *key_index_newest(const struct key_index *self, struct key_hash hash)
{
    uint32_t found = self->keys != 0 ? self->slots[slot_find(self, hash)] : 0;
    return found != 0 ? &self->records[slot_position(found)] : NULL;
}

const struct key_record *key_index_newer(const struct key_index *self, const struct key_record *of)
{
    return self->records[of->newer].offset > of->offset ? &self->records[of->newer] : NULL;
}

const struct key_record *key_index_older(const struct key_index *self, const struct key_record *of)
{
    return self->records[of->older].offset < of->offset ? &self->records[of->older] : NULL;
}

const struct key_record *key_index_from(const struct key_index *self, struct key_hash hash,
                                        uint64_t from)
{
    const struct key_record *record = key_index_newest(self, hash);
    if (record == NULL || record->offset < from) {
        return NULL;
    }
    if (self->records[record->newer].offset >= from) {
        return &self->records[record->newer];
    }
    const struct key_record *there = &self->records[position_of(self, from)];
    if (there->is_kept && has_hash(there, hash)) {
        return there; /* a reader of a long history continues */
    }
    while (self->records[record->older].offset >= from) {
        record = &self->records[record->older];
    }
    return record;
}

uint64_t key_index_offset_after(const struct key_index *self, struct key_sum least)
{
    uint64_t offset = 0;
    struct key_sum passed = {0};
    for (const struct key_record *record = kept_from(self, 0);
         record != NULL && (passed.records < least.records || passed.bytes < least.bytes);
         record = key_index_next(self, record)) {
        if (!record->is_dead) {
            passed.records++;
            passed.bytes += record->size;
            offset = record->offset + 1;
        }
    }
    return offset;
}

void key_index_visit_expired(struct key_index *self, uint64_t now_ms, key_index_visit_fn *visit,
                             void *ud)
{
    bool goes_on = true;
    self->expires_ms = 0;
    for (uint32_t first = 0; first < self->used; first += BLOCK_RECORDS) {
        uint64_t *block_ms = &self->blocks_ms[first / BLOCK_RECORDS];
        if (!goes_on || *block_ms == 0 || *block_ms > now_ms) {
            keep_earlier(&self->expires_ms, *block_ms);
            continue;
        }
        *block_ms = 0;
        for (uint32_t i = first; i < first + BLOCK_RECORDS && i < self->used; i++) {
            const struct key_record *record = &self->records[i];
            if (record->is_kept && record->expires_ms != 0) {
                note_expiry(self, i);
                goes_on = goes_on && (record->expires_ms > now_ms || visit(ud, record));
            }
        }
    }
}
