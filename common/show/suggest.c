/* suggest: finds the most similar word by counting typing mistakes: an additional, missing or wrong
 * letter, or two letters in the wrong order. */
#include "common/show/suggest.h"

#include <ctype.h>

#include "common/base/minmax.h"

enum { WORD_MAX = SUGGEST_WORD_MAX, MISTAKES_MAX = 6 };

/* Count the mistakes between two words. Both must be shorter than WORD_MAX. */
static size_t mistakes(struct span a, struct span b)
{
    size_t rows[3][WORD_MAX + 1]; /* the newest three rows of the edit distance table */
    for (size_t j = 0; j <= b.size; j++) {
        rows[0][j] = j;
    }
    for (size_t i = 1; i <= a.size; i++) {
        size_t *now = rows[i % 3];
        const size_t *before = rows[(i + 2) % 3];
        const size_t *two_before = rows[(i + 1) % 3];
        now[0] = i;
        for (size_t j = 1; j <= b.size; j++) {
            bool same = tolower(a.data[i - 1]) == tolower(b.data[j - 1]);
            now[j] = min_u64(before[j - 1] + !same, min_u64(before[j], now[j - 1]) + 1);
            if (i > 1 && j > 1 && a.data[i - 1] == b.data[j - 2] &&
                a.data[i - 2] == b.data[j - 1]) {
                now[j] = min_u64(now[j], two_before[j - 2] + 1);
            }
        }
    }
    return rows[a.size % 3][b.size];
}

void suggest_start(struct suggest *self, struct span typed)
{
    /* Allow mistakes in about a third of the letters. */
    *self = (struct suggest){.typed = typed,
                             .distance = min_u64(typed.size / 3 + (typed.size > 3), MISTAKES_MAX)};
}

void suggest_try(struct suggest *self, const char *known)
{
    struct span word = span_of(known);
    if (self->typed.size < 2 || self->typed.size >= WORD_MAX || word.size >= WORD_MAX) {
        return;
    }
    /* If the typed text is only the beginning of the word, count one mistake. */
    bool is_beginning =
        self->typed.size < word.size && memcmp(self->typed.data, word.data, self->typed.size) == 0;
    size_t distance = is_beginning ? 1 : mistakes(self->typed, word);
    if (distance < self->distance || (distance == self->distance && self->best == NULL)) {
        self->best = known;
        self->distance = distance;
    }
}

void suggest_try_copy(struct suggest *self, const char *known)
{
    suggest_try(self, known);
    if (self->best == known) {
        self->best = memcpy(self->copy, known, strlen(known) + 1);
    }
}

const char *suggest_synonym(const char *typed)
{
    static const char *const synonyms[][2] = {
        {"list", "ls"},       {"describe", "info"}, {"show", "info"},      {"get", "info"},
        {"create", "ensure"}, {"add", "ensure"},    {"make", "ensure"},    {"new", "ensure"},
        {"update", "set"},    {"alter", "set"},     {"remove", "delete"},  {"rm", "delete"},
        {"publish", "pub"},   {"produce", "pub"},   {"send", "pub"},       {"write", "pub"},
        {"subscribe", "sub"}, {"cat", "read"},      {"tail", "read"},      {"start", "up"},
        {"stop", "down"},     {"request", "req"},   {"topic", "es"},       {"topics", "es"},
        {"exchange", "es"},   {"groups", "group"},  {"streams", "stream"}, {"consumer", "group"},
    };
    for (size_t i = 0; i < sizeof(synonyms) / sizeof(synonyms[0]); i++) {
        if (strcmp(synonyms[i][0], typed) == 0) {
            return synonyms[i][1];
        }
    }
    return NULL;
}
