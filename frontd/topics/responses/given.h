/* given: the requests that local clients received and may still answer. If such a client's
 * connection ends, the frontd that keeps the request is told. There is one entry for each session
 * and request. If this frontd keeps the request, the entry is removed when the request ends.
 * Otherwise it is removed after the last reply or the timeout. Beyond limits.open_requests, the
 * oldest entries are forgotten. */
#ifndef FRONTD_TOPICS_RESPONSES_GIVEN_H
#define FRONTD_TOPICS_RESPONSES_GIVEN_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/base/span.h"
#include "common/base/wheel.h"

#include "common/run/owner.h"
#include "frontd/base/frontd.h"
#include "frontd/session/session.h"

/* A client, and a request that it received. Must not have padding, because it is a hash key. */
struct given_key {
    uint64_t publisher; /* number of the client's session (session.publisher) */
    uint64_t origin;    /* the frontd that keeps the request, or ROUTE_LOCAL */
    uint64_t request;
};

struct given {
    struct given_key key;
    struct list of_session;
    struct list of_request; /* local requests: member of the request's list */
    struct list of_age;
    struct wheel_timer timer; /* the deadline of a request of another frontd */
    struct given_set *set;
    uint64_t member;         /* for which it counts in open_requests.h; 0: none */
    struct session *session; /* NULL: closed, but some of its replies are on their way */
    uint32_t count;          /* how many of the session's subscriptions got it */
    /* replies of this client that are on their way to the requester's frontd */
    uint32_t replying;
};

struct given_set;
struct given_set *given_set_new(struct owner *owner, struct frontd *frontd);
uint64_t given_set_count(const struct given_set *self);

/* The session has received the request (again). A local request has a list of its entries, which is
 * `of_request`. For a request of another frontd, `of_request` is NULL, and the entry is forgotten
 * after timeout_ms. */
void given_add(struct given_set *self, struct session *session, const struct given_key *key,
               struct list *of_request, uint32_t timeout_ms, uint64_t member);
/* Returns NULL if there is no such entry, or if it was forgotten. */
struct given *given_find(const struct given_set *self, const struct given_key *key);
void given_forget(struct given *self);
/* Forget all entries of a local request. */
void given_forget_all(struct list *of_request);

/* Call given_replying when a reply is sent to another frontd, and given_replied with its outcome.
 * Unknown keys are ignored. */
void given_replying(struct given_set *self, const struct given_key *key);
void given_replied(struct given_set *self, const struct given_key *key, bool is_more_wanted);

/* The connection is closed: tell other frontds at the end of the turn. Entries of local requests
 * must be gone. */
void given_session_closed(struct given_set *self, struct session *session);
void given_neighbour_lost(struct given_set *self, unsigned neighbour);
/* Tell the frontd `origin` that a responder did not get the request, or will not answer it. */
void given_tell_undelivered(struct given_set *self, unsigned origin, uint64_t request);
void given_tell_lost(struct given_set *self, unsigned origin, uint64_t request);

#endif
