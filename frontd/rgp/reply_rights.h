/* reply_rights: a responder publishes to the reply topic that a message names. It must not lend its
 * rights to the message's sender. */
#ifndef FRONTD_RGP_REPLY_RIGHTS_H
#define FRONTD_RGP_REPLY_RIGHTS_H

#include "common/base/topic.h"

#include "frontd/session/auth.h"
#include "frontd/session/inboxes.h"
#include "frontd/session/named_rules.h"

/* The NATS gateway may replace such a subject by another, which no rule has judged. */
static inline bool reply_may_be_mapped(const struct session *session, struct span subject)
{
    struct span prefix = span_or_empty(session->frontd->settings->nats_api_prefix);
    return (span_begins_with(subject, span_of("$JS.")) &&
            memmem(subject.data, subject.size, ".API.", strlen(".API.")) != NULL) ||
           (prefix.size != 0 && subject.size > prefix.size && span_begins_with(subject, prefix) &&
            subject.data[prefix.size] == '.');
}

static inline bool reply_subject_is_allowed(const struct session *session, struct span subject)
{
    struct span key;
    struct span topic = topic_split_inbox(subject, &key);
    if (session->who.rules != NULL &&
        (reply_may_be_mapped(session, subject) ||
         named_rules_deny_stored(named_rules_of(session), ACCESS_PUB, subject))) {
        return false;
    }
    return inboxes_await_answer(session, topic, key) ||
           auth_allows_topic(session, ACCESS_PUB, topic);
}

/* May the client send a message with this reply_to, which has passed topic_check_reply? */
static inline bool reply_is_allowed(const struct session *session, struct span reply_to)
{
    return reply_subject_is_allowed(session, span_make(reply_to.data + 1, reply_to.size - 1));
}

#endif
