/* key_words: walks the words of a key or a matcher, which dots separate. An empty text has none; a
 * dot at the end begins an empty one. */
#ifndef COMMON_BASE_KEY_WORDS_H
#define COMMON_BASE_KEY_WORDS_H

#include "common/base/str.h"

struct key_words {
    struct span rest;
    bool has_more;
};

static inline struct key_words key_words_of(struct span text)
{
    return (struct key_words){text, text.size != 0};
}

static inline struct span key_words_take(struct key_words *self)
{
    size_t size = self->rest.size;
    struct span word = str_take(&self->rest, '.');
    self->has_more = word.size < size;
    return word;
}

#endif
