/* folded: a NATS subject that is too long for a topic travels under a *folded* one. In that, a hash
 * replaces each word of more than 15 bytes, and all words from the 16th on. The message's first
 * header has the subject. No I/O. */
#ifndef COMMON_GATEWAYS_FOLDED_H
#define COMMON_GATEWAYS_FOLDED_H

#include "common/base/buf.h"

/* A NATS client cannot send a header whose name has a colon. */
#define FOLDED_HEADER "nats:subject"

/* Append the topic for a subject. It also hashes words that no topic may have, such as `*`. */
void folded_topic_append(struct buf *out, struct span subject);
/* Append a matcher for the topics of all subjects that a valid subject of a SUB matches. */
void folded_matcher_append(struct buf *out, struct span pattern);
/* Append a matcher with the hashes of its long words. */
void folded_words_append(struct buf *out, struct span matcher);
/* Has this topic or matcher a word that looks like such a hash? Rules cannot judge it. */
bool folded_has_hash(struct span matcher);

struct es_message;
/* Take FOLDED_HEADER from a message. Returns the subject; empty: it is not folded. */
struct span folded_take_subject(struct es_message *message);

#endif
