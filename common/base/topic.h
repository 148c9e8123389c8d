/* topic: topics of ephemeral messages, and matchers for them. Both are words separated by dots, as
 * in AMQP. In a matcher `*` stands for exactly one word and `#` for any number of words, anywhere.
 * Used by all programs. */
#ifndef COMMON_BASE_TOPIC_H
#define COMMON_BASE_TOPIC_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/span.h"

enum { TOPIC_SIZE_MAX = 255, TOPIC_WORDS_MAX = 16 };

/* A topic has at most 255 bytes in at most 16 words, separated by single dots. A word is UTF-8
 * without spaces and control characters, and not `*`, `#` or `>` alone. The empty topic has no
 * words. A first word that begins with `$` is for the system: no wildcard matches it. Returns NULL
 * if it is valid, otherwise a short reason for people. */
const char *topic_check(struct span topic);

/* A matcher is a topic in which a word may also be `*` or `#`. The empty matcher matches only the
 * empty topic. */
const char *topic_check_matcher(struct span matcher);

/* The *subject* of a stored NATS message is a topic with up to 4,096 bytes, in any number of words.
 * It is a record's key, and is not routed. */
enum { SUBJECT_SIZE_MAX = 4096 };
const char *topic_check_subject(struct span subject);
const char *topic_check_subject_matcher(struct span matcher);

/* Has this valid matcher only wildcards and words of [A-Za-z0-9_-], after an optional `$`? */
bool topic_is_plain(struct span matcher);

/* A reply_to may be this byte and a topic, to which replies are then published. */
enum { TOPIC_REPLY_PREFIX = '>' };
static inline bool topic_is_reply(struct span reply_to)
{
    return reply_to.size != 0 && reply_to.data[0] == TOPIC_REPLY_PREFIX;
}
/* Like topic_check, for such a reply_to. */
const char *topic_check_reply(struct span reply_to);

/* Each reply to a NATS client has a new subject, _INBOX.id.rest. To need only one route, it travels
 * as the topic _INBOX.id with the key `rest`. */
#define TOPIC_INBOX "_INBOX."
/* Returns the topic. For other subjects that is the subject itself, and the key is empty. */
struct span topic_split_inbox(struct span subject, struct span *ret_key);
/* Is this _INBOX.id, without a wildcard? */
bool topic_is_inbox(struct span matcher);

/* Split a valid topic or matcher into its words. Returns their number. */
size_t topic_split(struct span topic, struct span ret_words[TOPIC_WORDS_MAX]);

/* Does the matcher match the topic or subject? Both must be valid. This is the simplest
 * implementation; tests compare the faster ones with it. The number of steps is at most the product
 * of the two word counts. */
bool topic_matches(struct span matcher, struct span topic);

/* Does the matcher have a word `*` or `#`? */
bool topic_has_wildcard(struct span matcher);

/* Write the normal form of a matcher, so that matchers for the same topics have the same bytes: in
 * a run of `*` and `#` all `*` come first, then at most one `#`. `out` has at least matcher.size
 * bytes. Returns the size. */
size_t topic_normalise(struct span matcher, char *out);

static inline bool topic_word_is_wildcard(struct span word)
{
    return word.size == 1 && (word.data[0] == '*' || word.data[0] == '#');
}

#endif
