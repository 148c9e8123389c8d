/* matcher_signs: a sign is something that a topic must have for a matcher to match it. It is stored
 * as a 64-bit key made of keyed hashes, so that nobody can choose topics or matchers whose keys
 * collide. Rare collisions do no harm, because matchers that are found are tested exactly.
 *
 * The signs of a matcher:
 *   without `#`   a word at a certain place, and the number of words
 *   with one `#`  a word at a certain place from the left or from the right
 *   with more     words in a row, anywhere; a word somewhere before another one, or at a certain
 *                 distance; and words at places before the first and after the last `#`
 *   all           the minimum number of words; whether the first word begins with `$`
 *
 * A matcher is stored under a single key, its anchor: its rarest sign, or the rarest two or three
 * together if many matchers share the rarest. This also helps if somebody
 * registers very many matchers that nearly match a topic. Their words that are in the topic become
 * common, so their anchors use the words that are not in the topic. */
#ifndef ROUTERD_MATCHER_SIGNS_H
#define ROUTERD_MATCHER_SIGNS_H

#include "routerd/matcher/text.h"

enum matcher_family {
    MATCHER_EXACT, /* words at places, and the number of words */
    MATCHER_LEFT,  /* words at places from the left */
    MATCHER_RIGHT, /* words at places from the right */
    MATCHER_RUN,   /* words that follow one another directly */
    MATCHER_ORDER, /* words in this order, anywhere in the topic */
    MATCHER_GAP,   /* two words at a certain distance; never an anchor */
    MATCHER_FAMILY_COUNT
};

enum { MATCHER_SIGNS_MAX = 16 };

/* Combine several signs to one key: matcher_key_begin, then a step for each sign, in the order of
 * the words. */
uint64_t matcher_key_begin(enum matcher_family family, size_t words);

static inline uint64_t matcher_key_step(uint64_t key, uint64_t sign)
{
    key = (key ^ sign) * UINT64_C(0x9e3779b97f4a7c15);
    return key ^ key >> 32;
}

/* The sign of a word at this place. */
static inline uint64_t matcher_sign_at(uint64_t hash, size_t place)
{
    return hash + (uint64_t) (place + 1) * UINT64_C(0xd1b54a32d192ed03);
}

uint64_t matcher_sign_least(size_t words);
uint64_t matcher_sign_free(void); /* sign: the first word does not begin with `$` */

/* Estimates how many matchers have a sign: never too few, sometimes too many. */
struct matcher_sketch;
struct matcher_sketch *matcher_sketch_new(size_t counters); /* `counters`: a power of two */
void matcher_sketch_destroy(struct matcher_sketch **self);
/* Add 1 or -1 to all signs of a matcher. */
void matcher_sketch_change(struct matcher_sketch *self, const struct matcher_pattern *pattern,
                           int by);
size_t matcher_sketch_counters(const struct matcher_sketch *self);

/* The family of a matcher: MATCHER_EXACT without `#`, MATCHER_LEFT with one, MATCHER_ORDER with
 * more. For MATCHER_LEFT, the anchor may be in MATCHER_RIGHT. For MATCHER_ORDER, it may be in
 * MATCHER_RUN. */
enum matcher_family matcher_pattern_family(const struct matcher_pattern *pattern);

/* An anchor: a key made of one or more signs. */
struct matcher_anchor {
    uint64_t key;
    enum matcher_family family;
    size_t signs; /* 1, 2 or 3; 0: the matcher has no literal word */
};

/* Combine the rarest signs of this family: `signs` of them, or all if there are fewer. */
struct matcher_anchor matcher_anchor_make(const struct matcher_pattern *pattern,
                                          const struct matcher_sketch *sketch,
                                          enum matcher_family family, size_t signs);
/* How common the rarest sign of this family is; UINT32_MAX: there is none. */
uint32_t matcher_rarest(const struct matcher_pattern *pattern, const struct matcher_sketch *sketch,
                        enum matcher_family family);

/* The signs to check before the exact test. Returns their number. */
size_t matcher_signs_list(const struct matcher_pattern *pattern,
                          uint64_t ret_signs[MATCHER_SIGNS_MAX]);

#endif
