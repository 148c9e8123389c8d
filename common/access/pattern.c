/* pattern: see the header. Owns nothing, allocates nothing. */
#include "common/access/pattern.h"

#include "common/base/topic.h"

/* --- words --- */

/* The word at *at, which then moves to the next word, or beyond text.size. */
static struct span word_take(struct span text, size_t *at)
{
    size_t begin = *at;
    size_t end = begin;
    while (end < text.size && text.data[end] != '.') {
        end++;
    }
    *at = end + 1;
    return end > begin ? span_make(text.data + begin, end - begin) : span_of("");
}

static bool is_sign(struct span word, uint8_t sign)
{
    return word.size == 1 && word.data[0] == sign;
}

static bool is_wildcard(const struct pattern *self, struct span word)
{
    return self->syntax != PATTERN_TEXT &&
           (is_sign(word, '*') || is_sign(word, self->syntax == PATTERN_SUBJECT ? '>' : '#'));
}

static bool is_hidden_from(struct span name, const struct pattern *pattern)
{
    return pattern->syntax == PATTERN_MATCHER && name.size > 0 && name.data[0] == '$' &&
           is_wildcard(pattern, word_take(pattern->text, &(size_t){0}));
}

struct span pattern_next_run(const struct pattern *self, size_t *cursor)
{
    size_t begin = *cursor;
    size_t end = begin;
    while (*cursor <= self->text.size) {
        if (!is_wildcard(self, word_take(self->text, cursor))) {
            end = *cursor - 1;
        } else if (end > begin) {
            break;
        } else {
            begin = end = *cursor;
        }
    }
    return end > begin ? span_make(self->text.data + begin, end - begin) : span_of("");
}

bool pattern_has_wildcard(const struct pattern *self)
{
    return pattern_next_run(self, &(size_t){0}).size != self->text.size;
}

/* --- subjects --- */

enum relation { MATCHES, COVERS, MEETS };

static bool subject_relates(struct span a, enum relation relation, struct span b)
{
    size_t i = 0;
    size_t j = 0;
    while (i <= a.size && j <= b.size) {
        struct span ours = word_take(a, &i);
        struct span theirs = word_take(b, &j);
        if (is_sign(ours, '>')) {
            return true;
        }
        if (relation != MATCHES && is_sign(theirs, '>')) {
            return relation == MEETS;
        }
        if (!is_sign(ours, '*') && !span_equal(ours, theirs) &&
            (relation != MEETS || !is_sign(theirs, '*'))) {
            return false;
        }
    }
    return i > a.size && j > b.size;
}

/* --- matchers --- */

/* After a mismatch, the latest `#` takes one more word. */
static bool words_match(const struct pattern *self, struct span name)
{
    size_t i = 0;
    size_t j = name.size == 0; /* the empty name has no words */
    size_t retry_i = 0;
    size_t retry_j = SIZE_MAX;
    while (i <= self->text.size || j <= name.size) {
        bool has_step = i <= self->text.size;
        struct span step = word_take(self->text, &i);
        if (is_sign(step, '#')) {
            retry_i = i;
            retry_j = j;
            continue;
        }
        if (has_step && j <= name.size) {
            struct span word = word_take(name, &j);
            if (self->is_prefix && i > self->text.size && span_begins_with(word, step)) {
                return true;
            }
            if (is_sign(step, '*') || span_equal(step, word)) {
                continue;
            }
        }
        if (retry_j > name.size) {
            return false;
        }
        (void) word_take(name, &retry_j); /* skipped */
        i = retry_i;
        j = retry_j;
    }
    return true;
}

bool pattern_matches(const struct pattern *self, struct span name)
{
    if (self->is_prefix ? span_begins_with(name, self->text) : span_equal(name, self->text)) {
        return true;
    }
    if (self->syntax == PATTERN_TEXT) {
        return false;
    }
    if (self->syntax == PATTERN_SUBJECT) {
        return subject_relates(self->text, MATCHES, name);
    }
    return !is_hidden_from(name, self) && words_match(self, name);
}

enum { STEPS_MAX = TOPIC_WORDS_MAX + 1 };

/* A prefix is two steps: an open word, which may go on, and `#`. */
struct steps {
    struct span words[STEPS_MAX];
    size_t count;
    size_t open; /* SIZE_MAX: no word */
};

static void steps_read(const struct pattern *pattern, struct steps *out)
{
    out->count = topic_split(pattern->text, out->words);
    out->open = SIZE_MAX;
    if (pattern->is_prefix) {
        out->open = out->count - 1;
        out->words[out->count++] = span_of("#");
    }
}

static bool step_covers(const struct steps *all, size_t i, const struct steps *part, size_t j)
{
    return topic_word_is_wildcard(all->words[i]) ||
           (i == all->open ? span_begins_with(part->words[j], all->words[i])
                           : j != part->open && span_equal(all->words[i], part->words[j]));
}

/* Bit j of reached[i]: the first i words of `all` cover the first j words of `part`. */
static bool steps_cover(const struct steps *all, const struct steps *part)
{
    uint32_t reached[STEPS_MAX + 1] = {1};
    for (size_t i = 0; i < all->count; i++) {
        for (size_t j = 0; j <= part->count; j++) {
            if ((reached[i] >> j & 1) == 0) {
                continue;
            }
            if (is_sign(all->words[i], '#')) {
                reached[i + 1] |= UINT32_C(1) << j;
                reached[i] |= j < part->count ? UINT32_C(2) << j : 0;
            } else if (j < part->count && !is_sign(part->words[j], '#') &&
                       step_covers(all, i, part, j)) {
                reached[i + 1] |= UINT32_C(2) << j;
            }
        }
    }
    return (reached[all->count] >> part->count & 1) != 0;
}

/* The bits are as in steps_cover. */
static bool steps_meet(const struct steps *a, const struct steps *b)
{
    uint32_t reached[STEPS_MAX + 2] = {1};
    for (size_t i = 0; i <= a->count; i++) {
        for (size_t j = 0; j <= b->count; j++) {
            if ((reached[i] >> j & 1) == 0) {
                continue;
            }
            bool has_a = i < a->count;
            bool has_b = j < b->count;
            if (has_a && is_sign(a->words[i], '#')) {
                reached[i + 1] |= UINT32_C(1) << j;
                reached[i] |= has_b ? UINT32_C(2) << j : 0;
            }
            if (has_b && is_sign(b->words[j], '#')) {
                reached[i] |= UINT32_C(2) << j;
                reached[i + 1] |= has_a ? UINT32_C(1) << j : 0;
            }
            if (has_a && has_b && (step_covers(a, i, b, j) || step_covers(b, j, a, i))) {
                reached[i + 1] |= UINT32_C(2) << j;
            }
        }
    }
    return (reached[a->count] >> b->count & 1) != 0;
}

static bool pattern_relates(const struct pattern *a, enum relation relation,
                            const struct pattern *b)
{
    struct steps ours;
    struct steps theirs;
    if (a->syntax == PATTERN_SUBJECT) {
        return subject_relates(a->text, relation, b->text);
    }
    if (is_hidden_from(a->text, b) || is_hidden_from(b->text, a)) {
        return false;
    }
    steps_read(a, &ours);
    steps_read(b, &theirs);
    return relation == COVERS ? steps_cover(&ours, &theirs) : steps_meet(&ours, &theirs);
}

bool pattern_covers(const struct pattern *all, const struct pattern *part)
{
    return pattern_relates(all, COVERS, part);
}

bool pattern_meets(const struct pattern *a, const struct pattern *b)
{
    return pattern_relates(a, MEETS, b);
}
