/* pattern_index: finds the patterns that match a name, without looking at all of them. No I/O. */
#ifndef COMMON_ACCESS_PATTERN_INDEX_H
#define COMMON_ACCESS_PATTERN_INDEX_H

#include "common/access/pattern.h"

struct pattern_index;
struct pattern_index *pattern_index_new(void);
void pattern_index_destroy(struct pattern_index **self); /* accepts NULL */

/* The pattern is borrowed until it is removed. Returns the key for removing it. */
uint64_t pattern_index_add(struct pattern_index *self, const struct pattern *pattern);
void pattern_index_remove(struct pattern_index *self, uint64_t key, const struct pattern *pattern);

/* Call `visit` at least once for each pattern that matches. `self` may be NULL. */
typedef void pattern_visit_fn(void *ud, const struct pattern *pattern);
void pattern_index_find(const struct pattern_index *self, struct span name, pattern_visit_fn *visit,
                        void *ud);

#endif
