/* folded: see the header. All nodes must fold alike, so the hash must never change. */
#include "common/gateways/folded.h"

#include <openssl/sha.h>

#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/wire/batch.h"
#include "common/wire/es.h"

#define HASH_START "#~"

enum { WORD_SIZE = TOPIC_SIZE_MAX / TOPIC_WORDS_MAX };

static void word_append(struct buf *out, struct span word)
{
    static const char digits[] = "abcdefghijklmnopqrstuvwxyz234567";
    uint8_t hash[SHA256_DIGEST_LENGTH];
    if (word.size != 0 && word.size <= WORD_SIZE && span_find(word, '.') == word.size &&
        topic_check(word) == NULL) {
        buf_append(out, word);
        return;
    }
    (void) SHA256(word.data, word.size, hash);
    buf_append_text(out, HASH_START);
    for (size_t i = strlen(HASH_START); i < WORD_SIZE; i++) {
        buf_append_byte(out, (uint8_t) digits[hash[i] % strlen(digits)]);
    }
}

static void fold(struct buf *out, struct span rest, bool has_wildcards)
{
    for (size_t count = 1; rest.size != 0 && count <= TOPIC_WORDS_MAX; count++) {
        struct span word = count < TOPIC_WORDS_MAX ? str_take(&rest, '.') : rest;
        buf_append_text(out, count > 1 ? "." : "");
        if (has_wildcards && topic_check_subject(word) != NULL) {
            buf_append_text(out, span_is(word, ">") && count < TOPIC_WORDS_MAX ? "*.#" : "*");
        } else if (count == 1 && word.size > WORD_SIZE && word.data[0] == '$') {
            size_t start = out->size;
            word_append(out, word);
            out->data[start] = '$'; /* no wildcard may match it */
        } else {
            word_append(out, word);
        }
    }
}

void folded_topic_append(struct buf *out, struct span subject)
{
    fold(out, subject, false);
}

void folded_matcher_append(struct buf *out, struct span pattern)
{
    fold(out, pattern, true);
}

void folded_words_append(struct buf *out, struct span matcher)
{
    for (bool is_first = true; matcher.size != 0; is_first = false) {
        struct span word = str_take(&matcher, '.');
        buf_append_text(out, is_first ? "" : ".");
        if (topic_word_is_wildcard(word)) {
            buf_append(out, word);
        } else if (is_first) {
            folded_topic_append(out, word);
        } else {
            word_append(out, word);
        }
    }
}

bool folded_has_hash(struct span matcher)
{
    if (span_find(matcher, '~') == matcher.size) {
        return false;
    }
    while (matcher.size != 0) {
        struct span word = str_take(&matcher, '.');
        if (word.size == WORD_SIZE && word.data[1] == '~' &&
            (word.data[0] == '#' || word.data[0] == '$')) {
            return true;
        }
    }
    return false;
}

struct span folded_take_subject(struct es_message *message)
{
    struct span rest = message->raw;
    struct span name;
    struct span subject;
    if (batch_header_next(&rest, &name, &subject) != 1 || !span_is(name, FOLDED_HEADER) ||
        subject.size > SUBJECT_SIZE_MAX) {
        return (struct span){0};
    }
    for (size_t i = 0; i < subject.size; i++) {
        if (subject.data[i] <= ' ') { /* a native publisher can send any header */
            return (struct span){0};
        }
    }
    LOCAL_BUF(topic);
    folded_topic_append(&topic, subject);
    if (!span_equal(buf_span(&topic), message->topic)) {
        return (struct span){0};
    }
    message->raw = rest;
    message->headers--;
    return subject;
}
