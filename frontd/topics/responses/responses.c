/* responses: connects both sides of a request. asked.c keeps the requests of local clients, given.c
 * those that local clients may answer. If the two sides are on different frontds, messages between
 * them go over the bus. Owns the tables of asked.c and given.c. */
#include "frontd/topics/responses/responses.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/bus/presence.h"
#include "common/wire/bus.pb-c.h"

#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/responses/private.h"
#include "frontd/topics/switch/messages.h"
#include "frontd/topics/switch/reroute.h"
#include "frontd/topics/switch/switch.h"

enum { NUMBER_SIZE = 8 };

static void wake(void *ud)
{
    (void) ud; /* nothing to do: this is only called to start another turn */
}

static void responses_end(void *ud)
{
    struct responses *self = ud;
    loop_defer_cancel(self->frontd->loop, wake, self);
    HASH64_EACH (struct request, request, self->resolving) {
        frontd_request_end(self->frontd, request);
    }
}

struct responses *responses_new(struct owner *owner, struct frontd *frontd)
{
    struct responses *self = OWNER_NEW(owner, struct responses);
    int instance = presence_instance("frontd", frontd->name);
    INVARIANT(instance >= 0);
    self->frontd = frontd;
    self->instance = (unsigned) instance;
    self->asked = asked_set_new(owner, frontd);
    self->given = given_set_new(owner, frontd);
    self->resolving = owner_hash64(owner, NULL);
    owner_on_end(owner, responses_end, self);
    return self;
}

struct reply_to responses_address(const struct responses *self, uint64_t request, uint64_t secret)
{
    uint32_t node = self->frontd->nodes.size != 0 ? (uint32_t) self->frontd->node : 0;
    return (struct reply_to){node, self->instance, request, secret};
}

unsigned responses_origin(const struct responses *self, const struct reply_to *address)
{
    uint32_t node = address->node == self->frontd->node ? 0 : address->node;
    if (node == 0 && address->frontd == self->instance) {
        return ROUTE_LOCAL;
    }
    int number = address->frontd < NUMBERS_REMOTE
                     ? numbers_find(&self->frontd->frontds, name_make(node, address->frontd))
                     : -1;
    return number >= 0 ? (unsigned) number : NUMBERS_MAX;
}

struct asked_set *responses_asked(const struct responses *self)
{
    return self->asked;
}

void responses_count(const struct responses *self, struct responses_counts *ret_counts)
{
    asked_set_count(self->asked, ret_counts);
    ret_counts->closed_replies = self->closed_replies;
    ret_counts->awaiting = given_set_count(self->given);
}

/* --- receivers --- */

void responses_delivered(struct responses *self, struct session *responder, unsigned origin,
                         uint64_t request, uint32_t timeout_ms, uint64_t member)
{
    struct given_key key = {responder->publisher, origin, request};
    struct list *of_request = NULL;
    if (origin == ROUTE_LOCAL) {
        struct asked *asked = asked_find(self->asked, request);
        if (asked == NULL) {
            return; /* the request ended while its message was queued */
        }
        of_request = &asked->given;
    }
    given_add(self->given, responder, &key, of_request, timeout_ms,
              origin != ROUTE_LOCAL ? member : 0);
}

void responses_chosen(struct responses *self, uint64_t request, uint64_t member)
{
    struct asked *asked = asked_find(self->asked, request);
    if (asked != NULL) {
        asked_chosen(asked, member);
    }
}

static void lost_one(struct responses *self, unsigned from, uint64_t request, bool is_undelivered)
{
    struct asked *asked = asked_find(self->asked, request);
    if (asked != NULL) {
        asked_receivers_gone(asked, from, 1, is_undelivered);
    }
}

void responses_undelivered(struct responses *self, unsigned origin, uint64_t request)
{
    if (origin != ROUTE_LOCAL) {
        given_tell_undelivered(self->given, origin, request);
    } else {
        lost_one(self, ROUTE_LOCAL, request, true);
    }
}

void responses_forwarded(struct responses *self, uint64_t request, unsigned neighbour,
                         uint32_t receivers)
{
    struct asked *asked = asked_find(self->asked, request);
    if (asked != NULL) {
        asked_forwarded(asked, neighbour, receivers);
    }
}

/* --- returned by responders --- */

bool responses_take_back(struct responses *self, struct session *responder, struct span reply_to,
                         struct run *run)
{
    struct reply_to address;
    if (reply_to_read(reply_to, &address) != 0) {
        return false;
    }
    unsigned origin = responses_origin(self, &address);
    struct given_key key = {responder->publisher, origin, address.request};
    struct given *given = given_find(self->given, &key);
    if (given == NULL || given->replying != 0) {
        return false;
    }
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    uint64_t due_ms = given->timer.due_ms;
    if (origin == ROUTE_LOCAL) {
        const struct asked *asked = asked_find(self->asked, address.request);
        INVARIANT(asked != NULL); /* entries of given.h are removed when their request ends */
        due_ms = asked->due_ms;
    }
    run->request = address.request;
    run->origin = origin;
    run->refused_by = given->member;
    run->timeout_ms = due_ms > now_ms ? (uint32_t) (due_ms - now_ms) : 1;
    if (--given->count == 0) {
        given_forget(given);
    }
    return true;
}

