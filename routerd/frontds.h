/* frontds: one record for each frontd, of this node and others: whether its process runs, its
 * session, what was sent to it, and what it has applied. Also keeps messages that wait until they
 * can be sent or processed, or until the router is ready. */
#ifndef ROUTERD_FRONTDS_H
#define ROUTERD_FRONTDS_H

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/payload.h"

#include "routerd/router.h"

/* A message of a frontd that could not be processed at once. */
struct kept {
    struct list link;
    struct router_message message; /* `meta` follows this struct */
    uint32_t done;                 /* lookups: number of topics that were answered */
    uint8_t bytes[];
};

/* All subscriptions up to `serial` are included in the change `seq`. */
struct unconfirmed {
    uint64_t serial;
    uint64_t seq;
};

struct frontd {
    unsigned instance; /* the frontd's number (common/bus/numbers.h) */
    bool is_live;      /* its process runs, according to the run directory */
    bool is_up;        /* it has a session */
    bool is_synced;    /* it has sent all its subscriptions and names in this session */
    bool is_closing;   /* this router is closing the session */
    bool is_given_up;  /* it was silent for too long; reported once */
    uint64_t epoch;
    uint32_t generation;

    uint64_t quiet_ms; /* when we began to wait for it, or last heard from it */
    uint64_t sent;     /* the last change sent in this session */
    uint64_t applied;
    uint64_t settled; /* the change that said "ready" in this session; 0: none yet */
    bool wants_ready; /* send "ready" with the next change */
    uint64_t round;   /* number from RouteSynced, to send back with the next change; 0: none */

    uint64_t serial_last; /* highest registered serial that is not in `waiting` yet */
    bool has_serial;
    struct buf waiting; /* array of struct unconfirmed, oldest first */

    struct list outbox;
    uint64_t outbox_bytes;
    struct list inbox;
    struct list held;
    uint64_t held_count;
    uint64_t held_bytes;
};

/* Send a message, or queue it behind those that wait. `shared` is NULL if only one frontd gets the
 * message. Several frontds share one queued copy: set a pointer to NULL before the first call, and
 * pass its address in every call. */
void frontd_send(struct router *router, struct frontd *self, uint16_t type, struct span meta,
                 struct payload **shared);
/* Send waiting messages as far as there is credit. */
void frontd_flush(struct router *router, struct frontd *self);
/* Is there space for a large answer? */
bool frontd_has_room(const struct frontd *self);
/* Close the session because it broke a rule or is too far behind. */
void frontd_close(struct router *router, struct frontd *self, const char *why);

/* Copy a message, to process it later. */
struct kept *frontd_keep(struct list *where, const struct router_message *message);
void kept_free(struct kept **kept);
/* Remove everything that belongs to the session. */
void frontd_reset_session(struct frontd *self);

/* Must this frontd still connect, register or confirm a change? frontd_is_waited_for asks the same,
 * but is false once the frontd's lease is over. */
bool frontd_is_owing(const struct frontd *self);
bool frontd_is_waited_for(const struct router *router, const struct frontd *self);
/* The last change that the frontd has applied. UINT64_MAX: confirmations need not wait for it. */
uint64_t frontd_floor(const struct router *router, const struct frontd *self);

/* Record that all subscriptions up to this serial are included in the change `seq`. */
void frontd_note(struct frontd *self, uint64_t serial, uint64_t seq);
/* The last serial included in changes up to `seq`. Returns false if there is none. */
bool frontd_take(struct frontd *self, uint64_t seq, uint64_t *ret_serial);

#endif
