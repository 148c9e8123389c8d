/* private: what the files of this folder share. There is one struct router for each routerd that
 * was ever seen, on any node. Its session has these states:
 *
 *   AWAY ──► GREETED ──► TELLING ──► TOLD ──► READY
 *
 * Each state changes to AWAY when the session ends. TELLING, TOLD and READY change to TELLING when
 * another RouteReset arrives.
 *
 * AWAY     no session
 * GREETED  there is a session; RouteReset has not arrived yet
 * TELLING  our claims and registrations are being sent
 * TOLD     RouteSynced was sent; the routerd's table is not complete yet
 * READY    the routerd can be asked
 *
 * Only routers_end_turn acts on these changes, at the end of the turn. */
#ifndef FRONTD_TOPICS_ROUTERS_PRIVATE_H
#define FRONTD_TOPICS_ROUTERS_PRIVATE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/bits.h"
#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/sm.h"
#include "common/base/wheel.h"
#include "common/bus/presence.h"
#include "common/wire/bus.pb-c.h"

#include "frontd/topics/routers/routers.h"
#include "frontd/base/upstream.h"

enum router_state {
    ROUTER_AWAY,
    ROUTER_GREETED,
    ROUTER_TELLING,
    ROUTER_TOLD,
    ROUTER_READY,
};

struct router {
    struct routers *routers;
    unsigned index; /* index in `known` */
    uint32_t node;  /* 0: this node; other nodes' routerds get registrations, but are never asked */
    unsigned instance;
    char name[16];    /* "routerd-1" */
    bool knows_nodes; /* the routerd was told the nodes of the cluster */
    bool is_removed;  /* removed with its node: nothing waits for it any more */
    uint64_t epoch;   /* epoch of the last process that was told our registrations */
    bool is_cut;      /* subscribers were told that its node is cut off */
    bool has_missed;  /* subscribers may have missed messages: cut.c will tell them */
    struct upstream *upstream;
    struct bus_link *link; /* the session; NULL in state AWAY */
    struct sm sm;          /* enum router_state */
    bool is_live;          /* its process is running, as far as we know */

    /* since when this frontd waits for the routerd (trust.c) */
    uint64_t lost_ms; /* when the process was first seen, or the session ended */
    /* When this routerd was last lost in state TOLD or READY; 0: never. Other frontds may still use
     * answers that they got from it. */
    uint64_t danger_ms;
    uint64_t heard_ms; /* when the last message arrived */
    uint64_t probe_ms; /* since when an answer to a probe is missing; 0: no answer is missing */
    bool is_probing;

    /* State of the session: */
    uint64_t source; /* the session's number for the route cache; 0: the routerd cannot be asked */
    /* the routerd routes to all registrations up to this serial; kept when the session ends */
    uint64_t confirmed;
    uint64_t told;       /* the last serial that was sent in this session */
    struct list *cursor; /* the next registration to send; &registry: all are sent */
    bool is_starved;     /* the session has no credit until routers_on_credit */
    struct buf removals; /* ids to unregister, encoded for the wire */
    uint64_t seq;        /* number of the routerd's last change */
    uint64_t applied;    /* number of the last change that this frontd has confirmed */
    uint64_t round_wanted;
    uint64_t round_sent;
    uint64_t round_done;
};

struct claim {
    struct list of_claims;
    uint64_t id;
    struct buf meta; /* body of both RouteClaim and RouteRelease */
    void (*done)(void *ud, int result);
    void (*on_lost)(void *ud);
    void *ud;
    struct bits asked;   /* indexes of the routerds that were asked and have not answered */
    struct bits granted; /* and of those that have granted the name */
    uint64_t deadline_ms;
    bool is_done;
    int result; /* the outcome; valid when `is_done` */
};

struct resolve {
    struct list of_resolves;
    uint64_t id;
    struct buf meta;
    void (*done)(void *ud, uint64_t token, int result, unsigned frontd, uint64_t request);
    void *ud;
    uint64_t token;
    uint64_t deadline_ms;
    bool is_asked;
};

