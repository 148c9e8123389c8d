/* matcher_index: the matchers with wildcards, each under one anchor (signs.h). A lookup
 * searches the anchors that the topic can satisfy, and tests the matchers found there. */
#ifndef ROUTERD_MATCHER_INDEX_H
#define ROUTERD_MATCHER_INDEX_H

#include "routerd/matcher/text.h"

/* A list of matchers. It keeps its memory for the next lookup. Zeroed memory is an empty list. */
struct matcher_found {
    struct matcher_text **texts;
    size_t count;
    size_t capacity;
};
void matcher_found_add(struct matcher_found *self, struct matcher_text *text);

struct matcher_index;
struct matcher_index *matcher_index_new(uint64_t seed);
/* Does not free the texts. */
void matcher_index_destroy(struct matcher_index **self);
/* borrows the text */
void matcher_index_add(struct matcher_index *self, struct matcher_text *text);
void matcher_index_remove(struct matcher_index *self, struct matcher_text *text);
/* Put each matching matcher into `found`, once. The topic must have been parsed with the same
 * seed. */
void matcher_index_find(struct matcher_index *self, const struct matcher_topic *topic,
                        struct matcher_found *found);

size_t matcher_index_count(const struct matcher_index *self);
/* Heap memory in bytes, without the texts. */
size_t matcher_index_memory(const struct matcher_index *self);
/* Work of all lookups so far: keys searched, groups of signs checked, matchers tested. */
uint64_t matcher_index_steps(const struct matcher_index *self);

#endif
