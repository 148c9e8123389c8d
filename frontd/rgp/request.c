/* request: Request and RequestCancel. Requests pass through the connection's inlet, in order with
 * everything else that the client publishes. There a request gets its route and, if wanted, its
 * name. It is sent as a message with an address for replies. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/wire/batch_limit.h"
#include "common/wire/es.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/session/auth.h"
#include "frontd/topics/switch/inlet.h"
#include "frontd/topics/switch/messages.h"
#include "frontd/topics/responses/reply_to.h"
#include "frontd/topics/responses/asked.h"
#include "frontd/topics/switch/switch.h"

enum { REPLY_TO_FIELD_SIZE_MAX = 2 + REPLY_TO_SIZE_MAX };

/* --- checking --- */

/* Check a request. Returns 0 if it is valid. After ERR_PROTOCOL, the caller closes the connection.
 * After other errors, it refuses the request, with *ret_problem as detail (may be NULL). */
static int request_check(struct session *session, const struct request_view *request,
                         const char **ret_problem)
{
    static const char no_reply_to[] = "reply_to: only the server may set it";
    struct es_limits limits = es_limits_default();
    struct es_message message;
    *ret_problem = NULL;
    if (session->frontd->is_grace_over) {
        return ERR_GOING_AWAY;
    }
    if (request->timeout_ms > ASKED_TIMEOUT_MAX_MS) {
        *ret_problem = "timeout_ms: at most 600,000";
    } else if (request->max_replies > ASKED_REPLIES_MAX) {
        *ret_problem = "max_replies: at most 65,535";
    } else if (!request->has_message) {
        *ret_problem = "message is missing";
    } else if (request->response.size != 0) {
        *ret_problem = name_check(request->response) != NULL ? "response: not a valid name" : NULL;
    }
    if (*ret_problem != NULL) {
        return ERR_BAD_REQUEST;
    }
    limits.message_bytes_max -= REPLY_TO_FIELD_SIZE_MAX;
    int result = es_message_read(request->message, &limits, &message);
    if (result == 0 && message.reply_to.size != 0) {
        *ret_problem = no_reply_to;
        return ERR_BAD_REQUEST;
    }
    if (result == 0 && !auth_allows_topic(session, ACCESS_PUB, message.topic)) {
        *ret_problem = "no rule allows this topic";
        return ERR_DENIED;
    }
    if (result == ERR_TOO_LARGE) {
        *ret_problem = MESSAGE_LIMITS_TEXT;
    } else if (result == ERR_BAD_REQUEST) {
        *ret_problem = "topic is too long";
    }
    return result;
}

/* --- in the inlet --- */

/* Build a run of one message: the request with its address and its deadline. Returns NULL if there
 * is no memory. */
static struct payload *request_message(struct frontd *frontd, const struct asked *asked,
                                       struct span raw)
{
    uint8_t fields[REPLY_TO_FIELD_SIZE_MAX + 1 + PB_VARINT_SIZE_MAX];
    struct reply_to address = responses_address(frontd->responses, asked->number, asked->secret);
    uint8_t *length = pb_put_tag(fields, ES_MESSAGE__REPLY_TO, PB_BYTES);
    *length = (uint8_t) reply_to_write(&address, length + 1);
    uint8_t *end = pb_put_varint(
        pb_put_tag(length + 1 + *length, ES_MESSAGE__TIMEOUT_MS, PB_VARINT), asked->timeout_ms);
    uint64_t left_ms = asked->due_ms - min_u64(asked->due_ms, loop_now_ms(frontd->loop));
    return messages_with_deadline(raw, span_make(fields, (size_t) (end - fields)), left_ms);
}

/* Send the request. It may end at once if no subscriber can take it. */
static int request_send(struct asked *asked, struct exchange *exchange, const struct route *route,
                        struct span raw)
{
    struct session *session = asked->session;
    struct payload *payload = request_message(session->frontd, asked, raw);
    if (payload == NULL) {
        return ERR_OVERLOADED;
    }
    exchange->counts.published++;
    exchange->counts.requests++;
    if (route->entities == 0) {
        exchange->counts.unmatched++;
    }
    uint64_t outputs = asked_send(asked, exchange, route, payload);
    inlet_charge(session, payload_size(payload) * (1 + outputs));
    payload_unref(&payload);
    return 0;
}

/* Send the request along its route. Returns 0, or ERR_AGAIN if it must wait. After other errors,
 * the caller refuses the request, with *ret_problem as detail. */
static int request_route(struct asked *asked, struct exchange *exchange, struct span raw,
                         const char **ret_problem)
{
    struct session *session = asked->session;
    struct frontd *frontd = session->frontd;
    struct es_limits limits = es_limits_default();
    struct es_message message;
    const struct route *route = NULL;
    int result = es_message_read(raw, &limits, &message);
    INVARIANT(result == 0); /* request_check has checked the message */
    if (!auth_allows_topic(session, ACCESS_PUB, message.topic)) {
        *ret_problem = AUTH_RIGHT_LOST; /* while the request waited */
        return ERR_DENIED;
    }
    enum routes_result found = routes_find(frontd->routes, exchange, message.topic, &route);
    if (found == ROUTES_WAIT) {
        return ERR_AGAIN;
    }
    if (found == ROUTES_BAD_TOPIC) {
        *ret_problem = "topic is not valid";
        return ERR_BAD_REQUEST;
    }
    if (route->error != 0) {
        *ret_problem = "the request has too many receivers";
        return route->error;
    }
    if (!switch_has_room(frontd, route)) {
        return ERR_AGAIN;
    }
    return request_send(asked, exchange, route, raw);
}

