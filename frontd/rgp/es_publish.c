/* es_publish: the hot path of ephemeral messages. A frame is walked once. Consecutive messages with
 * the same topic are a run: looked up once, and passed on as the bytes that arrived. A frame waits
 * while a topic has no route, or while a neighbour has no room (inlet.h).
 *
 * A frame that wants a receipt is published as a whole. Any other is published up to the first
 * topic without a route, and continued when routes arrive. So it needs few routes at a time, and a
 * small route cache cannot block it. */
#include "frontd/rgp/handle.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/wire/batch_limit.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/es.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/rgp/reply_rights.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/session/auth.h"
#include "frontd/topics/switch/inlet.h"
#include "frontd/topics/routes/routes.h"
#include "frontd/topics/switch/switch.h"

enum {
    SCRATCH_KEPT_MAX = 256 << 10,
    /* Number of topics that are looked up together with the first one that has no route. */
    LOOK_AHEAD_MAX = 4096,
};

/* Consecutive messages with the same route. */
struct publish_run {
    struct span messages;
    uint32_t count;
    const struct route *route;
};

/* A frame that is being processed. */
struct publish {
    struct session *session;
    const struct frame_view *view;
    struct payload *owner;
    struct exchange *exchange;
    struct span messages;
    struct buf *runs;       /* array of struct publish_run */
    struct span topic;      /* the topic of the last run */
    bool is_answer;         /* the last message was allowed only with its key */
    uint32_t count;         /* number of all messages, or of those before `waiting` */
    uint32_t bad_count;     /* messages that are not published */
    const char *bad_reason; /* the reason for the first of them, or NULL */
    int bad_error;
    uint32_t bad_index;
    struct span bad_topic;
    const uint8_t *waiting; /* the first message without a route, or NULL */
};

/* --- walking the frame --- */

/* Does each message have its own result, because the client has not chosen the batch? Then the
 * receipt has UINT32_MAX for a message with too many receivers, and the other messages are
 * published. The receipt has 0 if nobody really got the message. */
static bool has_single_results(const struct publish *self)
{
    return self->session->outlet->batches_messages;
}

static void publish_bad(struct publish *self, struct span topic, int error, const char *reason)
{
    self->bad_count++;
    if (self->bad_reason == NULL) {
        self->bad_error = error;
        self->bad_reason = reason;
        self->bad_index = self->count;
        self->bad_topic = topic;
    }
}

static struct publish_run *publish_last(const struct publish *self)
{
    return (struct publish_run *) (void *) (self->runs->data + self->runs->size) - 1;
}

static bool publish_run_add(struct publish *self, const struct es_message *message,
                            const struct route *route)
{
    struct publish_run run = {message->field, 1, route};
    uint8_t *at = buf_try_reserve(self->runs, sizeof(run));
    if (at == NULL) {
        return false;
    }
    memcpy(at, &run, sizeof(run));
    buf_advance(self->runs, sizeof(run));
    self->topic = message->topic;
    return true;
}

/* Remember the first and the last topic without a route. The frame is walked again when both have a
 * route. */
static void publish_wait(struct publish *self, const struct es_message *message)
{
    struct inlet_memo *memo = inlet_memo(self->session->frontd);
    struct span topic = message->topic;
    uint64_t at = (uint64_t) (topic.data - self->view->body.data) << 8 | topic.size;
    if (self->waiting == NULL) {
        self->waiting = message->field.data;
        memo->first = at;
    }
    memo->last = at;
    memo->is_waiting = true;
}

/* Handle a message that cannot extend the last run, because it has another topic or does not
 * directly follow. Returns 0, or an error that closes the connection. */
static int publish_other(struct publish *self, const struct es_message *message)
{
    struct frontd *frontd = self->session->frontd;
    const struct route *route = NULL;
    if (message->reply_to.size != 0 && topic_check_reply(message->reply_to) != NULL) {
        publish_bad(self, message->topic, ERR_BAD_REQUEST,
                    "reply_to: clients may only set '>' and a topic");
        return 0;
    }
    self->is_answer = inboxes_await_answer(self->session, message->topic, message->key);
    if (!self->is_answer && !session_is_marked(self->session, self->view->corr, SESSION_CORR_OWN) &&
        !auth_allows_routed(self->session, ACCESS_PUB, message->topic)) {
        publish_bad(self, message->topic, ERR_DENIED, "no rule allows this topic");
        return 0;
    }
    if (message->reply_to.size != 0 && !reply_is_allowed(self->session, message->reply_to)) {
        publish_bad(self, message->topic, ERR_DENIED,
                    "reply_to: no role or rule allows publishing there");
        return 0;
    }
    switch (routes_find(frontd->routes, self->exchange, message->topic, &route)) {
    case ROUTES_WAIT:
        publish_wait(self, message);
        return 0;
    case ROUTES_BAD_TOPIC:
        publish_bad(self, message->topic, ERR_BAD_REQUEST, topic_check(message->topic));
        return 0;
    case ROUTES_FOUND:
        if (route->error != 0 && !has_single_results(self)) {
            publish_bad(self, message->topic, route->error, "the message has too many receivers");
            return 0;
        }
        break;
    }
    return publish_run_add(self, message, route) ? 0 : ERR_OVERLOADED;
}

