/* key_index: an array of records in order of offset. A removed record stays in it until a sweep
 * comes by. The system resizes a large array without copying it. Knows no stream. */
#include "logd/stream/key_index.h"

#include "common/base/chore.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "logd/stream/key_slots.h"

enum {
    BLOCK_RECORDS = 128,
    SPARE_MIN = 8,
    PREFETCH_RECORDS = 16,
    /* With these three, at most about a fifth of the used positions have removed records. */
    SWEEP_RECORDS = 8 * BLOCK_RECORDS, /* in one step */
    PUTS_PER_STEP = 64,
    KEPT_PER_REMOVED = 6,   /* with fewer, a put begins a sweep */
    SHRINK_RECORDS = 32768, /* in one step */
};

enum kind { KIND_DEAD_VALUE, KIND_DEAD_TOMBSTONE, KIND_LIVE_TOMBSTONE, KIND_LIVE_VALUE };

struct key_block {
    uint64_t expires_ms; /* as that of the index */
    uint64_t live_bytes;
    uint32_t counts; /* of the kept records: one byte for each kind */
};

/* Masks for these counts. */
#define KINDS(kind)     (UINT32_C(0xff) << 8 * (kind))
#define KINDS_DEAD      (KINDS(KIND_DEAD_VALUE) | KINDS(KIND_DEAD_TOMBSTONE))
#define KINDS_TOMBSTONE (KINDS(KIND_DEAD_TOMBSTONE) | KINDS(KIND_LIVE_TOMBSTONE))
#define KINDS_ALL       UINT32_MAX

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

void key_index_release(struct key_index *self)
{
    chore_free(self->records, self->capacity * sizeof(*self->records));
    mem_free(self->blocks);
    key_slots_release(self);
    *self = (struct key_index){0};
}

uint64_t key_index_bytes(const struct key_index *self)
{
    return self->capacity * sizeof(*self->records) + key_slots_bytes(self);
}

void key_index_prefetch(const struct key_index *self, const struct key_record *records,
                        size_t count)
{
    for (size_t i = 0; i < count; i++) {
        key_slots_prefetch(self, &records[i].hash);
    }
    for (size_t i = 0; i < count; i++) {
        key_slots_prefetch_record(self, &records[i].hash);
    }
}

/* For a walk that changes the slots of the records that it passes. */
static void prefetch_ahead(const struct key_index *self, size_t at)
{
    if (at + PREFETCH_RECORDS < self->used && self->records[at + PREFETCH_RECORDS].is_kept) {
        key_slots_prefetch(self, &self->records[at + PREFETCH_RECORDS].hash);
    }
}

static uint32_t position_at(const struct key_index *self, const struct key_record *record)
{
    return (uint32_t) (record - self->records);
}

/* --- blocks --- */

/* What the record adds to the counts of its block. */
static uint32_t count_of(const struct key_record *record)
{
    static const enum kind kinds[2][2] = {{KIND_LIVE_VALUE, KIND_LIVE_TOMBSTONE},
                                          {KIND_DEAD_VALUE, KIND_DEAD_TOMBSTONE}};
    return UINT32_C(1) << 8 * kinds[record->is_dead][record->is_tombstone];
}

static void keep_earlier(uint64_t *earliest_ms, uint64_t at_ms)
{
    if (at_ms != 0 && (*earliest_ms == 0 || at_ms < *earliest_ms)) {
        *earliest_ms = at_ms;
    }
}

static inline void block_add(struct key_index *self, uint32_t position)
{
    const struct key_record *record = &self->records[position];
    struct key_block *block = &self->blocks[position / BLOCK_RECORDS];
    block->counts += count_of(record);
    block->live_bytes += record->is_dead ? 0 : record->size;
    keep_earlier(&block->expires_ms, record->expires_ms);
}

