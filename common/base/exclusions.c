/* exclusions: see the header. Must never cover a topic that has messages which are allowed. */
#include "common/base/exclusions.h"

#include "common/base/topic.h"

enum { KIND_MATCHER, KIND_PREFIX, HEAD_SIZE = 2 };

static bool is_valid(struct span text, bool is_prefix)
{
    return text.size != 0 && text.size <= TOPIC_SIZE_MAX &&
           (is_prefix || topic_check_matcher(text) == NULL);
}

void exclusions_add(struct buf *self, struct span text, bool is_prefix)
{
    if (is_valid(text, is_prefix) && self->size + HEAD_SIZE + text.size <= EXCLUSIONS_SIZE_MAX) {
        buf_append_byte(self, is_prefix ? KIND_PREFIX : KIND_MATCHER);
        buf_append_byte(self, (uint8_t) text.size);
        buf_append(self, text);
    }
}

/* Returns false at the end, and before malformed bytes. */
static bool take(struct span *rest, struct span *ret_text, bool *ret_is_prefix)
{
    if (rest->size < HEAD_SIZE || rest->data[0] > KIND_PREFIX ||
        rest->data[1] > rest->size - HEAD_SIZE) {
        return false;
    }
    *ret_is_prefix = rest->data[0] == KIND_PREFIX;
    *ret_text = span_make(rest->data + HEAD_SIZE, rest->data[1]);
    *rest = span_after(*rest, HEAD_SIZE + ret_text->size);
    return true;
}

bool exclusions_are_sound(struct span self)
{
    bool is_sound = self.size <= EXCLUSIONS_SIZE_MAX;
    bool is_prefix = false;
    for (struct span text; is_sound && take(&self, &text, &is_prefix);) {
        is_sound = is_valid(text, is_prefix);
    }
    return is_sound && self.size == 0;
}

static bool has_open_end(struct span matcher)
{
    return matcher.data[matcher.size - 1] == '#' &&
           (matcher.size == 1 || matcher.data[matcher.size - 2] == '.');
}

bool exclusions_cover(struct span self, struct span topic)
{
    struct span words[TOPIC_WORDS_MAX];
    bool is_whole = !topic_is_inbox(topic) && topic_split(topic, words) < TOPIC_WORDS_MAX;
    bool is_prefix = false;
    for (struct span text; take(&self, &text, &is_prefix);) {
        if (is_prefix ? span_begins_with(topic, text)
                      : (is_whole || has_open_end(text)) && topic_matches(text, topic)) {
            return true;
        }
    }
    return false;
}
