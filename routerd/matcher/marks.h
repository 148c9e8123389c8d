/* matcher_marks: the signs of one topic, as a set of 16-bit codes. Two signs may have the same
 * code. Then fewer matchers are ruled out, but never one that could match. */
#ifndef ROUTERD_MATCHER_MARKS_H
#define ROUTERD_MATCHER_MARKS_H

#include "routerd/matcher/signs.h"
#include "routerd/matcher/text.h"

/* Returns bits of the sign that the sketch does not use to choose a counter. So two signs with the
 * same counter usually have different codes. A rare sign can then rule out matchers although it
 * shares its counter with a common sign. */
static inline uint16_t matcher_code_of(uint64_t sign)
{
    return (uint16_t) (sign >> 32);
}

enum {
    MATCHER_MARK_WORDS = (1 << 16) / 64,
    /* The largest number of marks of a topic: 2 for "does not begin with `$`", up to 17 for the
     * number of words, 3 for each word at its place, and 3 for each pair of words: their order,
     * their distance, and the words from the first to the second. */
    MATCHER_MARKED_MAX =
        2 + 17 + 3 * TOPIC_WORDS_MAX + 3 * TOPIC_WORDS_MAX * (TOPIC_WORDS_MAX - 1) / 2,
};

/* Zeroed memory has no marks. */
struct matcher_marks {
    uint64_t bits[MATCHER_MARK_WORDS];
    bool has_family[MATCHER_FAMILY_COUNT];
    size_t count;
    uint16_t codes[MATCHER_MARKED_MAX]; /* set codes, to clear them again */
};

/* Set the marks that matchers of this family may need, unless they are set. */
void matcher_marks_set(struct matcher_marks *self, const struct matcher_topic *topic,
                       enum matcher_family family);
void matcher_marks_clear(struct matcher_marks *self);

/* Returns all bits if the mark is missing, else 0. */
static inline uint64_t matcher_marks_lack(const struct matcher_marks *self, uint16_t code)
{
    return (self->bits[code / 64] >> (code % 64) & 1) - 1;
}

#endif
