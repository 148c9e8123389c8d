/* routers: the sessions with the routerds. Registers our subscriptions at the routerds of all
 * nodes. Looks up routes at those of this node, which also report changes of routes. router.proto
 * defines how the two sides work together. */
#ifndef FRONTD_TOPICS_ROUTERS_ROUTERS_H
#define FRONTD_TOPICS_ROUTERS_ROUTERS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/base/span.h"
#include "common/bus/bus.h"

#include "common/run/owner.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/base/frontd.h"

/* What routerds know of a subscription. This struct is a member of the subscription. Fill it in
 * before routers_add. */
struct registration {
    struct list of_registry; /* member of the list of all registrations, ordered by `serial` */
    struct list of_unconfirmed;
    uint64_t serial; /* set by routers_add */
    uint64_t id;     /* unique among all frontds, never re-used */
    struct exchange *exchange;
    /* encoded `matchers` fields of RouteSubscription, in normal form; must live as long as the
     * registration */
    struct span matchers;
    struct span group;
    struct buf *exclusions; /* see RouteSubscription; NULL: none */
    bool sticky_by_key;
    bool was_renewed;  /* routerds may know it under an earlier serial */
    bool is_confirmed; /* all routerds and frontds know the registration */
};

struct routers_events {
    /* All live routerds and frontds now know the subscription and send it messages: the client may
     * be told. Called once, not during routers_add. */
    void (*on_confirmed)(void *ud, struct registration *registration);
    /* Called when a routerd has refused a registration (ERR_QUOTA, ERR_DIFFERS), which is then no
     * longer registered. Not called during routers_add. */
    void (*on_rejected)(void *ud, struct registration *registration, int error, struct span detail);
    /* Another node is cut off (is_cut) or connected again: its messages may have been missed.
     * Node 0: this frontd was disconnected from the daemons of its own node, and is back. */
    void (*on_cut)(void *ud, uint32_t node, bool is_cut);
    void *ud;
};

struct routers;
/* Create after the routes, the exchanges and the pool of requests. The result must be stored in
 * frontd->routers. */
struct routers *routers_new(struct owner *owner, struct frontd *frontd,
                            const struct routers_events *events);
/* Call when the bus is closed. */
void routers_bus_closed(struct routers *self);

/* Call when the nodes of the cluster have changed. */
void routers_nodes_changed(struct routers *self);
/* Messages from this node may have been lost. on_cut follows when that node has our
 * subscriptions. */
void routers_note_missed(struct routers *self, uint32_t node);

void routers_add(struct routers *self, struct registration *registration);
/* Its exclusions have changed. Routerds replace it without a gap. */
void routers_renew(struct routers *self, struct registration *registration);
/* Remove a registration, confirmed or not. Does nothing if it was rejected. After this call, its
 * memory may be freed. */
void routers_remove(struct routers *self, struct registration *registration);

/* For the route cache: look up topics of one exchange. `topics` has the topics as they are encoded
 * in a RouteLookup (field 3). The sessions with routerds take turns. Returns the session that was
 * asked, or 0 if none can be asked now. After 0, wait for routes_can_ask. */
uint64_t routers_lookup(struct routers *self, const struct exchange *exchange, uint64_t number,
                        struct span topics);

/* For responses: claim a name for a response stream, unique in the namespace, from every live
 * routerd. Calls `done` once, after this call has returned, with 0, ERR_RS_IN_USE or ERR_NO_QUORUM
 * (no routerd in time). The claim stays valid when routerds restart, until routers_release. If two
 * frontds got the same name while routerds were away, one of them loses it: `on_lost` is called. */
struct claim;
struct claim *routers_claim(struct routers *self, struct span namespace_, struct span name,
                            uint64_t request, void (*done)(void *ud, int result),
                            void (*on_lost)(void *ud), void *ud);
/* Give up a claim, also before `done` was called. Sets the pointer to NULL. */
void routers_release(struct routers *self, struct claim **claim);
/* Find the owner of a name. Calls `done`, after this call has returned, with 0, the instance of the
 * owner's frontd and the number of the request there; or with ERR_NOT_FOUND or ERR_NO_QUORUM. The
 * search cannot be cancelled: `token` tells the caller whether it still needs the answer. */
void routers_resolve(struct routers *self, struct span namespace_, struct span name,
                     void (*done)(void *ud, uint64_t token, int result, unsigned frontd,
                                  uint64_t request),
                     void *ud, uint64_t token);

/* If this process was stopped for so long that its routes may be out of date, stop trusting them
 * (router.proto, "Leases"). Costs one look at the clock. routes_find calls it once per turn. Call
 * it also after each read from a client, before handling the input: during the pause, other daemons
 * may have confirmed new subscriptions without us, and the client may rely on them. */
void routers_check_pause(struct routers *self);

/* How many sessions are ready, and how many routerds run, on this node. */
unsigned routers_ready_count(const struct routers *self);
unsigned routers_live_count(const struct routers *self);
uint64_t routers_unconfirmed_count(const struct routers *self);
/* "routerd-1": the name of the k-th known instance; NULL at the end. */
const char *routers_name(const struct routers *self, unsigned k);
/* Returns true if the k-th known routerd is on this node, and its process runs or its session is
 * open. */
bool routers_is_there(const struct routers *self, unsigned k);
/* Ask any routerd for information. Takes the request. If no routerd can be asked, the request ends
 * with BUS_FAILED. */
void routers_ask(struct routers *self, struct request *request, uint16_t type, struct span meta,
                 uint64_t timeout_ms);

/* Handle bus events. Return true if the event was about a routerd. */
bool routers_on_up(struct routers *self, struct bus_link *link);
bool routers_on_down(struct routers *self, struct bus_link *link);
bool routers_on_credit(struct routers *self, struct bus_link *link);
bool routers_on_message(struct routers *self, struct bus_link *link, struct bus_message *message);

#endif