void responses_gone_from_here(struct responses *self, const struct run *run)
{
    if (run->origin != ROUTE_LOCAL) {
        given_tell_lost(self->given, run->origin, run->request);
    } else {
        lost_one(self, ROUTE_LOCAL, run->request, false);
    }
}

/* --- end of sessions and neighbours --- */

/* The client will no longer answer the requests of this frontd that it has received. */
static void given_lose_local(struct responses *self, struct session *session)
{
    LIST_EACH (struct given, given, &session->awaiting, of_session) {
        if (given->key.origin != ROUTE_LOCAL) {
            continue;
        }
        struct asked *asked = asked_find(self->asked, given->key.request);
        uint32_t count = given->count;
        given_forget(given);
        INVARIANT(asked != NULL); /* entries of given.h are removed when their request ends */
        /* This may end the request and free all its entries. None of them is still in the list that
         * this loop visits. */
        asked_receivers_gone(asked, ROUTE_LOCAL, count, false);
    }
}

void responses_session_closed(struct responses *self, struct session *session)
{
    asked_session_closed(session);
    if (self->frontd->is_draining && session->leaves_by_ms != 0) {
        LIST_EACH (struct given, given, &session->awaiting, of_session) {
            given_forget(given); /* the client can reply at its next frontd */
        }
    }
    if (list_is_empty(&session->awaiting)) {
        return;
    }
    /* Losing the responder may end requests, but this turn's hooks have run: the next turn must
     * start at once to send the Results. */
    loop_defer(self->frontd->loop, wake, self);
    given_lose_local(self, session);
    given_session_closed(self->given, session);
}

void responses_neighbour_lost(struct responses *self, unsigned neighbour)
{
    given_neighbour_lost(self->given, neighbour);
    if (!neighbours_is_stopping(self->frontd->neighbours, neighbour)) {
        asked_neighbour_lost(self->asked, neighbour);
    }
}

/* --- the bus --- */

int responses_take_reply(struct responses *self, uint64_t request, const uint64_t *secret,
                         const struct slice *message, bool *ret_is_more_wanted)
{
    struct asked *asked = asked_find(self->asked, request);
    if (asked == NULL || (secret != NULL && *secret != asked->secret)) {
        return ERR_RS_CLOSED;
    }
    return asked_reply(asked, message, ret_is_more_wanted);
}

/* Like responses_take_reply, for an RsReply. May also return ERR_PROTOCOL. */
static int reply_take(struct responses *self, const struct bus_message *message,
                      bool *ret_is_more_wanted)
{
    struct rs_reply_view reply;
    if (rs_reply_view_check(message->meta, &reply) != 0 ||
        (reply.has_secret && reply.secret.size != NUMBER_SIZE)) {
        return ERR_PROTOCOL;
    }
    uint64_t secret = reply.has_secret ? bytes_get_u64(reply.secret.data) : 0;
    return responses_take_reply(self, reply.request, reply.has_secret ? &secret : NULL,
                                &message->body, ret_is_more_wanted);
}

void responses_on_reply(struct responses *self, struct bus_message *message)
{
    struct bus *bus = self->frontd->bus;
    bool is_more_wanted = false;
    int result = reply_take(self, message, &is_more_wanted);
    /* The asking frontd may be gone; then it needs no answer. */
    if (result != 0) {
        (void) bus_reply_error(bus, message->ticket, result, NULL);
        return;
    }
    struct bus_outgoing out = {
        .type = RAILGUN__BUS_TYPE__BUS_RS_REPLY,
        .subject = is_more_wanted ? 1 : 0,
    };
    (void) bus_reply(bus, message->ticket, &out);
}

/* Look for another member of the group. */
static void take_returned(struct responses *self, uint64_t request, struct span bytes)
{
    struct frontd *frontd = self->frontd;
    struct rs_returned_view returned = rs_returned_view(bytes);
    struct asked *asked = asked_find(self->asked, request);
    struct exchange *exchange = NULL;
    uint64_t now_ms = loop_now_ms(frontd->loop);
    if (asked == NULL || asked->due_ms <= now_ms || !messages_are_sound(returned.message, 1) ||
        exchanges_ref(frontd->exchanges, asked->session->namespace_, returned.exchange,
                      &exchange) != 0) {
        return;
    }
    struct payload *message = messages_with_deadline(messages_raw(returned.message),
                                                     (struct span){0}, asked->due_ms - now_ms);
    struct run run = {
        .messages = message != NULL ? payload_span(message) : (struct span){0},
        .count = 1,
        .request = request,
        .origin = ROUTE_LOCAL,
        .timeout_ms = (uint32_t) (asked->due_ms - now_ms),
        .detours = returned.detours,
        .is_barred = returned.detours >= REROUTE_DETOURS_MAX, /* no other comes back so often */
    };
    reroute_add(frontd, returned.member, exchange, returned.group);
    if (message != NULL && reroute_take(frontd, returned.member, &run, false)) {
        asked_returned(asked);
    }
    payload_unref(&message);
    exchanges_unref(frontd->exchanges, &exchange);
}

void responses_on_lost(struct responses *self, unsigned from, const struct bus_message *message)
{
    /* If the rest is malformed, ignore it: the requests in it end with their timeout. */
    struct rs_lost_view lost = rs_lost_view(message->meta);
    for (uint64_t request = 0; view_next_number(&lost.requests, &request);) {
        if (lost.returned.size != 0) {
            take_returned(self, request, lost.returned);
        }
        lost_one(self, from, request, lost.undelivered);
    }
}
