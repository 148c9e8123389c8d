/* request: a question to another daemon, usually on behalf of a client. It has exactly one outcome.
 * It may outlive its session: `session` is then NULL, and nobody gets the outcome.
 *
 * A request is sent at once if its daemon has credit; otherwise it waits in the daemon's queue
 * (upstream.h). */
#ifndef FRONTD_BASE_REQUEST_H
#define FRONTD_BASE_REQUEST_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/payload.h"
#include "common/bus/bus.h"

struct frontd;
struct gathering;
struct leader;
struct request;
struct session;
struct share;
struct upstream;

/* Called exactly once, with the outcome. `reply` is set only with BUS_OK. The request is released
 * afterwards, unless request_hold was called. */
typedef void request_done_fn(struct request *self, enum bus_outcome outcome,
                             const struct bus_message *reply);

struct request {
    struct frontd *frontd;
    struct list of_session;
    struct session *session;     /* who waits for the outcome; NULL: nobody */
    uint32_t channel;            /* the channel of the client's frame */
    uint32_t answer;             /* the field of Frame in which the client gets the reply */
    uint64_t corr;               /* 0: the client wants no answer */
    uint64_t publish_bytes;      /* counted in the publish window until the outcome */
    uint64_t reply_bytes;        /* reserved in the output queue for the reply */
    uint64_t consumer;           /* the consumer that the request is about, or 0 */
    uint64_t number;             /* for free use by the part that made the request */
    void *ud;                    /* the same */
    struct gathering *gathering; /* set if the answer is a part of a larger one (gathering.h) */
    struct buf keep;             /* bytes that are needed for the answer */
    struct audit *audit;         /* set if the request is logged with its outcome (audit.h) */
    int error;                   /* why it was refused; 0: it was not */
    request_done_fn *done;       /* called with the outcome; NULL: a one-way event */
    /* for held requests: called when the catalogue has reached revision `number`, or by
     * crowd.h */
    void (*resume)(struct request *self);
    bool is_held;
    bool is_session_bound; /* to be sent only in the current session with the daemon */
    bool may_miss_group;   /* it names a group that an unconfirmed catalogue lacks: see session.h */

    /* set while the request waits to be sent or for its reply: */
    uint64_t bus_id;
    struct upstream *upstream;
    struct list of_queue;
    uint16_t type;
    uint64_t subject;
    struct buf meta;
    struct slice body;
    uint64_t asked_ms;
    uint64_t timeout_ms;
    bool is_kept; /* type, subject, meta and body are set, and stay until the request ends */

    /* Set while the request counts in the share of its stream (shares.h). */
    struct share *share;
    uint64_t share_bytes;
    uint64_t share_since_ms;
    bool is_answered; /* by a daemon that could serve it */

    /* Used while the request follows the leader of a stream (leaders.h). */
    struct leader *leader;
    struct list of_leader;
    request_done_fn *then; /* gets the outcome instead of `done` */
    uint64_t until_ms;
    uint64_t term;    /* term of the leader to which the request was last sent */
    uint64_t publish; /* the number that this frontd gave to the publish; 0: none */
    bool is_safe;     /* the request may be repeated even if it may have been carried out */
    bool was_sent;    /* the request was sent, and its outcome is not known */
};

struct request_pool;
struct request_pool *request_pool_new(void);
void request_pool_destroy(struct request_pool **self); /* all requests must have been released */

/* Returns a zeroed request with its lists initialised. */
struct request *request_take(struct request_pool *self);
/* Release a request. It must not be in a list. */
void request_give(struct request_pool *self, struct request *request);

/* Call in `done` to keep the request; end it later with frontd_request_end. */
static inline void request_hold(struct request *self)
{
    self->is_held = true;
}

#endif
