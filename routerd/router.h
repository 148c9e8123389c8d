/* router: the tables of a routerd and its conversation with the frontds (router.proto). Has no bus,
 * clock or directory: events are passed in, and actions come out through a few functions. Frontds
 * are known by their number (common/bus/numbers.h). Those of other nodes tell their subscriptions,
 * but never look up routes here.
 *
 * In each turn, call router_now first, then the functions for whatever happened, and at the end
 * router_turn_end, which sends the changes. @thread loop */
#ifndef ROUTERD_ROUTER_H
#define ROUTERD_ROUTER_H

#include "common/base/span.h"
#include "common/bus/numbers.h"

#include "routerd/table.h"

struct router_options {
    uint64_t subscriptions_max; /* per exchange */
    uint64_t exchanges_max;
    uint64_t entities_max; /* receivers of one message */
    uint64_t names_max;
    uint64_t held_bytes_max;     /* waiting lookups, per frontd */
    uint64_t outbound_bytes_max; /* messages waiting to be sent, per frontd */
    uint32_t work_max;           /* steps of work per turn; 0: the default */
};

struct router_out {
    /* Send an event. Returns 0, ERR_AGAIN (router_credit tells when to try again), or another error
     * if the session has ended or is ending. */
    int (*send)(void *ud, unsigned frontd, uint16_t type, struct span meta);
    /* Answer a request: with `status` 0 and `meta`, or with an error. Does nothing if the session
     * is over. */
    void (*reply)(void *ud, uint64_t ticket, int status, struct span meta);
    /* Release the credit of a message that router_message has kept: it is processed now. */
    void (*release)(void *ud, uint64_t ticket);
    /* Close the session. router_down follows later, not inside this call. */
    void (*close)(void *ud, unsigned frontd);
    /* Called when the router becomes ready (`reason` is NULL) or not ready. */
    void (*on_ready)(void *ud, const char *reason);
    /* For measurements; may be NULL. */
    uint64_t (*clock_us)(void *ud);
    void *ud;
};

/* A message from a frontd. Borrowed. */
struct router_message {
    uint16_t type;
    bool is_request;
    uint64_t ticket;
    struct span meta;
};

struct router;
/* Copies `options` and `out`. Not ready before router_start. */
struct router *router_new(const struct router_options *options, const struct router_out *out,
                          uint64_t now_ms);
void router_destroy(struct router **self);
/* The numbers of the frontds. */
struct numbers *router_numbers(struct router *self);

/* Set the time of this turn, at the beginning of each callback. If the last turn was too long ago,
 * all frontds must register again. */
void router_now(struct router *self, uint64_t now_ms);
/* Call it when router_frontd_live was called for all running frontds. */
void router_start(struct router *self);
void router_frontd_live(struct router *self, unsigned frontd, bool is_live);
/* Set which routerds run on this node, one bit for each. Frontds of other nodes are told. */
void router_routerds(struct router *self, uint64_t mask);
/* Call it when the cluster has other nodes. From now on, lookups wait until the frontds of these
 * nodes have connected. Call router_expect for each of those frontds. */
void router_has_nodes(struct router *self);
/* A frontd of another node, which will connect if it runs: wait for it before becoming ready. */
void router_expect(struct router *self, unsigned frontd);
void router_up(struct router *self, unsigned frontd, uint64_t epoch);
void router_down(struct router *self, unsigned frontd);
/* Returns true if the router processes the message later: then hold its credit until `release`. */
bool router_message(struct router *self, unsigned frontd, const struct router_message *message);
void router_credit(struct router *self, unsigned frontd);
/* Call it at the end of each turn, and at least every ROUTER_TICK_MS. Returns true if there is more
 * to do, so that another turn should follow at once. */
bool router_turn_end(struct router *self);

enum { ROUTER_TICK_MS = 200 };

bool router_is_ready(const struct router *self);

struct router_counts {
    uint64_t subscriptions, matchers, groups, exchanges, names;
    uint64_t frontds; /* frontds with a session */
    uint64_t held;    /* waiting lookups, claims and resolves */
    uint64_t held_bytes;
    uint64_t outbound_bytes;
    uint64_t unconfirmed; /* frontds that wait for a confirmation */
    uint64_t seq;
    /* since the start: */
    uint64_t lookups;                  /* number of topics */
    uint64_t lookup_us, lookup_us_max; /* per message */
    uint64_t subscribed, unsubscribed, rejected, changes, malformed, resets, given_up;
};
void router_count(const struct router *self, struct router_counts *ret_counts);

#endif