/* Return values: see request_route. */
static int request_go(struct asked *asked, const struct request_view *request,
                      const char **ret_problem)
{
    struct session *session = asked->session;
    struct frontd *frontd = session->frontd;
    struct exchange *exchange = NULL;
    if (request->response.size != 0 && !asked_claim(asked, request->response)) {
        return ERR_AGAIN;
    }
    int result =
        exchanges_ref(frontd->exchanges, session->namespace_, request->exchange, &exchange);
    if (result == ERR_NOT_FOUND) { /* as in frame_refuse */
        enum barrier_state state =
            session_check_barrier(session, &session->wait, frontd->settings->request_timeout_ms);
        if (state != BARRIER_PASSED) {
            *ret_problem = barrier_problem(frontd->barrier);
            return state == BARRIER_WAITS ? ERR_AGAIN : ERR_NO_QUORUM;
        }
    }
    if (result != 0) {
        *ret_problem = exchanges_problem(result);
        return result;
    }
    result = request_route(asked, exchange, request->message, ret_problem);
    if (result != 0 && result != ERR_AGAIN) {
        exchange->counts.published++;
        exchange->counts.refused++;
    }
    exchanges_unref(frontd->exchanges, &exchange);
    return result;
}

static int request_step(struct session *session, const struct frame_view *view,
                        struct payload *owner)
{
    struct asked *asked = asked_first_unsent(session);
    struct request_view request = request_view(view->body); /* handle_request has checked it */
    const char *problem = NULL;
    (void) owner; /* the message is sent as a copy, with its address */
    INVARIANT(asked != NULL);
    if (asked->sm.state == ASKED_UNSENT) {
        int result = request_go(asked, &request, &problem);
        if (result == 0) {
            return 0;
        }
        if (result == ERR_AGAIN && asked->sm.state == ASKED_UNSENT) {
            return ERR_AGAIN;
        }
        if (asked->sm.state == ASKED_UNSENT) {
            asked_end(asked, result, problem);
        }
    }
    asked_forget(asked);
    return 0;
}

static void request_look_up(struct session *session, const struct frame_view *view)
{
    struct frontd *frontd = session->frontd;
    struct es_limits limits = es_limits_default();
    struct exchange *exchange = NULL;
    const struct route *route = NULL;
    struct request_view request;
    struct es_message message;
    if (request_view_check(view->body, &request) == 0 &&
        es_message_read(request.message, &limits, &message) == 0 &&
        exchanges_ref(frontd->exchanges, session->namespace_, request.exchange, &exchange) == 0) {
        /* only starts the lookup */
        (void) routes_find(frontd->routes, exchange, message.topic, &route);
        exchanges_unref(frontd->exchanges, &exchange);
    }
}

static void request_late(struct session *session, const struct frame_view *view)
{
    struct asked *asked = asked_first_unsent(session);
    (void) view;
    if (session->is_dead) {
        return; /* responses_session_closed ends all requests */
    }
    INVARIANT(asked != NULL);
    if (asked->sm.state == ASKED_UNSENT) {
        asked_end(asked, ERR_NO_QUORUM, "no route in time");
    }
    asked_forget(asked);
}

static const struct inlet_kind request_kind = {request_step, request_look_up, request_late};

/* --- frames --- */

int handle_request(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct frontd *frontd = self->frontd;
    struct request_view request;
    const char *problem = NULL;
    int result = request_view_check(view->body, &request);
    if (result != 0) {
        return result;
    }
    if (view->corr == 0) {
        /* only counts the error: a request with corr 0 gets no answer */
        return frame_refuse(self, view, ERR_BAD_REQUEST, NULL);
    }
    if (self->request_count >= frontd->settings->requests_max) {
        return ERR_AGAIN;
    }
    result = request_check(self, &request, &problem);
    if (result == ERR_PROTOCOL) {
        return result;
    }
    if (result == 0 && session_corr_is_open(self, view->corr)) {
        result = ERR_BAD_REQUEST;
        problem = "corr is in use by an open request";
    }
    struct asked *asked =
        result == 0 ? asked_open(responses_asked(frontd->responses), self, view, &request) : NULL;
    if (result == 0 && asked == NULL) {
        result = ERR_QUOTA;
        problem = "limits.open_requests";
    }
    if (result != 0) {
        asked_refuse(self, view, result, problem);
        return FRAME_ANSWERED;
    }
    result = inlet_take(self, view, owner, &request_kind);
    if (result == ERR_AGAIN) {
        asked_forget(asked); /* the frame must wait, and is handled again later */
    }
    return result;
}

int handle_request_cancel(struct session *self, const struct frame_view *view,
                          struct payload *owner)
{
    struct request_cancel_view cancel;
    (void) owner;
    int result = request_cancel_view_read(view->body, &cancel);
    if (result == 0) {
        asked_cancel(self, cancel.request); /* the request may have ended already */
    }
    return result;
}