static inline void block_subtract(struct key_index *self, uint32_t position)
{
    const struct key_record *record = &self->records[position];
    struct key_block *block = &self->blocks[position / BLOCK_RECORDS];
    block->counts -= count_of(record);
    block->live_bytes -= record->is_dead ? 0 : record->size;
    block->expires_ms = block->counts != 0 ? block->expires_ms : 0;
}

/* The first kept record of these kinds from this position on, or NULL. */
static struct key_record *find_from(const struct key_index *self, size_t at, uint32_t kinds)
{
    for (; at < self->used; at++) {
        if ((self->blocks[at / BLOCK_RECORDS].counts & kinds) == 0) {
            at |= BLOCK_RECORDS - 1;
        } else if (self->records[at].is_kept && (count_of(&self->records[at]) & kinds) != 0) {
            return &self->records[at];
        }
    }
    return NULL;
}

/* The first position outside the gap whose offset is not lower. */
static size_t position_of(const struct key_index *self, uint64_t from)
{
    bool is_moved = self->gap_first != 0 && self->records[self->gap_first - 1].offset >= from;
    size_t first = is_moved ? 0 : self->gap_end;
    size_t count = is_moved ? self->gap_first : self->used - first;
    /* Offsets rise by at least 1. Where few are missing, that leaves few positions to search. */
    if (count != 0 && self->records[first].offset <= from &&
        from <= self->records[first + count - 1].offset) {
        size_t least =
            count - 1 - min_u64(count - 1, self->records[first + count - 1].offset - from);
        size_t most = min_u64(count - 1, from - self->records[first].offset);
        INVARIANT(least <= most);
        first += least;
        count = most - least;
    }
    size_t at;
    SEARCH_SORTED(at, count, self->records[first + at].offset < from);
    return first + at;
}

/* --- memory --- */

static size_t block_count(size_t capacity)
{
    return (capacity + BLOCK_RECORDS - 1) / BLOCK_RECORDS;
}

static size_t capacity_for(size_t used)
{
    return min_u64(used + used / 8 + SPARE_MIN, KEY_POSITIONS);
}

/* Without memory, it does not grow. */
static void resize(struct key_index *self, size_t capacity)
{
    struct key_record *records = mem_try_resize(self->records, capacity, sizeof(*records));
    if (records == NULL && capacity > self->capacity) {
        return;
    }
    self->records = records != NULL ? records : self->records;
    self->blocks = mem_resize(self->blocks, block_count(capacity), sizeof(*self->blocks));
    for (size_t i = block_count(self->capacity); i < block_count(capacity); i++) {
        self->blocks[i] = (struct key_block){0};
    }
    self->capacity = (uint32_t) capacity;
}

/* Move the kept records of the block that begins at `first`. Returns the position after them. */
static uint32_t sweep_block(struct key_index *self, uint32_t first, uint32_t to)
{
    _Static_assert((int) BLOCK_RECORDS <= KEY_MOVES_MAX, "the slots of a block move together");
    struct key_record *records = self->records;
    uint32_t end = (uint32_t) min_u64(first + BLOCK_RECORDS, self->used);
    uint32_t from[BLOCK_RECORDS] = {0};
    uint32_t count = 0;
    for (uint32_t at = first; at < end; at++) {
        from[count] = at;
        count += records[at].is_kept;
    }
    if (to + count == end) {
        return end; /* there is no gap yet */
    }
    self->blocks[first / BLOCK_RECORDS] = (struct key_block){0};
    for (uint32_t i = 0; i < count; i++) {
        uint32_t at = to + i;
        if (from[i] + BLOCK_RECORDS < self->used) {
            __builtin_prefetch(&records[from[i] + BLOCK_RECORDS].count, 1);
            __builtin_prefetch(&records[at + BLOCK_RECORDS], 1);
        }
        struct key_record record = records[from[i]];
        records[from[i]].is_kept = false;
        records[at] = record;
        if (record.newer == from[i]) {
            records[at].older = records[at].newer = at;
        } else {
            records[record.older].newer = records[record.newer].older = at;
        }
        block_add(self, at);
    }
    key_slots_move(self, from, to, count);
    return to + count;
}

