/* draft: collects the keys of consecutive records in memory, until they become a summary. Pure. */
#ifndef LOGD_KEYS_DRAFT_H
#define LOGD_KEYS_DRAFT_H

#include "logd/keys/summary.h"

struct draft_record {
    uint32_t after; /* its offset minus the draft's first one */
    uint32_t key;
    uint32_t older; /* 1 + the index of the key's previous record; 0: none */
};

/* Begin with `first`, `end` and a random `seed`. The caller raises `end` and `record_bytes`. */
struct draft {
    uint64_t first;
    uint64_t end;
    uint64_t seed;
    uint64_t record_bytes;
    struct draft_record *records;
    size_t count;
    size_t capacity;
    struct draft_key *keys;
    size_t key_count;
    size_t key_capacity;
    uint32_t *slots; /* twice key_capacity; each is 0, or 1 + the index of a key */
    struct buf texts;
};
void draft_release(struct draft *self);
uint64_t draft_memory(const struct draft *self);
bool draft_is_full(const struct draft *self);

/* Offsets must rise. It folds the key, and ignores an empty one. */
void draft_add(struct draft *self, struct span key, uint64_t offset);
struct span draft_key(const struct draft *self, uint32_t key);
/* As summary_newest. */
uint64_t draft_newest(const struct draft *self, struct span key, const struct kept *kept);
/* Make the summary of the kept records, and release the draft. */
struct summary draft_finish(struct draft *self, const struct kept *kept);

#endif
