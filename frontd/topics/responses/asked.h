/* asked: the requests of this frontd's clients. Each ends with exactly one final Result.
 *
 *   UNSENT ──► SENT ──► ENDED
 *      └─────────────────▲
 * UNSENT  waits in the inlet for earlier frames, its name or its route
 * SENT    on its way to responders, or with them. If it has reached nobody while a frontd stops,
 *         it is sent again until the responders have moved
 * ENDED   the final Result was sent; freed at once, or when the inlet reaches its frame
 *
 * Many of these functions may end a request. Do not use the request after calling them. */
#ifndef FRONTD_TOPICS_RESPONSES_ASKED_H
#define FRONTD_TOPICS_RESPONSES_ASKED_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/payload.h"
#include "common/base/sm.h"
#include "common/base/wheel.h"
#include "common/run/owner.h"
#include "common/wire/client.view.h"
#include "common/wire/es.h"

#include "frontd/base/frontd.h"
#include "frontd/topics/responses/responses.h"
#include "frontd/session/session.h"

enum {
    ASKED_TIMEOUT_DEFAULT_MS = 5 * 1000,
    ASKED_TIMEOUT_MAX_MS = 10 * 60 * 1000,
    ASKED_REPLIES_MAX = 65535,
};

enum asked_state { ASKED_UNSENT, ASKED_SENT, ASKED_ENDED, ASKED_STATE_COUNT };

struct asked_set;
struct exchange;
struct route;

struct asked {
    struct asked_set *set;
    struct list of_session; /* member of the session's `unsent` or `asked` */
    struct list given;      /* list of struct given: local clients that received the request */
    struct session *session;
    struct sm sm;
    uint64_t number; /* never re-used, not even after a restart */
    uint64_t secret;
    uint64_t corr;
    uint32_t channel;
    uint32_t max_replies;
    uint32_t replies;
    uint64_t timeout_ms;
    uint64_t due_ms;
    struct wheel_timer timer;
    /* For sending it again; both are NULL if too much is kept. */
    struct payload *message;
    struct exchange *exchange;
    /* Receivers that may still reply. */
    uint64_t local_left;
    uint64_t remote_left;         /* the sum of those in `remotes` */
    struct asked_remote *remotes; /* the frontds to which the request was sent */
    size_t remote_count;
    size_t remote_capacity;
    uint64_t *members; /* of groups, for which it counts in open_requests.h */
    size_t member_count;
    size_t member_capacity;
    uint64_t early; /* receivers that dropped the request while it was still being sent */
    bool is_sending;
    bool is_any_lost; /* a receiver got the request and was lost */
    bool is_claimed;  /* the claim on the name was granted */
    struct buf name;  /* of the response stream: namespace, NUL, name; empty: it has none */
    struct claim *claim;
};

/* The owner must end after the sessions. */
struct asked_set *asked_set_new(struct owner *owner, struct frontd *frontd);
void asked_set_count(const struct asked_set *self, struct responses_counts *ret_counts);

/* --- from the requester --- */

/* A Request was not accepted: answer it with a final Result. */
void asked_refuse(struct session *session, const struct frame_view *view, int error,
                  const char *detail);
/* Add a request in state UNSENT and start its timer. `request` must be valid, except for its
 * message. Returns NULL if limits.open_requests is reached. */
struct asked *asked_open(struct asked_set *self, struct session *session,
                         const struct frame_view *view, const struct request_view *request);
/* The session's first request that was not sent, or NULL. */
struct asked *asked_first_unsent(const struct session *session);
/* Free a request that was not sent, without a Result. */
void asked_forget(struct asked *self);
/* Claim the request's name. Returns true when the name is claimed; false while the claim is in
 * progress, or if the request has ended with RS_IN_USE. */
bool asked_claim(struct asked *self, struct span name);
/* Send the request's message, a run of one, which is borrowed. The request ends when no receiver is
 * left. Returns the number of copies. */
uint32_t asked_send(struct asked *self, struct exchange *exchange, const struct route *route,
                    struct payload *message);
/* The client sent RequestCancel. */
void asked_cancel(struct session *session, uint64_t corr);
void asked_session_closed(struct session *session);
/* Draining ends: the client's open requests end with RS_CANCELLED. */
void asked_session_drained(struct session *session);

/* Send a final Result without a reply. */
void asked_end(struct asked *self, int error, const char *detail);

/* --- from responders --- */

/* Find a request in state SENT, or NULL. */
struct asked *asked_find(const struct asked_set *self, uint64_t number);
struct asked *asked_find_named(const struct asked_set *self, struct span namespace_,
                               struct span name);
/* Pass a reply to the requester. Returns 0, with *ret_is_more_wanted false after the last reply; or
 * ERR_RS_CLOSED if the requester could not take it, which ends the request. */
int asked_reply(struct asked *self, const struct slice *message, bool *ret_is_more_wanted);
void asked_forwarded(struct asked *self, unsigned neighbour, uint32_t receivers);
void asked_chosen(struct asked *self, uint64_t member);
/* The request is back, and waits for another member: that counts as a local receiver. */
void asked_returned(struct asked *self);
/* `count` receivers, here (ROUTE_LOCAL) or at this neighbour, will not reply. */
void asked_receivers_gone(struct asked *self, unsigned neighbour, uint32_t count,
                          bool is_undelivered);
void asked_neighbour_lost(struct asked_set *self, unsigned neighbour);

#endif