/* Look up topics after the first one without a route, and check the form of all messages.
 * Return values: see publish_walk. */
static int publish_look_ahead(struct publish *self, struct span messages,
                              const struct es_limits *limits)
{
    struct routes *routes = self->session->frontd->routes;
    struct es_message message;
    struct span topic = {0};
    uint32_t count = self->count + 1;
    uint32_t lookups = 0;
    int result = 0;
    while ((result = es_next(&messages, limits, &message)) != 0) {
        const struct route *route = NULL;
        if (result == ERR_PROTOCOL || count == limits->messages_max) {
            self->count = count;
            return result == ERR_PROTOCOL ? result : ERR_TOO_LARGE;
        }
        if (result > 0 && lookups < LOOK_AHEAD_MAX && !span_equal(message.topic, topic)) {
            topic = message.topic;
            lookups++;
            if (routes_find(routes, self->exchange, topic, &route) == ROUTES_WAIT) {
                publish_wait(self, &message);
            }
        }
        count++;
    }
    return 0;
}

/* Walk all messages up to the first without a route. Returns 0; ERR_PROTOCOL if the frame is
 * malformed; ERR_TOO_LARGE if it has too many messages; or ERR_OVERLOADED. */
static int publish_walk(struct publish *self)
{
    struct span messages = self->messages;
    const struct frontd *frontd = self->session->frontd;
    uint64_t own_max = self->session->outlet->message_bytes_max;
    struct es_limits limits =
        message_limits(own_max != 0 ? own_max : frontd->settings->record_bytes_max,
                       self->session->outlet->checks_limits);
    struct es_message message;
    struct publish_run *last = NULL;
    bool is_asking = self->view->corr != 0;
    int result = 0;
    while ((result = es_next(&messages, &limits, &message)) != 0) {
        if (result == ERR_PROTOCOL || self->count == limits.messages_max) {
            return result == ERR_PROTOCOL ? result : ERR_TOO_LARGE;
        }
        if (result < 0) {
            publish_bad(self, (struct span){0}, result,
                        result == ERR_TOO_LARGE ? MESSAGE_LIMITS_TEXT
                                                : "topic: longer than 255 bytes");
        } else if (last != NULL && span_equal(message.topic, self->topic) &&
                   last->messages.data + last->messages.size == message.field.data &&
                   message.reply_to.size == 0) {
            last->messages.size += message.field.size;
            last->count++;
        } else {
            result = publish_other(self, &message);
            if (result != 0) {
                return result;
            }
            if (self->waiting != NULL) {
                return publish_look_ahead(self, messages, &limits);
            }
            last = self->runs->size != 0 && !self->is_answer ? publish_last(self) : NULL;
        }
        self->count++;
        if (is_asking && self->bad_reason != NULL) {
            return 0; /* no message of this frame will be published */
        }
    }
    return 0;
}

/* --- answers --- */

static uint32_t publish_count(struct span messages)
{
    struct es_limits limits = es_limits_default();
    struct es_message message;
    uint32_t count = 0;
    int result = 0;
    while ((result = es_next(&messages, &limits, &message)) != 0 && result != ERR_PROTOCOL) {
        count++;
    }
    return count;
}

static int publish_refuse(const struct publish *self, int error, const char *detail)
{
    uint32_t count = publish_count(self->messages);
    self->exchange->counts.published += count;
    self->exchange->counts.refused += count;
    return frame_refuse(self->session, self->view, error, detail);
}

static int publish_refuse_bad(const struct publish *self)
{
    bool is_topic = self->bad_error == ERR_BAD_REQUEST && strchr(self->bad_reason, ':') == NULL;
    const char *detail = STR_FORMAT(160, "message %" PRIu32 ": %s%s", self->bad_index,
                                    is_topic ? "topic: " : "", self->bad_reason);
    return publish_refuse(self, self->bad_error, detail);
}

