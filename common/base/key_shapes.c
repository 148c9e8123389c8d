/* key_shapes: see the header. Must never allocate while it matches. */
#include "common/base/key_shapes.h"

#include "common/base/invariant.h"
#include "common/base/key_words.h"
#include "common/base/topic.h"

static bool have_same_shape(struct key_words one, struct key_words other)
{
    while (one.has_more && other.has_more) {
        struct span a = key_words_take(&one);
        struct span b = key_words_take(&other);
        if ((topic_word_is_wildcard(a) || topic_word_is_wildcard(b)) && !span_equal(a, b)) {
            return false;
        }
    }
    return one.has_more == other.has_more;
}

bool key_shapes_note(struct key_shapes *self, struct span matcher)
{
    bool is_known = !topic_has_wildcard(matcher);
    for (size_t i = 0; i < self->count && !is_known; i++) {
        is_known = have_same_shape(key_words_of(self->examples[i]), key_words_of(matcher));
    }
    if (is_known || self->count == KEY_SHAPES_MAX) {
        return is_known;
    }
    self->examples[self->count++] = matcher;
    return true;
}

void key_shapes_add(struct key_shapes *self, struct span matcher)
{
    bool has_room = key_shapes_note(self, matcher);
    INVARIANT(has_room);
    if (self->matchers == NULL) {
        self->matchers = hash_new();
    }
    (void) hash_put(self->matchers, matcher, self); /* a matcher may be repeated */
}

void key_shapes_release(struct key_shapes *self)
{
    hash_destroy(&self->matchers);
}

static bool shape_matches(const struct key_shapes *self, struct key_words shape,
                          struct key_words key)
{
    uint8_t wanted[KEY_MATCHER_SIZE_MAX + 1];
    size_t size = 0;
    while (shape.has_more) {
        struct span word = key_words_take(&shape);
        if (span_is(word, "#")) {
            key.has_more = false;
        } else if (key.has_more) {
            struct span own = key_words_take(&key);
            word = span_is(word, "*") ? word : own;
        } else {
            return false;
        }
        if (word.size >= sizeof(wanted) - size) {
            return false;
        }
        memcpy(wanted + size, word.data, word.size);
        size += word.size;
        wanted[size++] = '.';
    }
    return !key.has_more && hash_get(self->matchers, span_make(wanted, size - 1)) != NULL;
}

bool key_shapes_match(const struct key_shapes *self, struct span key)
{
    bool matches = self->matchers != NULL && key.size != 0 && hash_get(self->matchers, key) != NULL;
    for (size_t i = 0; i < self->count && !matches; i++) {
        matches = shape_matches(self, key_words_of(self->examples[i]), key_words_of(key));
    }
    return matches;
}
