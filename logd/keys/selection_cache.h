/* selection_cache: keeps the selections that were costly to make. Readers come back for the next
 * page, and monitors repeat their questions. The least recently used selections are dropped. */
#ifndef LOGD_KEYS_SELECTION_CACHE_H
#define LOGD_KEYS_SELECTION_CACHE_H

#include "common/base/buf.h"
#include "common/base/list.h"
#include "logd/keys/selection.h"

struct cached_selection {
    struct selection selection;
    uint64_t work; /* that it took to make the selection */

    /* For last records: */
    uint64_t as_of; /* the selection is right for a stream that ends before this offset */
    /* The records that outdate others lie from `newer_first` to before `newer_end`. If such a
     * record is removed, an older record may be the last of its key again. */
    uint64_t newer_first;
    uint64_t newer_end;
    uint64_t newer_kept; /* how many kept records that range had */

    /* For a survey (selection.c): */
    struct buf next_key; /* the keys before this one are merged */
    uint32_t steps_due;  /* that queries take before they get results again */
    bool is_finished;

    /* Only for selection_cache.c: */
    struct buf name;
    struct list of_bucket;
    struct list of_use;
    uint64_t used_ms;
    uint64_t bytes;
};

/* Returns an empty selection, which is valid until the next call unless the cache is told to keep
 * it. */
struct cached_selection *selection_cache_new(struct selections *self);
/* Keep a new selection, or note that a kept one was used and may have grown. `name` is all that
 * the selection depends on; only a new selection needs it. Other selections may be dropped. */
void selection_cache_keep(struct selections *self, struct cached_selection *item, struct span name);
/* Returns the most recent selection of this name that has the offset `from`, or ends right before
 * it, and whose `as_of` is at most `end`. NULL: there is none. */
struct cached_selection *selection_cache_find(struct selections *self, struct span name,
                                              uint64_t from, uint64_t end);
void selection_cache_drop(struct selections *self, struct cached_selection *item);

#endif