struct routers {
    struct frontd *frontd;
    struct routers_events events;
    struct presence *presence;
    /* all routerds, in the order in which they were first seen */
    struct router **known;
    unsigned known_count;
    struct wheel_timer timer;
    bool has_others; /* the cluster has other nodes */
    bool is_deferred;
    bool is_stopping; /* the bus is closed */

    /* registrations */
    struct list registry; /* all registrations, ordered by serial */
    struct list unconfirmed;
    uint64_t unconfirmed_count;
    struct hash64 *by_id;
    uint64_t serial_last;

    /* trust */
    uint64_t turned_ms; /* when routers_check_pause was last called */
    bool is_trusted;
    uint64_t round_last;
    /* the round of probes that routerds must answer before our routes are trusted again */
    uint64_t round_trust;

    uint64_t source_last;
    unsigned next; /* which routerd to ask next */

    struct list claims_open; /* claims in progress */
    struct list claims_held; /* finished claims: held, or waiting for their owner to release them */
    struct hash64 *claims_by_id;
    struct list resolves;
    struct hash64 *resolves_by_id;
    uint64_t id_last;   /* the last number given to a claim or a search for a name */
    struct list failed; /* requests that end with BUS_FAILED at the end of the turn */
};

/* --- routers.c --- */
/* Call routers_end_turn at the end of this turn. */
void routers_defer(struct routers *self);
static inline bool router_is_up(const struct router *self)
{
    return self->link != NULL;
}
/* Returns a routerd that can be asked, or NULL. They take turns, but a silent one is chosen only if
 * there is no other. */
struct router *routers_pick(struct routers *self);
/* Allow lookups to this routerd from now on. */
void router_open_source(struct router *self);
/* Stop lookups to this routerd. Its routes become invalid when another routerd can be asked. */
void router_close_source(struct router *self);
/* Send an event. Returns 0, or an error of bus_event. Do not call it while is_starved is true. */
int router_send(struct router *self, uint16_t type, struct span meta);
/* Send a request that ends with the session. `done` finds `number` in the request. */
void router_ask(struct router *self, uint16_t type, struct span meta, request_done_fn *done,
                uint64_t number);

/* --- register.c --- */
void router_register_reset(struct router *self);
/* Send the routerd all pending messages, as far as there is credit. */
void router_tell(struct router *self);
/* Confirm the registrations that all routerds know. Routerds that were given up do not count. */
void routers_confirm(struct routers *self);
/* Returns 0, or ERR_PROTOCOL. */
int router_on_confirmed(struct router *self, struct span meta);
int router_on_rejected(struct router *self, struct span meta);

/* --- trust.c --- */
/* May this frontd stop waiting for the routerd? */
bool router_is_given_up(const struct router *self, uint64_t now_ms);
void router_heard(struct router *self);
/* Returns for how long the session has not answered a probe. */
uint64_t router_silent_ms(const struct router *self, uint64_t now_ms);
/* Probe sessions that are silent. */
void routers_watch(struct routers *self);
/* Make the routes of silent sessions invalid as soon as another session is ready. */
void routers_void_silent(struct routers *self);
void routers_check_trust(struct routers *self);

/* --- cut.c --- */
/* Report nodes that have been away for too long. */
void routers_check_cuts(struct routers *self);
/* Call when a session has begun. Notes whether messages may have been missed before it. */
void router_cut_check_epoch(struct router *self);
/* Call when the routerd has confirmed registrations. */
void router_cut_may_end(struct router *self);

/* --- claim.c --- */
/* A session began: before anything else, repeat the claims that we hold. */
void router_renew_claims(struct router *self);
/* The session ended: forget which claims its routerd was asked for, and which ones it has
 * granted. */
void router_forget_claims(struct router *self);
void routers_claims_go_on(struct routers *self);
void routers_claim_free(void *claim);

/* --- lookup.c --- */
void routers_resolves_go_on(struct routers *self);
void routers_fail_asked(struct routers *self);
void routers_resolve_free(void *resolve);

#endif
