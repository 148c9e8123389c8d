/* screen: see the header. Owns nothing. Must never let a message pass because its topic is folded. */
#include "frontd/topics/switch/screen.h"

#include "common/gateways/folded.h"
#include "common/gateways/jet_message.h"
#include "common/base/topic.h"
#include "common/wire/fields.h"
#include "common/wire/router.view.h"

#define EVENT "$JS.EVENT."

static bool may_watch_clients(const struct session *session)
{
    return (session->who.verbs & ACCESS_OPERATE) != 0 && session->who.rules == NULL;
}

bool screen_mark(const struct session *session, struct buf *matchers)
{
    struct view_list all = route_subscription_view(buf_span(matchers)).matchers;
    bool is_screened = false;
    bool wants_audit = false;
    bool wants_requests = false;
    for (struct span matcher; view_next_bytes(&all, &matcher);) {
        struct span rest = matcher;
        if (span_is(str_take(&rest, '.'), "$JS")) {
            is_screened = true;
            wants_audit |= topic_matches(matcher, span_of(ADVISORY_OF_API));
            wants_requests |=
                screen_is_request(matcher) || topic_word_is_wildcard(str_take(&rest, '.'));
        }
    }
    if (is_screened) {
        pb_append_bytes(matchers, ROUTE_SUBSCRIPTION__MATCHERS, span_of(SCREEN_ADVISORIES));
    }
    if (wants_audit && may_watch_clients(session)) {
        pb_append_bytes(matchers, ROUTE_SUBSCRIPTION__MATCHERS, span_of(SCREEN_AUDIT));
    }
    if (wants_requests && may_watch_clients(session)) {
        pb_append_bytes(matchers, ROUTE_SUBSCRIPTION__MATCHERS, span_of(SCREEN_REQUESTS));
    }
    return is_screened;
}

/* Only a deny rule hides the stream. */
bool screen_allows_event(struct named_rules rules, uint32_t verbs, struct span subject)
{
    struct span rest = span_after(subject, strlen(EVENT)); /* ADVISORY.CONSUMER.KIND.STREAM... */
    LOCAL_BUF(stream);
    (void) str_take(&rest, '.');
    (void) str_take(&rest, '.');
    (void) str_take(&rest, '.');
    struct span shown = str_take(&rest, '.');
    jet_stream_name(&stream, shown);
    struct rules_wish wish = {ACCESS_SUB, RULES_STREAM, buf_span(&stream), {0}};
    return !folded_has_hash(shown) &&
           (shown.size == 0 || named_rules_verbs(rules, verbs, wish.name) != 0 ||
            named_rules_allow(rules, ACCESS_SUB, &wish, NULL));
}

bool screen_allows(const struct session *session, struct span topic)
{
    if (screen_is_request(topic) || span_is(topic, ADVISORY_OF_API)) {
        return may_watch_clients(session);
    }
    if (session->who.rules != NULL && span_begins_with(topic, span_of(EVENT))) {
        return screen_allows_event(named_rules_of(session), session->who.verbs, topic);
    }
    return !span_begins_with(topic, span_of(SCREEN_MARK));
}
