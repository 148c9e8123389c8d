/* screen: who gets the server's messages below `$JS.`. They tell of streams and of other clients,
 * so the right for their topic is not enough.
 *
 * A subscription to them has further matchers, its *marks*. No message is delivered for a mark. Its
 * route tells gateways whether anybody watches, without a lookup for each topic. */
#ifndef FRONTD_TOPICS_SWITCH_SCREEN_H
#define FRONTD_TOPICS_SWITCH_SCREEN_H

#include "frontd/session/named_rules.h"

#define ADVISORY        "$JS.EVENT.ADVISORY."
#define ADVISORY_OF_API ADVISORY "API"

#define SCREEN_MARK       "$JS-watchers."
#define SCREEN_ADVISORIES SCREEN_MARK "advisories"
#define SCREEN_AUDIT      SCREEN_MARK "audit"
#define SCREEN_REQUESTS   SCREEN_MARK "requests"

/* Does JetStream itself take the messages with this subject? */
static inline bool screen_is_request(struct span subject)
{
    return span_begins_with(subject, span_of("$JS.")) &&
           (span_begins_with(subject, span_of("$JS.ACK.")) ||
            span_begins_with(subject, span_of("$JS.API.")) ||
            span_begins_with(subject, span_of("$JS.FC.")));
}

/* Add the marks to the `matchers` fields of a RouteSubscription. Returns true if its messages must
 * pass screen_allows. */
bool screen_mark(const struct session *session, struct buf *matchers);
/* May a user with these rules and verbs learn of the stream that this advisory or metric names? */
bool screen_allows_event(struct named_rules rules, uint32_t verbs, struct span subject);
/* May the client get messages with this topic? */
bool screen_allows(const struct session *session, struct span topic);

#endif
