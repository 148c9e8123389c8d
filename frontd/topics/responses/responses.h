/* responses: requests and their replies. A request is a message with an address for replies
 * (reply_to.h). The requester's frontd keeps the request and its timer until its one final Result.
 * The address names this frontd, so a reply finds its way without a lookup, and has a secret, so it
 * cannot be forged. The responder's frontd reports if the responder is lost. */
#ifndef FRONTD_TOPICS_RESPONSES_RESPONSES_H
#define FRONTD_TOPICS_RESPONSES_RESPONSES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"
#include "common/bus/bus.h"

#include "common/run/owner.h"
#include "frontd/base/frontd.h"
#include "frontd/topics/responses/reply_to.h"
#include "frontd/session/session.h"
#include "frontd/topics/switch/subscription.h"

struct asked_set;
struct responses;
struct responses *responses_new(struct owner *owner, struct frontd *frontd);

/* The address for replies to a request of this frontd. */
struct reply_to responses_address(const struct responses *self, uint64_t request, uint64_t secret);
/* The requests of local clients, for asked.h. */
struct asked_set *responses_asked(const struct responses *self);

/* --- from switch.c and subscription.c --- */
/* Each receiver that switch_run counts in `receivers` is later reported as delivered or
 * undelivered, exactly once. A receiver that refuses the message at once may be left out of
 * `receivers` instead. Then it is not reported. */

/* A request of the frontd `origin` (ROUTE_LOCAL: this one) was written to the output of this
 * session. Nobody waits for a reply after timeout_ms. `member` is 0 outside groups. */
void responses_delivered(struct responses *self, struct session *responder, unsigned origin,
                         uint64_t request, uint32_t timeout_ms, uint64_t member);
/* One of our requests was given to this member of a group, on any frontd. */
void responses_chosen(struct responses *self, uint64_t request, uint64_t member);
/* A subscription got the request and dropped it, or the subscription does not exist. */
void responses_undelivered(struct responses *self, unsigned origin, uint64_t request);
/* During switch_run: one of our requests was forwarded to `receivers` subscriptions of this
 * neighbour. */
void responses_forwarded(struct responses *self, uint64_t request, unsigned neighbour,
                         uint32_t receivers);

/* --- from rgp/es_return.c --- */
/* A responder returns a request without having looked at it. Returns true if the request is still
 * open, and sets the request's number, origin and timeout in `run`. Then give the request to
 * another responder, or call responses_gone_from_here. */
bool responses_take_back(struct responses *self, struct session *responder, struct span reply_to,
                         struct run *run);
void responses_gone_from_here(struct responses *self, const struct run *run);

/* --- from rgp/reply.c --- */
/* Pass the message of a Reply to the request with this address, or to the one whose response stream
 * has this name, and answer the client. Returns a frame result. */
MUST_USE int responses_reply_to(struct session *session, const struct frame_view *view,
                                struct payload *owner, const struct reply_to *address,
                                struct span message);
MUST_USE int responses_reply_named(struct session *session, const struct frame_view *view,
                                   struct payload *owner, struct span name, struct span message);

/* --- from others --- */
/* The connection of a requester or responder is closed (session->is_dead). */
void responses_session_closed(struct responses *self, struct session *session);
void responses_neighbour_lost(struct responses *self, unsigned neighbour);
/* Bus messages from other frontds: BUS_RS_REPLY, which wants an answer, and BUS_RS_LOST. */
void responses_on_reply(struct responses *self, struct bus_message *message);
void responses_on_lost(struct responses *self, unsigned from, const struct bus_message *message);

struct responses_counts {
    uint64_t open;  /* requests without a final Result */
    uint64_t total; /* requests from clients; the next four count how they ended */
    uint64_t ok;
    uint64_t timeouts;
    uint64_t no_responders;
    uint64_t lost;
    uint64_t closed_replies; /* replies of local clients that were refused with RS_CLOSED */
    uint64_t awaiting;       /* requests that local clients may still answer */
};
void responses_count(const struct responses *self, struct responses_counts *ret_counts);

#endif
