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
#include "common/wire/repeat.h"

struct frontd;
struct gathering;
struct line;
struct request;
struct session;
struct share;
struct upstream;

/* Called exactly once, with the outcome. `reply` is set only with BUS_OK. The request is released
 * afterwards, unless request_hold was called. */
typedef void request_done_fn(struct request *self, enum bus_outcome outcome,
                             const struct bus_message *reply);

/* What a line knows about its request. Only line.c uses it. */
struct request_repeat {
    struct line *line;
    struct list of_line;
    struct list of_numbered;
    request_done_fn *then; /* the caller's `done` */
    uint64_t place;        /* rises in the order of asking */
    uint64_t number;       /* of its stamp or its publish; 0: frontd has not numbered it */
    uint64_t revision;     /* of the catalogue at its arrival; 0: not known */
    uint64_t term;         /* of the leader that got the last attempt */
    uint64_t pause_ms;     /* after the last refusal; 0: there was none */
    uint64_t due_ms;       /* the end of that pause */
    uint64_t waiting_bytes;
    size_t meta_size; /* without the fields that each attempt appends */
    unsigned traits;  /* these two: see common/wire/repeat.h */
    struct repeat_object object;
    bool is_waiting; /* no upstream has it */
    bool was_sent;
    bool is_identified; /* `number` and `is_repeatable` are decided */
    bool is_repeatable; /* even if it may have acted */
    bool may_have_acted;
    bool is_overtaken; /* by a later change of its client */
};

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

    /* For its line (line.h): */
    uint64_t client;      /* the number of its session, also after that has ended; 0: none */
    uint64_t arrived_ms;  /* when its frame arrived */
    uint64_t deadline_ms; /* 0: the line sets both times */
    bool is_awaited;      /* the client has said that it waits until the deadline */
    bool outlives_client; /* it is repeated even after its session has ended */
    bool has_own_number;  /* a publish that its client has numbered */
    bool skips_absent;    /* it does not wait for a daemon that stays away */
    bool only_reads;      /* set by the line */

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
    bool expires; /* as in struct bus_outgoing */
    bool is_kept; /* type, subject, meta and body are set, and stay until the request ends */

    /* Set while the request counts in the share of its stream (shares.h). */
    struct share *share;
    uint64_t share_bytes;
    uint64_t share_since_ms;
    bool is_answered; /* by a daemon that could serve it */

    struct request_repeat repeat;
};

struct request_pool;
struct request_pool *request_pool_new(void);
void request_pool_destroy(struct request_pool **self); /* all requests must have been released */

/* Returns a zeroed request with its lists initialised. */
struct request *request_take(struct request_pool *self);
/* Release a request. It must not be in a list. */
void request_give(struct request_pool *self, struct request *request);

/* The message of a request that has its type, subject, meta and body. */
static inline struct bus_outgoing request_outgoing(const struct request *self)
{
    return (struct bus_outgoing){.type = self->type,
                                 .subject = self->subject,
                                 .meta = buf_span(&self->meta),
                                 .body = self->body,
                                 .expires = self->expires};
}

/* Call in `done` to keep the request; end it later with frontd_request_end. */
static inline void request_hold(struct request *self)
{
    self->is_held = true;
}

#endif
