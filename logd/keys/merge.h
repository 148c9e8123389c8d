/* merge: visits the keys of several summaries in sorted order, each key once. This finds the last
 * records of all keys in a single pass. Pure. */
#ifndef LOGD_KEYS_MERGE_H
#define LOGD_KEYS_MERGE_H

#include "common/base/heap.h"
#include "logd/keys/summary.h"

struct merge {
    struct heap sources; /* the summaries that have entries left, by their next keys */
    struct kept kept;
    uint64_t entries; /* the work so far; an entry with many offsets counts as several */

    /* The result of merge_next: */
    struct span key;
    uint64_t newest; /* the key's last kept record; 0: none */
    bool has_older;  /* the key may have other kept records */
    uint8_t key_bytes[SUMMARY_KEY_BYTES + 1];
};

void merge_init(struct merge *self, struct kept kept);
void merge_release(struct merge *self);
/* Add the keys of a summary that are not before `from`. The summary is borrowed. */
void merge_add(struct merge *self, struct summary *summary, struct span from);
/* Go to the next key. Returns false at the end. A broken summary ends early. */
bool merge_next(struct merge *self);
/* Returns the `from` with which a new merge goes on after the current key. */
struct span merge_rest(struct merge *self);

#endif
