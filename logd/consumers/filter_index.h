/* filter_index: finds the key filters that may match a key, without looking at the others.
 *
 * Each matcher is stored under a hash of its literal words, among its first eight and before any
 * `#`. A key is looked up once for each arrangement of such words that some matcher has. A long
 * filter (key_filter.h) counts as one matcher without literal words, so every key finds it. */
#ifndef LOGD_CONSUMERS_FILTER_INDEX_H
#define LOGD_CONSUMERS_FILTER_INDEX_H

#include "common/base/key_filter.h"

struct filter_index;
struct filter_place; /* of one filter in an index */

struct filter_index *filter_index_new(void);
void filter_index_destroy(struct filter_index **self); /* the index must be empty, or NULL */

/* `filter` must not be NULL, and is not needed afterwards. filter_index_find reports `owner`. */
struct filter_place *filter_index_add(struct filter_index *self, const struct key_filter *filter,
                                      void *owner);
void filter_index_remove(struct filter_index *self, struct filter_place **place);

/* Returns false to stop. Must not change the index. */
typedef bool filter_found_fn(void *ud, void *owner);
/* Call `found` at least once for each filter that matches the key, and perhaps for other filters.
 * Returns false if `found` has stopped the search. `self` may be NULL. */
bool filter_index_find(const struct filter_index *self, struct span key, filter_found_fn *found,
                       void *ud);

#endif
