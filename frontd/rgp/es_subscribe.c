/* es_subscribe: opens a channel for ephemeral messages: checks the frame, then creates the
 * subscription. */
#include "frontd/rgp/handle.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/router.view.h"
#include "common/wire/scan.h"

#include "frontd/rgp/frames.h"
#include "frontd/stream/credit.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/topics/responses/reply_to.h"
#include "frontd/session/auth.h"
#include "frontd/topics/switch/screen.h"
#include "frontd/topics/switch/sieve.h"
#include "frontd/topics/switch/slow_subscriber.h"
#include "frontd/topics/switch/subscription.h"
#include "frontd/topics/switch/subscription_queue.h"

enum { MATCHERS_MAX = 64, CONSUMER_NAME_SIZE_MAX = 255 };

/* The functions that check the frame return 0 or FRAME_ANSWERED. */

/* Check the limits on the number of subscriptions. */
static int subscribe_quota(struct session *self, const struct frame_view *view,
                           const struct exchange *exchange)
{
    const struct settings *settings = self->frontd->settings;
    struct subscriptions_counts counts = subscriptions_count(self->frontd->subscriptions);
    const char *of = NULL;
    uint64_t max = 0;
    if (self->subscription_count >= settings->subscriptions_max) {
        of = "of one connection";
        max = settings->subscriptions_max;
    } else if (counts.count >= settings->subscriptions_total_max) {
        of = "of all connections";
        max = settings->subscriptions_total_max;
    } else if (exchange->subscriptions_max != 0 &&
               exchange->subscriptions >= exchange->subscriptions_max) {
        of = "of the exchange";
        max = exchange->subscriptions_max;
    }
    return of == NULL
               ? 0
               : frame_refuse(self, view, ERR_QUOTA,
                              STR_FORMAT(160, "subscriptions %s: at most %" PRIu64, of, max));
}

/* Append a matcher in its normal form, unless it is already there. */
static void matchers_add(struct buf *out, struct span matcher)
{
    char normal[TOPIC_SIZE_MAX + 1];
    struct span one = span_make(normal, topic_normalise(matcher, normal));
    struct view_list matchers = route_subscription_view(buf_span(out)).matchers;
    for (struct span other; view_next_bytes(&matchers, &other);) {
        if (span_equal(other, one)) {
            return;
        }
    }
    pb_append_bytes(out, ROUTE_SUBSCRIPTION__MATCHERS, one);
}

/* Check the matchers and the rights for them, and append them to a RouteSubscription. */
static int subscribe_matchers(struct session *self, const struct frame_view *view,
                              const Railgun__EsSubscribe *subscribe, struct buf *out)
{
    if (subscribe->n_matchers > MATCHERS_MAX) {
        return frame_refuse(self, view, ERR_QUOTA,
                            STR_FORMAT(160, "matchers: at most %d", (int) MATCHERS_MAX));
    }
    for (size_t i = 0; i < subscribe->n_matchers; i++) {
        struct span matcher = span_of(subscribe->matchers[i]);
        const char *reason = topic_check_matcher(matcher);
        struct reply_to address;
        if (reply_to_read(matcher, &address) == 0) {
            return frame_refuse(self, view, ERR_DENIED,
                                "matcher: reply addresses cannot be subscribed to");
        }
        if (reason != NULL) {
            return frame_refuse(self, view, ERR_BAD_REQUEST,
                                STR_FORMAT(160, "matcher %zu: %s", i, reason));
        }
        if (!auth_allows_routed(self, ACCESS_SUB, matcher)) {
            return frame_refuse(self, view, ERR_DENIED, "matcher: no rule allows all its topics");
        }
        matchers_add(out, matcher);
    }
    if (subscribe->n_matchers == 0 && !auth_allows_topic(self, ACCESS_SUB, span_of("#"))) {
        return frame_refuse(self, view, ERR_DENIED, "no rule allows all topics: name some");
    }
    if (subscribe->n_matchers == 0) {
        matchers_add(out, span_of("#"));
    }
    return 0;
}

/* Returns the value that the client asked for, but no more than the limit `most`. If the client did
 * not ask for a value (0), returns the limit. */
