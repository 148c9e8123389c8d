/* topic: checks topics and matchers, and matches them with the simplest algorithm. Owns nothing,
 * allocates nothing. */
#include "common/base/topic.h"

#include "common/base/causes.h"
#include "common/base/invariant.h"
#include "common/base/json.h"
#include "common/base/name.h"
#include "common/base/str.h"

static const char *word_check(struct span word, bool may_be_wildcard)
{
    if (word.size == 0) {
        return "empty word";
    }
    if (topic_word_is_wildcard(word)) {
        return may_be_wildcard ? NULL : "only matchers may have wildcards";
    }
    if (word.size == 1 && word.data[0] == '>') {
        return PHRASE_NATS_WILDCARD;
    }
    for (size_t i = 0, size = 1; i < word.size; i += size) {
        uint8_t byte = word.data[i];
        size = byte < 0x80 ? 1 : utf8_size(span_after(word, i));
        if (size == 0 || byte <= ' ' || byte == 0x7f || (byte == 0xc2 && word.data[i + 1] < 0xa0)) {
            return PHRASE_BAD_CHARACTER ": use UTF-8 without spaces and control characters";
        }
    }
    return NULL;
}

static const char *topic_check_words(struct span text, bool may_have_wildcards, bool is_subject)
{
    if (text.size > (is_subject ? (size_t) SUBJECT_SIZE_MAX : (size_t) TOPIC_SIZE_MAX)) {
        return is_subject ? "longer than 4,096 bytes" : "longer than 255 bytes";
    }
    if (text.size == 0) {
        return NULL;
    }
    size_t words = 0;
    for (size_t begin = 0; begin <= text.size; words++) {
        size_t end = begin;
        while (end < text.size && text.data[end] != '.') {
            end++;
        }
        const char *reason =
            word_check(span_make(text.data + begin, end - begin), may_have_wildcards);
        if (reason != NULL) {
            return reason;
        }
        begin = end + 1;
    }
    return words > TOPIC_WORDS_MAX && !is_subject ? "more than 16 words" : NULL;
}

const char *topic_check(struct span topic)
{
    return topic_check_words(topic, false, false);
}

const char *topic_check_matcher(struct span matcher)
{
    return topic_check_words(matcher, true, false);
}

const char *topic_check_subject(struct span subject)
{
    return topic_check_words(subject, false, true);
}

const char *topic_check_subject_matcher(struct span matcher)
{
    return topic_check_words(matcher, true, true);
}

size_t topic_split(struct span topic, struct span ret_words[TOPIC_WORDS_MAX])
{
    if (topic.size == 0) {
        return 0;
    }
    size_t words = 0;
    size_t begin = 0;
    for (size_t i = 0; i <= topic.size; i++) {
        if (i == topic.size || topic.data[i] == '.') {
            INVARIANT(words < TOPIC_WORDS_MAX);
            ret_words[words++] = span_make(topic.data + begin, i - begin);
            begin = i + 1;
        }
    }
    return words;
}

/* Bit k of `reached` is set if the matcher's first k words match the topic's words so far. */
bool topic_matches(struct span matcher, struct span topic)
{
    struct span steps[TOPIC_WORDS_MAX];
    size_t count = topic_split(matcher, steps);
    uint32_t reached = 1;

    if (topic.size > 0 && topic.data[0] == '$' && count > 0 && topic_word_is_wildcard(steps[0])) {
        return false;
    }
    while (reached != 0) {
        struct span word = str_take(&topic, '.'); /* empty after the last one */
        uint32_t next = 0;
        for (size_t k = 0; k < count; k++) {
            uint32_t bit = reached & UINT32_C(1) << k;
            if (bit != 0 && span_is(steps[k], "#")) {
                reached |= bit << 1; /* it may match no word */
                next |= bit;
            } else if (bit != 0 && (span_is(steps[k], "*") || span_equal(steps[k], word))) {
                next |= bit << 1;
            }
        }
        if (word.size == 0) {
            break;
        }
        reached = next;
    }
    return (reached >> count & 1) != 0;
}

/* Is the byte at this position a whole word `*` or `#`? */
static bool is_wildcard_at(struct span matcher, size_t i)
{
    return (matcher.data[i] == '*' || matcher.data[i] == '#') &&
           (i == 0 || matcher.data[i - 1] == '.') &&
           (i + 1 == matcher.size || matcher.data[i + 1] == '.');
}

bool topic_has_wildcard(struct span matcher)
{
    for (size_t i = 0; i < matcher.size; i++) {
        if (is_wildcard_at(matcher, i)) {
            return true;
        }
    }
    return false;
}

bool topic_is_plain(struct span matcher)
{
    for (size_t i = 0; i < matcher.size; i++) {
        uint8_t byte = matcher.data[i];
        if (!name_byte_is_allowed(byte) && byte != '.' && (byte != '$' || i != 0) &&
            !is_wildcard_at(matcher, i)) {
            return false;
        }
    }
    return true;
}

const char *topic_check_reply(struct span reply_to)
{
    return topic_is_reply(reply_to) && reply_to.size > 1 ? topic_check(span_after(reply_to, 1))
                                                         : "not '>' and a topic";
}

struct span topic_split_inbox(struct span subject, struct span *ret_key)
{
    size_t start = strlen(TOPIC_INBOX);
    const uint8_t *dot = span_begins_with(subject, span_of(TOPIC_INBOX))
                             ? memchr(subject.data + start, '.', subject.size - start)
                             : NULL;
    size_t size = dot != NULL ? (size_t) (dot - subject.data) : subject.size;
    *ret_key = span_make(dot != NULL ? dot + 1 : NULL, dot != NULL ? subject.size - size - 1 : 0);
    return span_make(subject.data, size);
}

bool topic_is_inbox(struct span matcher)
{
    size_t start = strlen(TOPIC_INBOX);
    return matcher.size > start && span_begins_with(matcher, span_of(TOPIC_INBOX)) &&
           memchr(matcher.data + start, '.', matcher.size - start) == NULL &&
           !is_wildcard_at(matcher, start);
}

static size_t word_append(char *out, size_t size, const void *word, size_t word_size)
{
    if (size > 0) {
        out[size++] = '.';
    }
    memcpy(out + size, word, word_size);
    return size + word_size;
}

size_t topic_normalise(struct span matcher, char *out)
{
    struct span steps[TOPIC_WORDS_MAX];
    size_t step_count = topic_split(matcher, steps);
    size_t size = 0;

    for (size_t k = 0; k < step_count;) {
        bool has_hash = false;
        for (; k < step_count && topic_word_is_wildcard(steps[k]); k++) {
            if (steps[k].data[0] == '*') {
                size = word_append(out, size, "*", 1);
            } else {
                has_hash = true;
            }
        }
        if (has_hash) {
            size = word_append(out, size, "#", 1);
        }
        if (k < step_count) {
            size = word_append(out, size, steps[k].data, steps[k].size);
            k++;
        }
    }
    return size;
}
