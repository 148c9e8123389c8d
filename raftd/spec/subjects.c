/* subjects: see the header. The catalogue's replay depends on subjects_overlap, so its answers
 * must never change. */
#include "raftd/spec/subjects.h"

#include "common/base/str.h"
#include "common/base/topic.h"

struct matcher {
    struct span words[TOPIC_WORDS_MAX];
    size_t count;
};

const char *subjects_check(struct span text)
{
    static const char spaces[] = "one space must be between two subjects, and nowhere else";
    const char *reason = text.size != 0 && text.data[text.size - 1] == ' ' ? spaces : NULL;
    for (unsigned count = 0; reason == NULL && text.size != 0; count++) {
        struct span matcher = str_take(&text, ' ');
        reason = count == SUBJECTS_MAX ? "more than 1000 subjects"
                 : matcher.size == 0   ? spaces
                                       : topic_check_matcher(matcher);
    }
    return reason;
}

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

/* Do they differ before either has a wildcard? It spares most pairs the full comparison. */
static bool begin_differently(struct span a, struct span b)
{
    for (size_t i = 0; i < a.size && i < b.size; i++) {
        if (a.data[i] == '*' || a.data[i] == '#' || b.data[i] == '*' || b.data[i] == '#') {
            return false;
        }
        if (a.data[i] != b.data[i]) {
            return true;
        }
    }
    return false;
}

bool subjects_overlap(struct span one, struct span other)
{
    struct matcher a;
    struct matcher b;
    while (one.size != 0 && other.size != 0) {
        struct span first = str_take(&one, ' ');
        a.count = topic_split(first, a.words);
        for (struct span rest = other; rest.size != 0;) {
            struct span second = str_take(&rest, ' ');
            if (begin_differently(first, second)) {
                continue;
            }
            b.count = topic_split(second, b.words);
            if (matchers_overlap(&a, &b)) {
                return true;
            }
        }
    }
    return false;
}