static uint64_t limited(uint64_t asked, uint64_t most)
{
    return asked == 0 || asked > most ? most : asked;
}

/* Check the other fields, and set `options` from them. */
static int subscribe_options(struct session *self, const struct frame_view *view,
                             const Railgun__EsSubscribe *subscribe,
                             struct subscription_options *options)
{
    const struct settings *settings = self->frontd->settings;
    options->number = view->channel;
    options->corr = view->corr;
    options->group = subscribe->group != NULL ? span_of(subscribe->group) : (struct span){0};
    if (options->group.size != 0 && frame_check_name(self, view, "group", options->group) != 0) {
        return FRAME_ANSWERED;
    }
    options->prefer_near = subscribe->prefer_near != 0;
    if (options->prefer_near && options->group.size == 0) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "prefer_near: for groups only");
    }
    options->only_watches = subscribe->only_watches != 0;
    if (options->only_watches && options->group.size != 0) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "only_watches: not in a group");
    }
    options->sticky_by_key = subscribe->sticky_by_key != 0;
    if (options->sticky_by_key && options->group.size == 0) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "sticky_by_key: for groups only");
    }
    if (subscribe->consumer != NULL && strlen(subscribe->consumer) > CONSUMER_NAME_SIZE_MAX) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "consumer name: too long");
    }
    if (subscribe->has_policy && (unsigned) subscribe->policy >= SUBSCRIPTION_POLICY_COUNT) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "policy: unknown");
    }
    options->policy = subscribe->has_policy ? (unsigned) subscribe->policy : 0;
    if (options->policy == SUBSCRIPTION_WAIT && subscribe->credit != NULL) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "policy WAIT: has no queue, so no credit");
    }
    options->no_echo = subscribe->no_echo != 0;
    options->messages_max =
        (uint32_t) limited(subscribe->max_messages, settings->es_queue_messages_max);
    options->bytes_max = (uint32_t) limited(subscribe->max_bytes, settings->es_queue_bytes_max);
    if (subscribe->credit != NULL) {
        options->needs_credit = true;
        const Railgun__Credit *credit = subscribe->credit;
        options->credit_messages = credit->messages;
        options->credit_bytes =
            credit_bytes_granted(credit->messages, credit->has_bytes, credit->bytes);
    }
    return 0;
}

int handle_es_subscribe(struct session *self, const struct frame_view *view, struct payload *owner)
{
    LOCAL_MESSAGE(Railgun__EsSubscribe, subscribe);
    LOCAL_BUF(matchers);
    struct exchange *exchange = NULL;
    struct subscription_options options = {0};
    (void) owner;
    int result = SCAN_UNPACK_FOREIGN(view->body, railgun__es_subscribe, &subscribe);
    if (result != 0) {
        return result;
    }
    if (frame_check_new_channel(self, view) != 0) {
        return FRAME_ANSWERED;
    }
    if (conn_state(self->conn) == CONN_DRAINING) {
        return frame_refuse(self, view, ERR_GOING_AWAY, "no new subscriptions");
    }
    if (subscribe_options(self, view, subscribe, &options) != 0 ||
        subscribe_matchers(self, view, subscribe, &matchers) != 0) {
        return FRAME_ANSWERED;
    }
    struct span name = span_of_field(subscribe->exchange);
    result = exchanges_ref(self->frontd->exchanges, self->namespace_, name, &exchange);
    if (result != 0) {
        return result == ERR_AGAIN ? result
                                   : frame_refuse(self, view, result, exchanges_problem(result));
    }
    if (subscribe_quota(self, view, exchange) != 0) {
        exchanges_unref(self->frontd->exchanges, &exchange);
        return FRAME_ANSWERED;
    }
    options.sieve = sieve_new(self, options.number, buf_span(&matchers), options.group);
    options.is_screened = name.size == 0 && screen_mark(self, &matchers);
    options.matchers = buf_span(&matchers);
    if (options.policy == SUBSCRIPTION_WAIT) {
        conn_allow_outbound(self->conn, WAIT_OUTBOUND_BYTES_MAX);
    }
    subscription_open(self, exchange, &options);
    return 0;
}
