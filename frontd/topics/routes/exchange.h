/* exchange: the exchanges of ephemeral messages that this frontd uses, with their limits and
 * counters. Each namespace has a default exchange with an empty name, and those that Ensure
 * created. While anybody has a reference to an exchange, its name leads to the same object. */
#ifndef FRONTD_TOPICS_ROUTES_EXCHANGE_H
#define FRONTD_TOPICS_ROUTES_EXCHANGE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/hash.h"
#include "common/base/span.h"
#include "common/run/owner.h"

struct exchange;
struct frontd;
struct session;
struct subscriptions;

struct exchange_counts {
    uint64_t published; /* messages from clients of this frontd */
    uint64_t unmatched; /* published messages that matched no subscription */
    uint64_t refused;   /* published, but refused: over a limit, a bad topic, or no route in time */
    /* (message, subscription) pairs that this frontd had to deliver; matched = delivered + dropped
     * + queued */
    uint64_t matched;
    uint64_t delivered; /* messages written to the output of a connection */
    uint64_t dropped;   /* messages that were dropped instead of delivered */
    uint64_t requests;
};

struct exchange {
    struct span namespace_;
    struct span name;
    struct exchange_counts counts;
    uint64_t queued;            /* messages in the queues of this frontd's subscriptions */
    uint64_t subscriptions;     /* number of subscriptions on this frontd */
    uint64_t subscriptions_max; /* limit of subscriptions; 0: as in the settings */
    uint64_t topics_max;        /* limits.topics for this exchange; 0: as in the settings */
    uint32_t fanout_max;        /* limit of receivers; 0: as in the settings */
    struct route_table *routes; /* see routes.h */
    uint64_t references;
};

struct exchanges;
/* Ends the subscriptions of an exchange that was deleted. In frontd, this is the function
 * subscriptions_exchange_gone. */
typedef void exchange_gone_fn(struct subscriptions *subscriptions, struct exchange *exchange,
                              int error);
struct exchanges *exchanges_new(struct owner *owner, struct frontd *frontd,
                                exchange_gone_fn *on_gone);

/* Get a reference to an exchange. Returns 0; ERR_BAD_REQUEST if the name is invalid; or ERR_QUOTA
 * if too many namespaces are in use. For named exchanges also ERR_NOT_FOUND; ERR_AGAIN while the
 * first catalogue has not arrived; or ERR_NO_QUORUM if it does not arrive in time. */
int exchanges_ref(struct exchanges *self, struct span namespace_, struct span name,
                  struct exchange **ret_exchange);
/* The text for an error of exchanges_ref. */
const char *exchanges_problem(int error);
/* Release a reference and set it to NULL. Exchanges without references, their routes and their
 * counters are forgotten after a while. */
void exchanges_unref(struct exchanges *self, struct exchange **exchange);
/* Find an exchange without taking a reference; NULL if it is not in use. */
struct exchange *exchanges_find(const struct exchanges *self, struct span namespace_,
                                struct span name);
/* The catalogue has changed: update limits, and cancel the subscriptions of deleted exchanges with
 * NOT_FOUND. */
void exchanges_catalog_changed(struct exchanges *self);
/* Forget exchanges that have been unused for a minute. `now_ms` is the current time. A timer calls
 * this; public for tests. */
void exchanges_forget_idle(struct exchanges *self, uint64_t now_ms);
/* The counters of traffic.h. */
struct traffic *exchanges_traffic(const struct exchanges *self);
/* Sums of the counters of forgotten exchanges, so that totals never decrease. */
const struct exchange_counts *exchanges_forgotten(const struct exchanges *self);
/* Iterate: start with *cursor = 0; NULL at the end. */
struct exchange *exchanges_next(const struct exchanges *self, size_t *cursor);

#endif
