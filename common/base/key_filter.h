/* key_filter: chooses records by their keys. A filter is text: matchers with commas
 * between them, of which a key must match one. Spaces around a matcher do not count. Keys and
 * matchers are split at dots into words of any bytes, also empty ones. In a matcher, `*` stands for
 * exactly one word and `#` for any number of words. An absent key has no words. `$` is not
 * special. */
#ifndef COMMON_BASE_KEY_FILTER_H
#define COMMON_BASE_KEY_FILTER_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/span.h"

enum { KEY_FILTER_SIZE_MAX = 256 << 10 };
/* A filter beyond one of these limits is *long*. In a long one,
 * the last two limits still hold for the matchers that have `#` before their last word. */
enum { SHORT_FILTER_SIZE = 1024, SHORT_FILTER_MATCHERS = 16, SHORT_MATCHER_WORDS = 16 };
/* What the filters of a stream's groups may have together, if each exceeds SHORT_FILTER_SIZE. */
enum { STREAM_FILTERS_SIZE_MAX = 4 << 20 };

enum { KEY_READ_SIZE_MAX = 4096 }; /* longest key that a read may name */

struct key_filter;

/* Returns NULL if the text is a valid filter or empty, otherwise a short reason for people. */
const char *key_filter_check(struct span text);
bool key_filter_is_long(struct span text);

/* The text must be valid; it is copied. If it is empty, the result is NULL: no filter. */
struct key_filter *key_filter_new(struct span text);
void key_filter_destroy(struct key_filter **self);
/* Borrowed; empty for NULL. */
struct span key_filter_text(const struct key_filter *self);

/* NULL matches every key. The time does not grow with the number of matchers. */
bool key_filter_matches(const struct key_filter *self, struct span key);

#endif