static void sweep_step(struct key_index *self)
{
    uint32_t end = (uint32_t) min_u64(self->gap_end + SWEEP_RECORDS, self->used);
    uint32_t to = self->gap_first;
    for (uint32_t first = self->gap_end; first < end; first += BLOCK_RECORDS) {
        to = sweep_block(self, first, to);
    }
    if (end == self->used) {
        self->used = to;
        to = end = 0;
    }
    self->gap_first = to;
    self->gap_end = end;
}

static bool needs_sweep(const struct key_index *self, uint64_t kept_per_removed)
{
    return self->gap_end != 0 ||
           self->used - self->kept >= self->kept / kept_per_removed + SPARE_MIN;
}

static bool is_too_large(const struct key_index *self)
{
    return capacity_for(self->used) + self->used / 4 + SPARE_MIN < self->capacity;
}

static void tidy(struct key_index *self, uint64_t kept_per_removed)
{
    if (needs_sweep(self, kept_per_removed)) {
        sweep_step(self);
    } else if (is_too_large(self)) {
        resize(self,
               self->capacity - min_u64(self->capacity - capacity_for(self->used), SHRINK_RECORDS));
    }
}

bool key_index_is_untidy(const struct key_index *self)
{
    return needs_sweep(self, 2) || is_too_large(self);
}

void key_index_tidy(struct key_index *self)
{
    tidy(self, 2);
}

/* --- changing --- */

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
    block_add(self, position_at(self, record));
}

static void sum_subtract(struct key_index *self, const struct key_record *record)
{
    struct key_sum *sum = sum_of(self, record);
    INVARIANT(sum->records != 0);
    sum->records--;
    sum->bytes -= record->size;
    block_subtract(self, position_at(self, record));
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
    self->schedules -= record->is_schedule;
    self->kept_bytes -= record->size;
    if (!record->has_key) {
        return;
    }
    struct key_record *newest = record->is_newest ? record : key_slots_get(self, record->hash);
    struct key_record *older = &self->records[record->older];
    older->newer = record->newer;
    self->records[record->newer].older = record->older;
    self->deleted_keys -= record->is_newest && record->is_tombstone;
    if (--newest->count == 0) {
        key_slots_remove(self, position_at(self, record));
    } else if (record->is_newest) {
        older->is_newest = true;
        self->deleted_keys += older->is_tombstone;
        older->count = record->count;
        key_slots_move(self, (uint32_t[]){position_at(self, record)}, record->older, 1);
    }
}

static void link_newest(struct key_index *self, uint32_t position)
{
    struct key_record *record = &self->records[position];
    struct key_record *older = key_slots_put(self, position);
    if (older != NULL) {
        record->count += older->count;
        record->older = position_at(self, older);
        record->newer = older->newer;
        self->records[record->newer].older = position;
        older->newer = position;
        older->is_newest = false;
        self->deleted_keys -= older->is_tombstone;
    }
    self->deleted_keys += record->is_tombstone;
}

