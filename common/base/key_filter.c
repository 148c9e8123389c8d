/* key_filter: runs all matchers over a key at once, and never goes back. A matcher's state is a set
 * of bits: bit i says that its first i words match the key's words so far. Several matchers
 * share a lane of 64 bits, and take each step together. A long filter leaves to key_shapes all
 * matchers that it can. Owns a copy of the matchers. Must never allocate while it matches. */
#include "common/base/key_filter.h"

#include "common/base/buf.h"
#include "common/base/invariant.h"
#include "common/base/key_shapes.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/base/str.h"

enum {
    MATCHER_BITS_MAX = SHORT_MATCHER_WORDS + 1,
    LANES_MAX = SHORT_FILTER_MATCHERS / (64 / MATCHER_BITS_MAX) + 1,
    BUCKET_BITS = 7,
};

struct word {
    struct span text;
    uint64_t code; /* its bytes folded into eight; so a short word needs no other comparison */
};

/* A word that is no wildcard. */
struct literal {
    struct literal *next; /* in its bucket */
    struct word word;
    uint64_t positions[LANES_MAX]; /* where each lane has it */
    uint8_t bytes[];
};

/* Each matcher has a bit for each word, and one after them. No word fits that last one, so a state
 * never moves on into the next matcher. */
struct lane {
    uint64_t begins; /* the state before the first word of a key */
    uint64_t stars;  /* positions of `*` */
    uint64_t hashes; /* positions of `#`; never two in a row */
    uint64_t ends;   /* the last bit of each matcher */
    unsigned used;   /* bits */
};

struct key_filter {
    struct buf text;
    struct key_shapes *shapes; /* NULL: all matchers are in the lanes */
    size_t count;
    struct lane lanes[LANES_MAX];
    uint64_t factor; /* random and odd: it chooses the buckets */
    /* Words are short. With the general table, looking them up took most of the time. */
    struct literal *buckets[1 << BUCKET_BITS];
};

/* Take the part that begins at *at, and move *at behind the separator that ends it. */
static struct span part_take(struct span text, uint8_t separator, size_t *at)
{
    size_t begin = *at;
    size_t end = begin;
    while (end < text.size && text.data[end] != separator) {
        end++;
    }
    *at = end + 1;
    return span_make(text.data + begin, end - begin);
}

static size_t words_count(struct span matcher)
{
    size_t count = 1;
    for (size_t i = 0; i < matcher.size; i++) {
        count += matcher.data[i] == '.';
    }
    return count;
}

static bool has_inner_hash(struct span matcher)
{
    return matcher.size > 1 && memchr(matcher.data, '#', matcher.size - 1) != NULL;
}

static const char *matcher_check(struct span text)
{
    if (text.size == 0) {
        return "a matcher is empty";
    }
    if (text.size > KEY_MATCHER_SIZE_MAX) {
        return "a matcher is longer than 4,096 bytes";
    }
    for (size_t at = 0; at <= text.size;) {
        struct span word = part_take(text, '.', &at);
        if (word.size > 1 && (memchr(word.data, '*', word.size) != NULL ||
                              memchr(word.data, '#', word.size) != NULL)) {
            return "a wildcard must be a separate word, between dots";
        }
    }
    return has_inner_hash(text) && words_count(text) > SHORT_MATCHER_WORDS
               ? "a matcher with # before its last word has more than 16 words"
               : NULL;
}

const char *key_filter_check(struct span text)
{
    struct key_shapes shapes = {0};
    if (text.size > KEY_FILTER_SIZE_MAX) {
        return "longer than 256 KiB";
    }
    for (size_t at = 0, in_lanes = 0; text.size > 0 && at <= text.size;) {
        struct span matcher = str_trim(part_take(text, ',', &at));
        const char *reason = matcher_check(matcher);
        if (reason != NULL) {
            return reason;
        }
        if (has_inner_hash(matcher) && ++in_lanes > SHORT_FILTER_MATCHERS) {
            return "more than 16 matchers have # before their last word";
        }
        if (!has_inner_hash(matcher) && !key_shapes_note(&shapes, matcher)) {
            return "the matchers have more than 64 arrangements of wildcards";
        }
    }
    return NULL;
}

bool key_filter_is_long(struct span text)
{
    bool is_long = text.size > SHORT_FILTER_SIZE;
    for (size_t at = 0, count = 1; at < text.size && !is_long; count++) {
        is_long = count > SHORT_FILTER_MATCHERS ||
                  words_count(part_take(text, ',', &at)) > SHORT_MATCHER_WORDS;
    }
    return is_long;
}

/* Like part_take with a dot. */
static inline struct word word_take(struct span text, size_t *at)
{
    size_t begin = *at;
    size_t end = begin;
    uint64_t code = 0;
    for (; end < text.size && text.data[end] != '.'; end++) {
        code = (code << 8 | code >> 56) ^ text.data[end];
    }
    *at = end + 1;
    return (struct word){span_make(text.data + begin, end - begin), code};
}

static inline size_t bucket_of(const struct key_filter *self, struct word word)
{
    return (size_t) (word.code * self->factor >> (64 - BUCKET_BITS));
}

