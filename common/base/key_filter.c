/* key_filter: runs all matchers over a key at once, and never goes back. A matcher's state is a set
 * of bits: bit i says that its first i words match the key's words so far. Owns a copy of the
 * matchers' words. Must never allocate while it matches. */
#include "common/base/key_filter.h"

#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"

/* A word that is no wildcard. */
struct literal {
    uint32_t positions[KEY_FILTER_MATCHERS_MAX]; /* where each matcher has it */
    uint8_t bytes[];
};

struct matcher {
    uint32_t stars;  /* positions of `*` */
    uint32_t hashes; /* positions of `#`; never two in a row */
    uint32_t end;    /* the bit after the last word */
};

struct key_filter {
    size_t count;
    struct matcher matchers[KEY_FILTER_MATCHERS_MAX];
    struct hash *literals;
    uint64_t sizes; /* bit n: a literal's size is n modulo 64 */
};

/* Take the part that begins at *at, and move *at behind the separator that ends it. */
static inline struct span part_take(struct span text, uint8_t separator, size_t *at)
{
    size_t begin = *at;
    size_t end = begin;
    while (end < text.size && text.data[end] != separator) {
        end++;
    }
    *at = end + 1;
    return span_make(text.data + begin, end - begin);
}

static struct span matcher_take(struct span filter, size_t *at)
{
    struct span text = part_take(filter, ',', at);
    while (text.size > 0 && text.data[0] == ' ') {
        text = span_make(text.data + 1, text.size - 1);
    }
    while (text.size > 0 && text.data[text.size - 1] == ' ') {
        text.size--;
    }
    return text;
}

static const char *matcher_check(struct span text)
{
    if (text.size == 0) {
        return "a matcher is empty";
    }
    for (size_t at = 0, words = 1; at <= text.size; words++) {
        struct span word = part_take(text, '.', &at);
        if (words > KEY_MATCHER_WORDS_MAX) {
            return "a matcher has more than 16 words";
        }
        if (word.size > 1 && (memchr(word.data, '*', word.size) != NULL ||
                              memchr(word.data, '#', word.size) != NULL)) {
            return "a wildcard must be a separate word, between dots";
        }
    }
    return NULL;
}

const char *key_filter_check(struct span text)
{
    const char *reason = text.size > KEY_FILTER_SIZE_MAX ? "longer than 1,024 bytes" : NULL;
    for (size_t at = 0, count = 1; text.size > 0 && at <= text.size && reason == NULL; count++) {
        reason = count > KEY_FILTER_MATCHERS_MAX ? "more than 16 matchers"
                                                 : matcher_check(matcher_take(text, &at));
    }
    return reason;
}

static struct literal *literal_of(struct key_filter *self, struct span word)
{
    struct literal *literal = hash_get(self->literals, word);
    if (literal == NULL) {
        literal = mem_new(sizeof(*literal) + word.size);
        memcpy(literal->bytes, word.data, word.size);
        (void) hash_put(self->literals, span_make(literal->bytes, word.size), literal);
        self->sizes |= UINT64_C(1) << word.size % 64;
    }
    return literal;
}

static void matcher_add(struct key_filter *self, struct span text)
{
    struct matcher *matcher = &self->matchers[self->count];
    matcher->end = 1;
    for (size_t at = 0; at <= text.size;) {
        struct span word = part_take(text, '.', &at);
        if (span_is(word, "*")) {
            matcher->stars |= matcher->end;
        } else if (!span_is(word, "#")) {
            literal_of(self, word)->positions[self->count] |= matcher->end;
        } else if ((matcher->hashes & matcher->end >> 1) == 0) {
            matcher->hashes |= matcher->end;
        } else {
            continue; /* `#.#` is `#` */
        }
        matcher->end <<= 1;
    }
    self->count++;
}

struct key_filter *key_filter_new(struct span text)
{
    INVARIANT(key_filter_check(text) == NULL);

    if (text.size == 0) {
        return NULL;
    }
    struct key_filter *self = MEM_NEW(struct key_filter);
    self->literals = hash_new();
    for (size_t at = 0; at <= text.size;) {
        matcher_add(self, matcher_take(text, &at));
    }
    return self;
}

void key_filter_destroy(struct key_filter **self)
{
    if (*self != NULL) {
        size_t cursor = 0;
        for (void *literal; (literal = hash_next((*self)->literals, &cursor)) != NULL;) {
            mem_free(literal);
        }
        hash_destroy(&(*self)->literals);
    }
    MEM_FREE(*self);
}

bool key_filter_matches(const struct key_filter *self, struct span key)
{
    if (self == NULL) {
        return true;
    }
    uint32_t states[KEY_FILTER_MATCHERS_MAX];
    uint32_t ended = 0; /* a matcher matches the words so far */
    for (size_t i = 0; i < self->count; i++) {
        states[i] = 1 | (self->matchers[i].hashes & 1) << 1;
        ended |= states[i] & self->matchers[i].end;
    }
    for (size_t at = 0; key.size > 0 && at <= key.size;) {
        struct span word = part_take(key, '.', &at);
        const struct literal *literal =
            (self->sizes >> word.size % 64 & 1) != 0 ? hash_get(self->literals, word) : NULL;
        uint32_t alive = 0;
        ended = 0;
        for (size_t i = 0; i < self->count; i++) {
            const struct matcher *matcher = &self->matchers[i];
            uint32_t fitting = matcher->stars | (literal != NULL ? literal->positions[i] : 0);
            uint32_t state = (states[i] & fitting) << 1 | (states[i] & matcher->hashes);
            uint32_t behind_hash = (state & matcher->hashes) << 1; /* `#` may match no word */
            if ((behind_hash & matcher->end) != 0) {
                return true; /* the matcher ends with `#` */
            }
            states[i] = state | behind_hash;
            alive |= state;
            ended |= state & matcher->end;
        }
        if (alive == 0) {
            return false;
        }
    }
    return ended != 0;
}