/* Answer how many subscriptions and groups matched each message. */
static void publish_answer(const struct publish *self, struct buf *matched)
{
    LOCAL_BUF(body);
    bool is_reply = self->view->field == RAILGUN__FRAME__BODY_REPLY; /* see reply.c */
    if (self->count != 0 && !is_reply) {
        pb_append_bytes(&body, ES_PUBLISH_OK__MATCHED, buf_span(matched));
    }
    session_send(self->session, self->view->channel, self->view->corr,
                 is_reply ? RAILGUN__FRAME__BODY_REPLY_OK : RAILGUN__FRAME__BODY_ES_PUBLISH_OK,
                 buf_span(&body));
}

static void matched_add(struct buf *matched, uint32_t entities, uint32_t count)
{
    size_t each = pb_varint_size(entities);
    uint8_t *at = buf_reserve(matched, each * count + PB_VARINT_SIZE_MAX);
    if (each == 1) {
        memset(at, (int) entities, count);
    } else {
        uint8_t *to = at;
        for (uint32_t i = 0; i < count; i++) {
            to = pb_put_varint(to, entities);
        }
    }
    buf_advance(matched, each * count);
}

/* --- messages on their way --- */

/* Do both routes lead to exactly the same plain, local subscriptions? */
static bool routes_are_same(const struct route *a, const struct route *b)
{
    if (a == b) {
        return a->group_count == 0;
    }
    if (a->group_count + b->group_count != 0 || a->error != b->error ||
        a->plain_count != b->plain_count || a->plain_count > 1 || a->entities != b->entities) {
        return false;
    }
    return a->plain_count == 0 ||
           (a->plain->is_local && b->plain->is_local && a->plain->count == b->plain->count &&
            memcmp(a->plain->ids, b->plain->ids, a->plain->count * sizeof(uint64_t)) == 0);
}

/* The usual case: no other frontd and no group. */
static bool route_is_here(const struct route *route)
{
    return route->group_count == 0 &&
           (route->plain_count == 0 || (route->plain_count == 1 && route->plain->is_local));
}

static bool publish_has_room(const struct publish *self)
{
    struct frontd *frontd = self->session->frontd;
    const struct publish_run *run = (const struct publish_run *) (void *) self->runs->data;
    const struct publish_run *end = run + self->runs->size / sizeof(*run);
    const struct route *last = NULL;
    for (; run != end; run++) {
        if (run->route != last && !route_is_here(run->route) &&
            !switch_has_room(frontd, run->route)) {
            return false;
        }
        last = run->route;
    }
    return true;
}

/* Send all runs, and join those with the same route. Returns how many bytes of output this made. */
static uint64_t publish_pass(const struct publish *self, struct buf *matched)
{
    struct frontd *frontd = self->session->frontd;
    const struct publish_run *at = (const struct publish_run *) (void *) self->runs->data;
    const struct publish_run *end = at + self->runs->size / sizeof(*at);
    uint64_t output = 0;
    while (at != end) {
        struct run run = {
            .messages = at->messages,
            .count = at->count,
            .owner = self->owner,
            .origin = ROUTE_LOCAL,
            .publisher = self->session,
        };
        const struct route *route = at->route;
        for (at++; at != end && routes_are_same(route, at->route) &&
                   run.messages.data + run.messages.size == at->messages.data;
             at++) {
            run.messages.size += at->messages.size;
            run.count += at->count;
        }
        struct switch_result result = {0};
        uint32_t entities = route->entities;
        if (route->error != 0) {
            self->exchange->counts.refused += run.count;
            entities = UINT32_MAX;
        } else if (entities == 0) {
            self->exchange->counts.unmatched += run.count;
        } else {
            switch_run(frontd, self->exchange, route, &run, &result);
            output += run.messages.size * result.outputs;
            run_release(&run);
            entities = result.receivers == 0 && has_single_results(self) ? 0 : entities;
        }
        if (matched != NULL) {
            matched_add(matched, entities, run.count);
        }
    }
    return output;
}

static void publish_now(const struct publish *self)
{
    LOCAL_BUF(matched);
    bool is_asking = self->view->corr != 0;
    self->exchange->counts.published += self->count;
    self->exchange->counts.refused += self->bad_count;
    uint64_t output = publish_pass(self, is_asking ? &matched : NULL);
    inlet_charge(self->session, output);
    if (is_asking) {
        publish_answer(self, &matched);
    } else if (self->bad_reason != NULL) {
        struct span topic = topic_check(self->bad_topic) == NULL ? self->bad_topic : span_of("");
        session_send_refusal(self->session, self->view, self->bad_error,
                             STR_FORMAT(400, "%.*s%s%s", (int) topic.size,
                                        (const char *) topic.data, topic.size != 0 ? ": " : "",
                                        self->bad_reason));
    }
}

