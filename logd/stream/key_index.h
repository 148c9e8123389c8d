/* key_index: the kept records of a stream, by offset and by key. It stores only a hash of each key.
 * A zeroed struct is empty. Pointers to records are valid until the next change. The index grows,
 * shrinks and is freed in small steps.
 *
 * A tombstone is *dead*, and so are the older records that go when it expires. If it never expires
 * and follows a live record, it is a part of the key's history, and *live* like all other records.
 * So a dead record never follows a live one of its key. */
#ifndef LOGD_STREAM_KEY_INDEX_H
#define LOGD_STREAM_KEY_INDEX_H

#include "common/wire/offset_set.h"

enum { KEY_INDEX_RECORD_BYTES = 64 }; /* the usual memory for a record, with its spare room */

struct key_hash {
    uint32_t words[3];
};
/* The seeds must be random, so that nobody can choose keys that collide. */
struct key_hash key_hash(const uint64_t seeds[2], struct span key);

struct key_record {
    uint64_t offset;
    uint64_t expires_ms; /* 0: never */
    struct key_hash hash;
    uint32_t size;       /* as in batch_measure */
    uint16_t stored_kib; /* what reading it costs */
    bool has_key : 1;
    bool is_tombstone : 1;
    bool replaces : 1;
    bool is_schedule : 1; /* in a table of timers */
    /* The index sets the rest: */
    bool is_kept : 1;
    bool is_dead : 1;
    bool is_newest : 1; /* of its key */
    uint32_t count;     /* if it is the newest: the number of its key's records */
    uint32_t older;     /* the records of a key form a ring */
    uint32_t newer;
};

/* About how many bytes the record has in a batch. */
static inline uint32_t key_record_bytes(const struct key_record *self)
{
    uint32_t stored = (uint32_t) self->stored_kib << 10;
    return stored > self->size ? stored : self->size;
}

struct key_sum {
    uint64_t records;
    uint64_t bytes;
};

struct key_index {
    uint64_t keys;
    uint64_t deleted_keys; /* those whose newest record is a tombstone */
    uint64_t kept;
    uint64_t kept_bytes;
    uint64_t schedules;
    struct key_sum live; /* these three add up to the kept records */
    struct key_sum dead_values;
    struct key_sum dead_tombstones;
    uint64_t expires_ms; /* no record expires earlier; 0: none ever does */
    bool is_expiring;    /* the last round of expiry has left records for the next one */
    struct key_record *records;
    uint32_t used; /* includes records that are no longer kept */
    uint32_t capacity;
    struct key_block *blocks; /* what each 128 records contain, so that walks can skip them */
    /* A sweep moves the kept records to the front. These positions lie between those that it has
     * moved and the others. Both are 0 if there is no sweep. */
    uint32_t gap_first;
    uint32_t gap_end;
    struct key_part *parts; /* see key_slots.h */
    uint32_t part_count;
};
void key_index_release(struct key_index *self);
uint64_t key_index_bytes(const struct key_index *self);

/* Add a record with a higher offset than all others. Its key keeps `per_key` records (0: all). The
 * others move to `displaced`, which may be NULL. Returns false if there is no memory. */
bool key_index_put(struct key_index *self, const struct key_record *record, uint64_t per_key,
                   struct offset_set *displaced);
/* Putting a few dozen records is much faster after this. */
void key_index_prefetch(const struct key_index *self, const struct key_record *records,
                        size_t count);
void key_index_remove(struct key_index *self, uint64_t first, uint64_t last);
/* The same, but each record lowers *budget, and it stops at 0. Emptying the index costs nothing.
 * Returns the offset from which records are left to remove; last + 1 if none are. */
uint64_t key_index_remove_some(struct key_index *self, uint64_t first, uint64_t last,
                               uint64_t *budget);
/* Can memory of removed records be freed? key_index_tidy takes one step, and so do some puts. */
bool key_index_is_untidy(const struct key_index *self);
void key_index_tidy(struct key_index *self);

/* These return NULL if there is no such record. The first record from this offset on, and the one
 * after a record: */
const struct key_record *key_index_at(const struct key_index *self, uint64_t from);
const struct key_record *key_index_next(const struct key_index *self, const struct key_record *of);
/* The same among the records of one key: */
const struct key_record *key_index_from(const struct key_index *self, struct key_hash hash,
                                        uint64_t from);
const struct key_record *key_index_newer(const struct key_index *self, const struct key_record *of);
const struct key_record *key_index_older(const struct key_index *self, const struct key_record *of);
const struct key_record *key_index_newest(const struct key_index *self, struct key_hash hash);

/* The first dead record after `after`, which may be NULL. */
const struct key_record *key_index_next_dead(const struct key_index *self,
                                             const struct key_record *after, bool only_values);

/* The offset after the last record in this range that tells of a deleted key; 0: none does. */
uint64_t key_index_deletions_end(const struct key_index *self, uint64_t first, uint64_t last);
/* The offset after the oldest live records that together reach this number and this size. */
uint64_t key_index_offset_after(const struct key_index *self, struct key_sum least);

/* Visit the expired records, lowest offset first, until `visit` returns false. */
typedef bool key_index_visit_fn(void *ud, const struct key_record *record);
void key_index_visit_expired(struct key_index *self, uint64_t now_ms, key_index_visit_fn *visit,
                             void *ud);

#endif
