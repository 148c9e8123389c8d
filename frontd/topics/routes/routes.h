/* routes: the route cache: maps a topic to its subscribers. Filled from routerds' answers, with
 * limits on entries and bytes. Routerds report changes, which make routes stale (router.proto). A
 * lookup is one hash probe. Changes with a wildcard cost nothing until a route is next used, which
 * is then checked against them.
 *
 * A route can be used while the session it came from is up, as only a live session reports changes
 * to its answers. After that it can be used until another routerd is ready. Answers and changes may
 * overtake each other:
 * - A change arrives before the answer, on the session that was asked: the answer includes the
 *   change.
 * - A change arrives before the answer, on another session: the answer may be older than the
 *   change, so the topic is looked up again. The third answer is used in any case. If it is too
 *   old, it is used only until its own session reports the change or ends.
 * - The routerd that was asked is lost before it has reported the change: the routes of its session
 *   become invalid as soon as another routerd is ready. Subscriptions that the lost routerd has not
 *   confirmed stay unconfirmed until ROUTE_LEASE_MS have passed. */
#ifndef FRONTD_TOPICS_ROUTES_ROUTES_H
#define FRONTD_TOPICS_ROUTES_ROUTES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"

#include "common/run/owner.h"
#include "frontd/topics/routes/exchange.h"
#include "frontd/base/frontd.h"

/* Set in the ids of members with `prefer_near`. It counts only on their own node. */
#define NEAR_ID_BIT (UINT64_C(1) << 47)

struct route_members { /* subscriptions on one frontd */
    uint32_t frontd;   /* number of the frontd */
    bool is_local;
    bool has_near; /* it is on this node, and an id has NEAR_ID_BIT */
    uint32_t count;
    uint32_t tagged; /* so many of the last ids have tags (tags.h); then all are sorted */
    const uint64_t *ids;
};

struct route_group {
    struct span name;
    bool sticky_by_key;
    uint32_t count;
    const struct route_members *members; /* members by frontd; those of this frontd come first */
    uint32_t member_count;               /* number of members on all frontds */
};

struct route {
    int error;         /* ERR_QUOTA: over the fan-out limit, so nobody gets the message */
    uint32_t entities; /* plain subscriptions and groups together */
    uint32_t plain_count;
    const struct route_members *plain; /* local ones first */
    uint32_t group_count;
    const struct route_group *groups;
};

enum routes_result {
    ROUTES_FOUND,
    ROUTES_WAIT, /* being looked up; on_progress tells when to try again */
    ROUTES_BAD_TOPIC,
};

struct routes;
struct routes_events {
    /* New routes arrived, or known ones can be used again: retry what waits for them. Not called
     * during routes_find. */
    void (*on_progress)(void *ud);
    void *ud;
    /* How routerds are asked: routers_lookup and routers_check_pause. */
    uint64_t (*look_up)(struct routers *routers, const struct exchange *exchange, uint64_t number,
                        struct span topics);
    void (*check_pause)(struct routers *routers);
};
struct routes *routes_new(struct owner *owner, struct frontd *frontd,
                          const struct routes_events *events);

/* Find the subscribers of a topic. ROUTES_FOUND: *ret_route is valid until the end of the loop's
 * turn. ROUTES_BAD_TOPIC: see below. There may be any number of topics: the least recently
 * used are evicted. A new route is not evicted before the end of the turn in which it arrived. The
 * frames that wait for it are retried before this. */
enum routes_result routes_find(struct routes *self, struct exchange *exchange, struct span topic,
                               const struct route **ret_route);

/* Start looking up the routes of messages (as read by es_next) that will be needed soon. Stops
 * after a large number of them. */
void routes_look_up(struct routes *self, struct exchange *exchange, struct span messages);

/* --- from routers/ --- */
/* An answer from the session `source` (never 0, never re-used) to the lookup `number`. `answer` is
 * a RouteRoutes message; a long answer comes in several messages. */
void routes_answer(struct routes *self, uint64_t source, uint64_t number, struct span answer);
/* This session has ended: ask other routerds. Its routes become invalid once one is ready. */
void routes_source_gone(struct routes *self, uint64_t source);
/* A RouteChange from the session `source` (0: one that is not ready). Returns ERR_PROTOCOL if it is
 * malformed; then all routes are stale. */
int routes_change(struct routes *self, uint64_t source, struct span change);
/* This session can be asked from now on. Makes the routes of ended sessions invalid. */
void routes_source_ready(struct routes *self, uint64_t source);
/* Set whether routes can be trusted at all (router.proto, "Leases"). At first they are trusted. */
void routes_trust(struct routes *self, bool is_trusted);
/* A routerd can be asked again. */
void routes_can_ask(struct routes *self);

/* --- from exchange.c --- */
/* The exchange will be forgotten. It must have no live topics. */
void routes_forget(struct exchange *exchange);

struct routes_counts {
    uint64_t entries, bytes, hits, misses, stale, evicted;
};
struct routes_counts routes_count(const struct routes *self);
uint64_t routes_live_topics(const struct exchange *exchange);

#endif
