/* ids_hot: message IDs in memory, in the order they came: a queue with an index. An ID takes about
 * 40 bytes. IDs leave at the front (the oldest first), which costs almost nothing, or at the back
 * (if their records were not proposed). @thread loop */
#ifndef LOGD_IDS_HOT_H
#define LOGD_IDS_HOT_H

#include "logd/ids/key.h"

struct ids_entry {
    struct ids_key key;
    uint64_t payload; /* one of the hashes of its record: see ids_mark_repeats */
    uint64_t offset;  /* offset of the record; 0: the ID was forgotten */
    uint64_t ts_us;   /* when the window of this ID began */
};

struct ids_hot;
struct ids_hot *ids_hot_new(void);
void ids_hot_destroy(struct ids_hot **self); /* accepts NULL */

/* The number of IDs that can be found. */
uint64_t ids_hot_count(const struct ids_hot *self);
size_t ids_hot_memory(const struct ids_hot *self);

/* Prefetch the memory that ids_hot_find and ids_hot_put will read. First call ids_hot_prefetch for
 * all keys of a batch, then ids_hot_prefetch_entry, which reads what was prefetched. */
void ids_hot_prefetch(const struct ids_hot *self, const struct ids_key *key);
void ids_hot_prefetch_entry(const struct ids_hot *self, const struct ids_key *key);

/* Find the newest entry of this ID. */
bool ids_hot_find(const struct ids_hot *self, const struct ids_key *key,
                  struct ids_entry *ret_entry);
/* Append an entry. Times seldom decrease. An older entry of the same ID is hidden until ids_hot_cut
 * removes this one. */
void ids_hot_put(struct ids_hot *self, const struct ids_entry *entry);
/* Remove an ID wherever it is in the queue. Returns true if it was found. */
bool ids_hot_remove(struct ids_hot *self, const struct ids_key *key);

/* The place after the newest entry. */
uint64_t ids_hot_end(const struct ids_hot *self);
/* Remove all entries that were added since ids_hot_end returned `end`. */
void ids_hot_cut(struct ids_hot *self, uint64_t end);

/* Get the oldest entry. Returns false if there is none. */
bool ids_hot_first(struct ids_hot *self, struct ids_entry *ret_entry);
void ids_hot_pop(struct ids_hot *self);
void ids_hot_clear(struct ids_hot *self);

/* Visit entries from the oldest on: start with *cursor = 0. The entry's place is *cursor - 1
 * afterwards. */
bool ids_hot_next(const struct ids_hot *self, uint64_t *cursor, struct ids_entry *ret_entry);
/* Visit the queue in pieces of some thousand entries: start with *end = 0. Afterwards, *end is the
 * place after the piece. The bounds may be too wide. */
struct ids_bounds {
    uint64_t lowest, highest; /* offsets */
    uint64_t oldest_us, newest_us;
};
bool ids_hot_next_bounds(const struct ids_hot *self, uint64_t *end, struct ids_bounds *ret_bounds);
/* Remove all entries before `place`. */
void ids_hot_pop_to(struct ids_hot *self, uint64_t place);

#endif
