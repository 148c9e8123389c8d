/* key_shapes: matches a key with thousands of matchers of a filter (key_filter.h), in a time that
 * does not depend on their number. `#` may only be a matcher's last word.
 *
 * Matchers have the same *shape* if they have as many words, and the same wildcards in the same
 * places. For each shape, the key gets these wildcards, and is then looked up among the matchers. */
#ifndef COMMON_BASE_KEY_SHAPES_H
#define COMMON_BASE_KEY_SHAPES_H

#include "common/base/hash.h"

enum { KEY_SHAPES_MAX = 64, KEY_MATCHER_SIZE_MAX = 4096 };

/* Zeroed, it has no matchers. It borrows their bytes. */
struct key_shapes {
    struct hash *matchers;
    struct span examples[KEY_SHAPES_MAX]; /* a matcher of each shape that has a wildcard */
    size_t count;
};

/* Only count the shape of a valid matcher. Returns false if there are too many. */
bool key_shapes_note(struct key_shapes *self, struct span matcher);
/* Add a matcher for whose shape there is room. */
void key_shapes_add(struct key_shapes *self, struct span matcher);
void key_shapes_release(struct key_shapes *self);

bool key_shapes_match(const struct key_shapes *self, struct span key);

#endif