static inline struct literal *literal_find(const struct key_filter *self, struct word word)
{
    struct literal *literal = self->buckets[bucket_of(self, word)];
    for (; literal != NULL; literal = literal->next) {
        if (literal->word.code == word.code && literal->word.text.size == word.text.size &&
            (__builtin_expect(word.text.size <= sizeof(word.code), 1) ||
             span_equal(literal->word.text, word.text))) {
            break;
        }
    }
    return literal;
}

static struct literal *literal_of(struct key_filter *self, struct word word)
{
    struct literal *literal = literal_find(self, word);
    if (literal == NULL) {
        literal = mem_new(sizeof(*literal) + word.text.size);
        memcpy(literal->bytes, word.text.data, word.text.size);
        literal->word = (struct word){span_make(literal->bytes, word.text.size), word.code};
        literal->next = self->buckets[bucket_of(self, word)];
        self->buckets[bucket_of(self, word)] = literal;
    }
    return literal;
}

static void matcher_add(struct key_filter *self, struct span text)
{
    if (self->count == 0 || self->lanes[self->count - 1].used + MATCHER_BITS_MAX > 64) {
        self->count++;
    }
    struct lane *lane = &self->lanes[self->count - 1];
    uint64_t first = UINT64_C(1) << lane->used;
    uint64_t bit = first;
    for (size_t at = 0; at <= text.size;) {
        struct word word = word_take(text, &at);
        if (span_is(word.text, "*")) {
            lane->stars |= bit;
        } else if (!span_is(word.text, "#")) {
            literal_of(self, word)->positions[self->count - 1] |= bit;
        } else if ((lane->hashes & bit >> 1) == 0) {
            lane->hashes |= bit;
        } else {
            continue; /* `#.#` is `#` */
        }
        bit <<= 1;
        lane->used++;
    }
    lane->begins |= first | (lane->hashes & first) << 1;
    lane->ends |= bit;
    lane->used++;
}

struct key_filter *key_filter_new(struct span text)
{
    INVARIANT(key_filter_check(text) == NULL);

    if (text.size == 0) {
        return NULL;
    }
    struct key_filter *self = MEM_NEW(struct key_filter);
    buf_append(&self->text, text);
    self->factor = entropy_u64() | 1;
    self->shapes = key_filter_is_long(text) ? MEM_NEW(struct key_shapes) : NULL;
    text = buf_span(&self->text);
    for (size_t at = 0; at <= text.size;) {
        struct span matcher = str_trim(part_take(text, ',', &at));
        if (self->shapes == NULL || has_inner_hash(matcher)) {
            matcher_add(self, matcher);
        } else {
            key_shapes_add(self->shapes, matcher);
        }
    }
    return self;
}

void key_filter_destroy(struct key_filter **self)
{
    for (size_t i = 0; *self != NULL && i < 1 << BUCKET_BITS; i++) {
        for (struct literal *literal = (*self)->buckets[i], *next; literal != NULL;
             literal = next) {
            next = literal->next;
            mem_free(literal);
        }
    }
    if (*self != NULL && (*self)->shapes != NULL) {
        key_shapes_release((*self)->shapes);
        mem_free((*self)->shapes);
    }
    if (*self != NULL) {
        buf_release(&(*self)->text);
    }
    MEM_FREE(*self);
}

struct span key_filter_text(const struct key_filter *self)
{
    return self != NULL ? buf_span(&self->text) : span_of("");
}

static inline __attribute__((always_inline)) bool lanes_match(const struct key_filter *self,
                                                              size_t count, struct span key)
{
    uint64_t states[LANES_MAX];
    uint64_t ended = 0; /* a matcher matches the words so far */
    for (size_t i = 0; i < count; i++) {
        states[i] = self->lanes[i].begins;
        ended |= states[i] & self->lanes[i].ends;
    }
    for (size_t at = key.size == 0 ? 1 : 0; at <= key.size;) { /* an empty key has no words */
        const struct literal *literal = literal_find(self, word_take(key, &at));
        uint64_t alive = 0;
        ended = 0;
        for (size_t i = 0; i < count; i++) {
            const struct lane *lane = &self->lanes[i];
            uint64_t fitting = lane->stars | (literal != NULL ? literal->positions[i] : 0);
            uint64_t state = (states[i] & fitting) << 1 | (states[i] & lane->hashes);
            uint64_t behind_hash = (state & lane->hashes) << 1; /* `#` may match no word */
            if ((behind_hash & lane->ends) != 0) {
                return true; /* a matcher ends with `#` */
            }
            states[i] = state | behind_hash;
            alive |= state;
            ended |= state & lane->ends;
        }
        if (alive == 0) {
            return false;
        }
    }
    return ended != 0;
}

static __attribute__((noinline)) bool all_lanes_match(const struct key_filter *self,
                                                      struct span key)
{
    return lanes_match(self, self->count, key);
}

bool key_filter_matches(const struct key_filter *self, struct span key)
{
    if (self == NULL || (self->shapes != NULL && key_shapes_match(self->shapes, key))) {
        return true;
    }
    /* Most filters have one lane. With a constant, its state stays in a register. */
    return self->count == 1 ? lanes_match(self, 1, key) : all_lanes_match(self, key);
}
