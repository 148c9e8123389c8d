/* reply: passes a client's reply to its request: directly if this frontd keeps the request,
 * otherwise over the bus. Replies that come too late are refused with RS_CLOSED. */

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"

#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/responses/private.h"
#include "frontd/topics/switch/switch.h"

enum { NUMBER_SIZE = 8, META_SIZE_MAX = 2 * (2 + NUMBER_SIZE) };

static void reply_answer(struct session *session, uint32_t channel, uint64_t corr, int result)
{
    if (result == ERR_RS_CLOSED) {
        session->frontd->responses->closed_replies++;
    }
    if (result != 0) {
        session_send_error(session, channel, corr, result,
                           result == ERR_NO_QUORUM ? "no routerd answers" : NULL);
    } else if (corr != 0) {
        session_send(session, channel, corr, RAILGUN__FRAME__BODY_REPLY_OK, (struct span){0});
    }
}

/* --- to a request of this frontd --- */

static int reply_here(struct session *self, const struct frame_view *view, struct payload *owner,
                      uint64_t request, const uint64_t *secret, struct span bytes)
{
    struct slice message = {owner, bytes}; /* borrowed: the output takes its own reference */
    bool is_more_wanted = false;
    if (session_corr_is_open(self, view->corr)) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "corr is in use by an open request");
    }
    int result =
        responses_take_reply(self->frontd->responses, request, secret, &message, &is_more_wanted);
    reply_answer(self, view->channel, view->corr, result);
    return 0;
}

/* --- to a request of another frontd --- */

/* Keep the key of the `struct given` until the other frontd has answered (reply_done). */
static void key_keep(struct request *request, const struct given_key *key)
{
    buf_set(&request->keep, span_make(key, sizeof(*key)));
}

static struct given_key key_kept(const struct request *request)
{
    struct given_key key;
    memcpy(&key, request->keep.data, sizeof(key));
    return key;
}

static void reply_done(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    struct given_key key = key_kept(request);
    int result = outcome == BUS_OK ? reply->status : ERR_RS_CLOSED;
    given_replied(request->frontd->responses->given, &key, result == 0 && reply->subject == 1);
    if (request->session != NULL) {
        reply_answer(request->session, request->channel, request->corr, result);
    }
}

/* Takes the request. `message` is borrowed. */
static void reply_ask(struct request *request, const struct given_key *key, const uint64_t *secret,
                      const struct slice *message)
{
    struct frontd *frontd = request->frontd;
    uint8_t meta[META_SIZE_MAX];
    uint8_t *at = pb_put_tag(meta, RS_REPLY__REQUEST, PB_FIXED64);
    bytes_put_u64(at, key->request);
    at += NUMBER_SIZE;
    if (secret != NULL) {
        at = pb_put_varint(pb_put_tag(at, RS_REPLY__SECRET, PB_BYTES), NUMBER_SIZE);
        bytes_put_u64(at, *secret);
        at += NUMBER_SIZE;
    }
    key_keep(request, key);
    given_replying(frontd->responses->given, key);
    neighbours_ask(frontd->neighbours, (unsigned) key->origin, request,
                   RAILGUN__BUS_TYPE__BUS_RS_REPLY, span_make(meta, (size_t) (at - meta)), message,
                   frontd->settings->request_timeout_ms);
}

static int reply_elsewhere(struct session *self, const struct frame_view *view,
                           struct payload *owner, unsigned origin, const struct reply_to *address,
                           struct span bytes)
{
    struct frontd *frontd = self->frontd;
    struct slice message = {owner, bytes};
    struct given_key key = {self->publisher, origin, address->request};
    struct request *request = NULL;
    if (!neighbours_has_room(frontd->neighbours, origin)) {
        return ERR_AGAIN; /* the other frontd has no room, or is still being connected */
    }
    if (!neighbours_is_up(frontd->neighbours, origin)) {
        reply_answer(self, view->channel, view->corr, ERR_RS_CLOSED);
        return 0;
    }
    int result = session_request(self, view, reply_done, &request);
    if (result != 0) {
        return result;
    }
    reply_ask(request, &key, &address->secret, &message);
    return 0;
}

int responses_reply_to(struct session *self, const struct frame_view *view, struct payload *owner,
                       const struct reply_to *address, struct span bytes)
{
    unsigned origin = responses_origin(self->frontd->responses, address);
    if (origin == ROUTE_LOCAL) {
        return reply_here(self, view, owner, address->request, &address->secret, bytes);
    }
    return reply_elsewhere(self, view, owner, origin, address, bytes);
}

/* --- by name --- */

static void reply_resolved(void *ud, uint64_t token, int result, unsigned instance, uint64_t number)
{
    struct responses *self = ud;
    struct request *request = hash64_remove(self->resolving, token);
    bool is_more_wanted = false;
    if (request == NULL) {
        return;
    }
    struct given_key key = key_kept(request);
    key.origin = instance;
    key.request = number;
    if (result == 0 && instance == self->instance) {
        result = responses_take_reply(self, number, NULL, &request->body, &is_more_wanted);
    } else if (result == 0 && neighbours_is_up(self->frontd->neighbours, instance)) {
        struct slice message = request->body;
        request->body = (struct slice){0};
        reply_ask(request, &key, NULL, &message);
        slice_release(&message);
        return;
    } else if (result == 0 || result == ERR_NOT_FOUND) {
        result = ERR_RS_CLOSED;
    }
    if (request->session != NULL) {
        reply_answer(request->session, request->channel, request->corr, result);
    }
    frontd_request_end(self->frontd, request);
}

int responses_reply_named(struct session *self, const struct frame_view *view,
                          struct payload *owner, struct span name, struct span bytes)
{
    struct frontd *frontd = self->frontd;
    struct responses *responses = frontd->responses;
    struct given_key key = {.publisher = self->publisher};
    struct request *request = NULL;
    const struct asked *asked = asked_find_named(responses->asked, self->namespace_, name);
    if (asked != NULL) {
        return reply_here(self, view, owner, asked->number, NULL, bytes);
    }
    if (hash64_count(responses->resolving) >= frontd->settings->open_requests_max) {
        return frame_refuse(self, view, ERR_QUOTA, "limits.open_requests");
    }
    int result = session_request(self, view, reply_done, &request);
    if (result != 0) {
        return result;
    }
    request->body = slice_make(owner, bytes);
    key_keep(request, &key);
    /* the key was not in the table */
    (void) hash64_put(responses->resolving, ++responses->last_token, request);
    routers_resolve(frontd->routers, self->namespace_, name, reply_resolved, responses,
                    responses->last_token);
    return 0;
}
