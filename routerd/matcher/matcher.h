/* matcher: finds which of very many matchers match a topic. It is the index of one exchange: valid
 * matchers (topic.h), each with any number of holders. Holders are 64-bit values chosen by the
 * caller. A holder may have several matchers, and is found only once.
 *
 * Matchers without wildcards are found by a hash lookup of the topic. The others are not in a trie,
 * because `*` and `#` would double the paths through it. Instead, each is stored under one key made
 * of its one to three rarest words (signs.h), and a lookup searches the keys of all combinations of
 * one to three words of the topic. Matchers with the same key are in blocks of 64, and are ruled
 * out together by words that the topic lacks (bucket.h). The remaining ones are tested exactly.
 *
 * A lookup of a topic of n words takes at most this many steps, whatever the matchers are (tested):
 *
 *     1 + 5 K + 48 B + E
 *
 *     K  combinations of one to three words: n + n(n-1)/2 + n(n-1)(n-2)/6, at most 696
 *     B  blocks of up to 64 matchers under those keys
 *     E  exact tests: one for each matcher in these blocks that no sign rules out
 *
 * A step takes a few nanoseconds, an exact test up to a hundred. 200,000 matchers that were chosen
 * to nearly match cause a few thousand steps (docs/internals/ephemeral.md). E is large only for
 * matchers with several `#` that differ in little more than the order of their words.
 *
 * Memory: at most 200 bytes per holder beyond the text, for a million matchers with one holder
 * each. @thread loop */
#ifndef ROUTERD_MATCHER_MATCHER_H
#define ROUTERD_MATCHER_MATCHER_H

#include "common/base/span.h"

struct matcher;
/* Use a random `seed` if topics come from outside, so that nobody can cause hash collisions. */
struct matcher *matcher_new(uint64_t seed);
void matcher_destroy(struct matcher **self);

/* Add a holder to this matcher. Returns false if it was added before. */
bool matcher_add(struct matcher *self, struct span text, uint64_t holder);
/* Remove the holder. Returns false if it was not there. */
bool matcher_remove(struct matcher *self, struct span text, uint64_t holder);

/* Called once for each holder with a matcher for this topic, in any order. It must not add or
 * remove matchers. The topic must be valid. */
typedef void matcher_found_fn(void *ud, uint64_t holder);
void matcher_find(struct matcher *self, struct span topic, matcher_found_fn *found, void *ud);

/* The number of (matcher, holder) pairs, the number of different matchers, and the heap memory in
 * bytes. */
uint64_t matcher_count(const struct matcher *self);
uint64_t matcher_texts(const struct matcher *self);
uint64_t matcher_bytes(const struct matcher *self);
/* Work of all lookups so far, to check the bound above. */
uint64_t matcher_steps(const struct matcher *self);

#endif
