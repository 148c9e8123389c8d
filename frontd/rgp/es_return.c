/* es_return: a subscriber that leaves returns the messages that it has not looked at. Other members
 * of its group get them, so each message is still processed at most once. A request that no other
 * member takes has lost its responder. Must never pass on a message that the client has not got. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/topic.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/es.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/rgp/reply_rights.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/session/auth.h"
#include "frontd/topics/switch/inlet.h"
#include "frontd/topics/responses/responses.h"
#include "frontd/topics/routes/routes.h"
#include "frontd/topics/switch/reroute.h"
#include "frontd/topics/switch/returnable.h"
#include "frontd/topics/switch/switch.h"

struct es_return {
    struct span exchange;
    struct span group;
    struct span messages; /* returned messages, which are read with es_next */
};

/* Returns 0 or ERR_PROTOCOL. The messages are the last field. */
static int return_read(struct span body, struct es_return *ret_return)
{
    struct pb_field field;
    int result = 0;
    *ret_return = (struct es_return){.messages = body};
    while ((result = pb_next(&body, &field)) == 1 && field.number != ES_RETURN__MESSAGES) {
        if (field.number == ES_RETURN__EXCHANGE && field.type == PB_BYTES) {
            ret_return->exchange = field.bytes;
        } else if (field.number == ES_RETURN__GROUP && field.type == PB_BYTES) {
            ret_return->group = field.bytes;
        }
        ret_return->messages = body;
    }
    return result < 0 ? result : 0;
}

/* Give a message to another member of the group. Returns 0, or ERR_AGAIN to try again later. */
static int return_one(struct session *session, struct exchange *exchange, struct span group,
                      const struct es_message *message, struct payload *owner)
{
    struct frontd *frontd = session->frontd;
    const struct route *route = NULL;
    struct switch_result result = {0};
    struct run run = {
        .messages = message->field,
        .count = 1,
        .owner = owner,
        .origin = ROUTE_LOCAL,
    };
    /* A client cannot have received what it may not subscribe to. */
    if (!auth_allows_routed(session, ACCESS_SUB, message->topic)) {
        return 0;
    }
    if (group.size != 0) {
        enum routes_result found = routes_find(frontd->routes, exchange, message->topic, &route);
        if (found == ROUTES_WAIT || (found == ROUTES_FOUND && !switch_has_room(frontd, route))) {
            return ERR_AGAIN;
        }
    }
    if (topic_is_reply(message->reply_to) && (topic_check_reply(message->reply_to) != NULL ||
                                              !reply_is_allowed(session, message->reply_to))) {
        return 0;
    }
    if (message->reply_to.size != 0 && !topic_is_reply(message->reply_to) &&
        !responses_take_back(frontd->responses, session, message->reply_to, &run)) {
        return 0; /* the request has ended */
    }
    bool is_genuine = group.size != 0 && returnable_take(session, exchange, group, message);
    if (is_genuine && route != NULL) {
        switch_to_group(frontd, exchange, route, group, &run, &result);
        run_release(&run);
    }
    if (is_genuine && run.refused_by != 0 && result.receivers == 0 &&
        reroute_take(frontd, run.refused_by, &run, true)) {
        return 0;
    }
    if (run.request != 0 && (result.receivers == 0 || result.is_forwarded)) {
        responses_gone_from_here(frontd->responses, &run);
    }
    return 0;
}

static int return_all(struct session *session, struct exchange *exchange, struct span group,
                      struct span messages, struct payload *owner)
{
    struct inlet_memo *memo = inlet_memo(session->frontd);
    uint64_t bytes =
        max_u64(es_limits_default().message_bytes_max, session->frontd->settings->record_bytes_max);
    struct es_limits limits = message_limits(bytes, true); /* it may be from NATS */
    struct span rest = span_after(messages, memo->done);
    struct es_message message;
    int result = 0;
    while ((result = es_next(&rest, &limits, &message)) != 0) {
        if (result == ERR_PROTOCOL) {
            return result;
        }
        if (result == 1 && return_one(session, exchange, group, &message, owner) != 0) {
            if (!memo->is_waiting && group.size != 0) {
                memo->is_waiting = true;
                routes_look_up(session->frontd->routes, exchange, rest);
            }
            return ERR_AGAIN;
        }
        memo->done = (uint64_t) (rest.data - messages.data);
    }
    return 0;
}

static int return_step(struct session *session, const struct frame_view *view,
                       struct payload *owner)
{
    struct exchanges *exchanges = session->frontd->exchanges;
    struct exchange *exchange = NULL;
    struct es_return frame;
    if (!inlet_memo(session->frontd)->is_kept) {
        /* The frame may take several turns. So the inlet must first store it, with a memo of how
         * many of its messages are done. */
        return ERR_AGAIN;
    }
    int result = return_read(view->body, &frame);
    if (result != 0) {
        return result;
    }
    result = exchanges_ref(exchanges, session->namespace_, frame.exchange, &exchange);
    if (result == ERR_AGAIN) {
        return result;
    }
    if (result != 0) {
        return frame_refuse(session, view, result, exchanges_problem(result));
    }
    result = return_all(session, exchange, frame.group, frame.messages, owner);
    exchanges_unref(exchanges, &exchange);
    if (result == 0 && view->corr != 0) {
        session_send(session, view->channel, view->corr, RAILGUN__FRAME__BODY_ES_PUBLISH_OK,
                     (struct span){0});
    }
    return result;
}

/* Nobody took the rest: its requests have lost their responder. */
static void return_late(struct session *session, const struct frame_view *view)
{
    struct responses *responses = session->frontd->responses;
    struct es_limits limits = es_limits_accepted();
    struct es_return frame;
    struct es_message message;
    if (session->is_dead) {
        return; /* closing a session also ends its part in all requests */
    }
    if (return_read(view->body, &frame) == 0) {
        struct span rest = span_after(frame.messages, inlet_memo(session->frontd)->done);
        int result = 0;
        while ((result = es_next(&rest, &limits, &message)) != 0 && result != ERR_PROTOCOL) {
            struct run run = {.origin = ROUTE_LOCAL};
            if (result == 1 && message.reply_to.size != 0 &&
                responses_take_back(responses, session, message.reply_to, &run)) {
                responses_gone_from_here(responses, &run);
            }
        }
    }
    session_send_refusal(session, view, ERR_NO_QUORUM, "no route in time");
}

int handle_es_return(struct session *self, const struct frame_view *view, struct payload *owner)
{
    static const struct inlet_kind kind = {return_step, NULL, return_late};
    int result = inlet_take(self, view, owner, &kind);
    inlets_progress(self->frontd->inlets);
    return result;
}