bool key_index_put(struct key_index *self, const struct key_record *record, uint64_t per_key,
                   struct offset_set *displaced)
{
    if (self->used == self->capacity || self->used % PUTS_PER_STEP == 0) {
        tidy(self, KEPT_PER_REMOVED);
    }
    if (self->used == self->capacity) {
        resize(self, capacity_for(self->used));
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
    self->schedules += own->is_schedule;
    self->kept_bytes += own->size;
    sum_add(self, own);
    keep_earlier(&self->expires_ms, own->expires_ms);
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

uint64_t key_index_remove_some(struct key_index *self, uint64_t first, uint64_t last,
                               uint64_t *budget)
{
    if (self->used != 0 && first <= self->records[0].offset &&
        last >= self->records[self->used - 1].offset) {
        bool is_expiring = self->is_expiring;
        key_index_release(self);
        self->is_expiring = is_expiring;
        return last + 1;
    }
    struct key_record *record = find_from(self, position_of(self, first), KINDS_ALL);
    for (; record != NULL && record->offset <= last; --*budget) {
        if (*budget == 0) {
            return record->offset;
        }
        size_t at = position_at(self, record);
        prefetch_ahead(self, at);
        remove_record(self, record);
        record = record->offset < last ? find_from(self, at + 1, KINDS_ALL) : NULL;
    }
    return last + 1;
}

void key_index_remove(struct key_index *self, uint64_t first, uint64_t last)
{
    uint64_t budget = UINT64_MAX;
    (void) key_index_remove_some(self, first, last, &budget); /* none is left */
}

/* --- finding --- */

const struct key_record *key_index_at(const struct key_index *self, uint64_t from)
{
    return find_from(self, position_of(self, from), KINDS_ALL);
}

const struct key_record *key_index_next(const struct key_index *self, const struct key_record *of)
{
    return find_from(self, position_at(self, of) + 1, KINDS_ALL);
}

const struct key_record *key_index_next_dead(const struct key_index *self,
                                             const struct key_record *after, bool only_values)
{
    return find_from(self, after != NULL ? position_at(self, after) + 1 : 0,
                     only_values ? KINDS(KIND_DEAD_VALUE) : KINDS_DEAD);
}

const struct key_record *key_index_newest(const struct key_index *self, struct key_hash hash)
{
    return key_slots_get(self, hash);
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

uint64_t key_index_deletions_end(const struct key_index *self, uint64_t first, uint64_t last)
{
    size_t lowest = position_of(self, first);
    for (size_t at = position_of(self, last + 1); at-- > lowest;) {
        const struct key_record *record = &self->records[at];
        if ((self->blocks[at / BLOCK_RECORDS].counts & KINDS_TOMBSTONE) == 0) {
            at -= at % BLOCK_RECORDS;
        } else if (record->is_kept && record->is_tombstone && record->is_newest) {
            return record->offset + 1;
        }
    }
    return 0;
}

static bool reaches(struct key_sum sum, struct key_sum least)
{
    return sum.records >= least.records && sum.bytes >= least.bytes;
}

uint64_t key_index_offset_after(const struct key_index *self, struct key_sum least)
{
    struct key_sum passed = {0};
    size_t at = 0;
    least = reaches(self->live, least) ? least : self->live;
    for (; at < self->used; at += BLOCK_RECORDS) {
        const struct key_block *block = &self->blocks[at / BLOCK_RECORDS];
        struct key_sum with = {passed.records + (block->counts >> 8 * KIND_LIVE_VALUE & 0xff) +
                                   (block->counts >> 8 * KIND_LIVE_TOMBSTONE & 0xff),
                               passed.bytes + block->live_bytes};
        if (reaches(with, least)) {
            break;
        }
        passed = with;
    }
    uint64_t offset = 0;
    for (; at < self->used && !reaches(passed, least); at++) {
        const struct key_record *record = &self->records[at];
        if (record->is_kept && !record->is_dead) {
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
        uint64_t *block_ms = &self->blocks[first / BLOCK_RECORDS].expires_ms;
        if (!goes_on || *block_ms == 0 || *block_ms > now_ms) {
            keep_earlier(&self->expires_ms, *block_ms);
            continue;
        }
        *block_ms = 0;
        for (uint32_t i = first; i < first + BLOCK_RECORDS && i < self->used; i++) {
            const struct key_record *record = &self->records[i];
            if (record->is_kept && record->expires_ms != 0) {
                keep_earlier(block_ms, record->expires_ms);
                keep_earlier(&self->expires_ms, record->expires_ms);
                goes_on = goes_on && (record->expires_ms > now_ms || visit(ud, record));
            }
        }
    }
}
