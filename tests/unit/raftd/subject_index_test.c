/* The index of subjects, against a comparison of all pairs. */
#include "raftd/spec/subject_index.h"

#include "common/base/buf.h"
#include "common/base/rand.h"
#include "common/base/topic.h"
#include "tests/lib/test.h"

struct matcher {
    struct span words[TOPIC_WORDS_MAX];
    size_t count;
};

static bool matchers_overlap(const struct matcher *a, const struct matcher *b)
{
    /* [i][j]: some words can take `a` up to its word i, and `b` up to its word j */
    bool reached[TOPIC_WORDS_MAX + 2][TOPIC_WORDS_MAX + 2] = {{true}};
    for (size_t i = 0; i <= a->count; i++) {
        for (size_t j = 0; j <= b->count; j++) {
            if (!reached[i][j]) {
                continue;
            }
            if ((i < a->count && span_is(a->words[i], "#")) ||
                (j < b->count && span_is(b->words[j], "#"))) {
                reached[i + 1][j] = true; /* the `#` ends, or takes the other one's word */
                reached[i][j + 1] = true;
            } else if (i < a->count && j < b->count &&
                       (span_is(a->words[i], "*") || span_is(b->words[j], "*") ||
                        span_equal(a->words[i], b->words[j]))) {
                reached[i + 1][j + 1] = true;
            }
        }
    }
    return reached[a->count][b->count];
}

static void draw(struct prng *lot, struct matcher *matcher, struct buf *text)
{
    static const char *const words[] = {"#", "*", "*", "a", "a", "a-", "a/", "ab", "b", "$", "!"};
    matcher->count = 1 + prng_below(lot, prng_below(lot, 9) == 0 ? TOPIC_WORDS_MAX : 5);
    for (size_t i = 0; i < matcher->count; i++) {
        matcher->words[i] = span_of(words[prng_below(lot, sizeof(words) / sizeof(*words))]);
        buf_append_text(text, i != 0 ? "." : "");
        buf_append(text, matcher->words[i]);
    }
}

TEST_WITHIN(the_index_of_subjects_finds_what_a_comparison_of_all_pairs_finds, 60)
{
    enum { OWNERS = 60, STEPS = 20000 };
    static struct matcher owned[OWNERS];
    struct subject_index *index CLOSED_BY(subject_index_destroy) = subject_index_new();
    struct prng lot;
    unsigned found = 0;
    prng_init(&lot, test_seed());
    for (unsigned step = 0; step < STEPS; step++) {
        LOCAL_BUF(text);
        uint64_t at = prng_below(&lot, OWNERS);
        struct span namespace_ = span_of(at % 2 != 0 ? "n" : "na");
        bool overlaps = false;
        draw(&lot, &owned[at], &text);
        for (uint64_t i = at % 2; i < OWNERS; i += 2) {
            overlaps |= i != at && owned[i].count != 0 && matchers_overlap(&owned[at], &owned[i]);
        }
        ck_assert(subject_index_overlaps(index, &owned[at], namespace_, buf_span(&text)) ==
                  overlaps);
        found += overlaps;
        if (overlaps && step % 8 != 0) {
            owned[at].count = text.size = 0;
        }
        subject_index_set(index, &owned[at], namespace_, buf_span(&text));
    }
    ck_assert(found > STEPS / 10 && found < STEPS - STEPS / 10);
}

TEST_WITHIN(thousands_of_subjects_with_wildcards_are_not_compared_in_pairs, 60)
{
    enum { OWNERS = 1000, SUBJECTS = 6 };
    static char owners[OWNERS];
    struct subject_index *index CLOSED_BY(subject_index_destroy) = subject_index_new();
    for (unsigned i = 0; i < OWNERS; i++) {
        LOCAL_BUF(text);
        buf_printf(&text, "a.*.%u a.%u.x b.#.%u *.n%u c.*.%u.* d.%u.#", i, i, i, i, i, i);
        ck_assert(!subject_index_overlaps(index, &owners[i], span_of("n"), buf_span(&text)));
        subject_index_set(index, &owners[i], span_of("n"), buf_span(&text));
        ck_assert_uint_lt(subject_index_visits(index) / (i + 1) / SUBJECTS, 100);
    }
    ck_assert(subject_index_overlaps(index, NULL, span_of("n"), span_of("z a.y.77 y")));
}