static bool publish_topic_is_waiting(const struct publish *self, uint64_t mark)
{
    const struct route *route = NULL;
    struct span topic = span_make(self->view->body.data + (mark >> 8), mark & 0xff);
    return routes_find(self->session->frontd->routes, self->exchange, topic, &route) == ROUTES_WAIT;
}

/* Is one of the remembered topics still without a route? Then walking the frame is useless. */
static bool publish_is_waiting(const struct publish *self)
{
    struct inlet_memo *memo = inlet_memo(self->session->frontd);
    bool is_whole = self->view->corr != 0;
    if (memo->is_waiting) {
        memo->is_waiting = publish_topic_is_waiting(self, memo->first) ||
                           (is_whole && publish_topic_is_waiting(self, memo->last));
    }
    return memo->is_waiting;
}

static int publish_frame(struct publish *self)
{
    if (publish_is_waiting(self)) {
        return ERR_AGAIN;
    }
    int result = publish_walk(self);
    if (result == ERR_TOO_LARGE) {
        const char *detail = STR_FORMAT(64, "more than %" PRIu32 " messages", self->count);
        return publish_refuse(self, result, detail);
    }
    if (result != 0) {
        return result;
    }
    if (self->view->corr != 0 && self->bad_reason != NULL) {
        return publish_refuse_bad(self);
    }
    struct inlet_memo *memo = inlet_memo(self->session->frontd);
    bool is_in_parts = memo->is_kept && self->view->corr == 0 && self->count != 0;
    if ((self->waiting != NULL && !is_in_parts) || !publish_has_room(self)) {
        return ERR_AGAIN;
    }
    publish_now(self);
    if (self->waiting != NULL) {
        memo->done += (uint64_t) (self->waiting - self->messages.data);
        return ERR_AGAIN;
    }
    return 0;
}

static int publish_step(struct session *session, const struct frame_view *view,
                        struct payload *owner)
{
    struct frontd *frontd = session->frontd;
    struct es_publish frame;
    struct publish publish = {
        .session = session,
        .view = view,
        .owner = owner,
        .runs = switch_scratch(frontd),
    };
    if (es_publish_read(view->body, &frame) != 0) {
        return ERR_PROTOCOL;
    }
    int result =
        exchanges_ref(frontd->exchanges, session->namespace_, frame.exchange, &publish.exchange);
    if (result == ERR_AGAIN) {
        return result;
    }
    if (result != 0) {
        return frame_refuse(session, view, result, exchanges_problem(result));
    }
    publish.messages = span_after(frame.messages, inlet_memo(frontd)->done);
    session->refuses_echo = session_is_marked(session, view->corr, SESSION_CORR_NO_ECHO);
    result = publish_frame(&publish);
    session->refuses_echo = false;
    exchanges_unref(frontd->exchanges, &publish.exchange);
    buf_reset(publish.runs);
    if (publish.runs->capacity > SCRATCH_KEPT_MAX) {
        buf_release(publish.runs);
    }
    return result;
}

static void publish_look_up(struct session *session, const struct frame_view *view)
{
    struct frontd *frontd = session->frontd;
    struct exchange *exchange = NULL;
    struct es_publish frame;
    if (es_publish_read(view->body, &frame) == 0 &&
        exchanges_ref(frontd->exchanges, session->namespace_, frame.exchange, &exchange) == 0) {
        routes_look_up(frontd->routes, exchange, frame.messages);
        exchanges_unref(frontd->exchanges, &exchange);
    }
}

/* --- timeout --- */

static void publish_late(struct session *session, const struct frame_view *view)
{
    struct exchanges *exchanges = session->frontd->exchanges;
    struct exchange *exchange = NULL;
    struct es_publish frame;
    int error = ERR_NO_QUORUM;
    const char *detail = "raftd is not reachable";
    if (es_publish_read(view->body, &frame) == 0 &&
        exchanges_ref(exchanges, session->namespace_, frame.exchange, &exchange) == 0) {
        const struct inlet_memo *memo = inlet_memo(session->frontd);
        uint32_t count = publish_count(span_after(frame.messages, memo->done));
        exchange->counts.published += count;
        exchange->counts.refused += count;
        exchanges_unref(exchanges, &exchange);
        error = memo->is_waiting ? ERR_NO_QUORUM : ERR_OVERLOADED;
        detail = memo->is_waiting ? "routerd is not reachable"
                                  : "another frontd accepts no more messages";
    }
    if (!session->is_dead) {
        session_send_refusal(session, view, error, detail);
    }
}

int handle_es_publish(struct session *self, const struct frame_view *view, struct payload *owner)
{
    static const struct inlet_kind kind = {publish_step, publish_look_up, publish_late};
    return inlet_take(self, view, owner, &kind);
}
