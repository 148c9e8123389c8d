/* trust: which routerds to wait for, and whether our own routes can be trusted (router.proto,
 * "Leases"). Must never give up on a routerd before every running frontd has stopped using its
 * answers.
 *
 * A routerd is lost when it dies, its session ends or it is silent. Silent means that nothing has
 * come from it since it was last probed. Other frontds may still use the answers of a lost routerd,
 * which lack our newest subscriptions. Each of these frontds notices the loss within
 * ROUTE_PAUSE_MS, or stops trusting its own routes. So we wait ROUTE_LEASE_MS before we confirm new
 * subscriptions without the lost routerd. */

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/bus/mesh.h"
#include "common/run/log.h"
#include "common/wire/route_lease.h"

#include "frontd/topics/routers/private.h"
#include "frontd/topics/routes/routes.h"

enum {
    PROBE_MS = 250,
    PROBE_IDLE_MS = 500,      /* while no subscription or name waits for a routerd */
    PROBE_TIMEOUT_MS = 10000, /* after this time without an answer, another probe is sent */
};

/* Returns 0 if `since_ms` is after `now_ms`, which may have been read earlier in this turn. */
static uint64_t elapsed_ms(uint64_t since_ms, uint64_t now_ms)
{
    return now_ms > since_ms ? now_ms - since_ms : 0;
}

static uint64_t routers_now_ms(const struct routers *self)
{
    return loop_now_ms(self->frontd->loop);
}

/* --- silence --- */

void router_heard(struct router *self)
{
    self->heard_ms = routers_now_ms(self->routers);
}

uint64_t router_silent_ms(const struct router *self, uint64_t now_ms)
{
    return self->probe_ms != 0 ? elapsed_ms(max_u64(self->probe_ms, self->heard_ms), now_ms) : 0;
}

/* Any answer will do: routerds answer in order, so earlier messages have arrived. */
static void probe_done(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    struct routers *self = request->frontd->routers;
    (void) reply;
    if (self->is_stopping) {
        return;
    }
    for (unsigned i = 0; i < self->known_count; i++) {
        struct router *router = self->known[i];
        if (router->upstream != request->upstream) {
            continue;
        }
        router->is_probing = false;
        if (outcome == BUS_OK) {
            router->probe_ms = 0;
            router_heard(router);
            if (router->node == 0 && router->sm.state == ROUTER_READY && router->source == 0) {
                log_info("a routerd answers again", "name=%s", router->name);
                router_open_source(router);
            }
        }
    }
    routers_defer(self);
}

static void router_probe(struct router *self)
{
    struct request *request = frontd_request_new(self->routers->frontd, probe_done);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_ROUTE_INFO};
    request->is_session_bound = true;
    self->is_probing = true;
    upstream_ask(self->upstream, request, &out, PROBE_TIMEOUT_MS);
}

void routers_void_silent(struct routers *self)
{
    uint64_t now_ms = routers_now_ms(self);
    unsigned open = 0;
    for (unsigned i = 0; i < self->known_count; i++) {
        open += self->known[i]->source != 0;
    }
    for (unsigned i = 0; i < self->known_count; i++) {
        struct router *router = self->known[i];
        if (open > 1 && router->source != 0 && router_silent_ms(router, now_ms) >= ROUTE_PAUSE_MS) {
            log_warn("a routerd does not answer",
                     "name=%s ms=%" PRIu64 " action=\"others are asked\"", router->name,
                     router_silent_ms(router, now_ms));
            router_close_source(router);
        }
    }
}

/* Returns how long a routerd may send nothing before it is probed. An idle relayed session is not
 * probed: there are too many, and the mesh watches their nodes. */
static uint64_t router_probe_after_ms(const struct router *self)
{
    const struct routers *routers = self->routers;
    if (routers->unconfirmed_count != 0 || !list_is_empty(&routers->claims_open)) {
        return PROBE_MS;
    }
    return bus_link_is_relayed(self->link) ? UINT64_MAX : PROBE_IDLE_MS;
}

void routers_watch(struct routers *self)
{
    uint64_t now_ms = routers_now_ms(self);
    for (unsigned i = 0; i < self->known_count; i++) {
        struct router *router = self->known[i];
        if (!router_is_up(router) || router->is_probing ||
            (router->probe_ms == 0 &&
             elapsed_ms(router->heard_ms, now_ms) < router_probe_after_ms(router))) {
            continue;
        }
        if (router->probe_ms == 0) {
            router->probe_ms = now_ms;
        }
        router_probe(router);
    }
    routers_void_silent(self);
}

bool router_is_given_up(const struct router *self, uint64_t now_ms)
{
    if (router_is_up(self)) {
        return router_silent_ms(self, now_ms) >= ROUTE_LEASE_MS;
    }
    if (self->is_removed) {
        return true;
    }
    uint64_t since_ms = self->is_live ? self->lost_ms : self->danger_ms;
    return since_ms == 0 || elapsed_ms(since_ms, now_ms) >= ROUTE_LEASE_MS;
}

/* --- trust --- */

static void routers_lose_trust(struct routers *self, const char *why, uint64_t ms)
{
    log_warn("the route cache may be out of date",
             "reason=\"%s\" ms=%" PRIu64 " action=\"no route is used until all routerds have been "
             "asked\"",
             why, ms);
    self->is_trusted = false;
    self->round_trust = ++self->round_last;
    for (unsigned i = 0; i < self->known_count; i++) {
        self->known[i]->round_wanted = self->round_trust;
    }
    routes_trust(self->frontd->routes, false);
    routers_defer(self);
}

/* Has the routerd answered a probe since trust was lost? Then all earlier changes have arrived. */
static bool router_is_settled(const struct router *self)
{
    return self->sm.state == ROUTER_READY && self->round_done >= self->routers->round_trust;
}

static bool router_is_missed(const struct router *self, uint64_t now_ms)
{
    return self->node == 0 && self->is_live && !router_is_up(self) &&
           elapsed_ms(self->lost_ms, now_ms) >= ROUTE_PAUSE_MS && !router_is_given_up(self, now_ms);
}

/* Has a routerd of this node answered lately? If none has, we may miss changes: after
 * ROUTE_LEASE_MS, other nodes no longer wait for our routerds when they confirm a subscription. */
static bool routers_is_informed(const struct routers *self, uint64_t now_ms)
{
    for (unsigned i = 0; i < self->known_count; i++) {
        const struct router *router = self->known[i];
        uint64_t missing_ms = router->sm.state == ROUTER_READY
                                  ? router_silent_ms(router, now_ms)
                                  : elapsed_ms(router->lost_ms, now_ms);
        if (router->node == 0 && missing_ms < ROUTE_PAUSE_MS) {
            return true;
        }
    }
    return false;
}

static bool routers_is_any_settled(const struct routers *self)
{
    for (unsigned i = 0; i < self->known_count; i++) {
        if (self->known[i]->node == 0 && router_is_settled(self->known[i])) {
            return true;
        }
    }
    return false;
}

void routers_check_trust(struct routers *self)
{
    uint64_t now_ms = routers_now_ms(self);
    bool is_settled = true;
    if (self->has_others) {
        if (self->is_trusted && !routers_is_informed(self, now_ms)) {
            routers_lose_trust(self, "no routerd of this node answers", ROUTE_PAUSE_MS);
        }
        is_settled = routers_is_any_settled(self) && routers_is_informed(self, now_ms);
    }
    for (unsigned i = 0; i < self->known_count; i++) {
        const struct router *router = self->known[i];
        if (self->is_trusted && router_is_missed(router, now_ms)) {
            routers_lose_trust(self, "no session with a running routerd",
                               elapsed_ms(router->lost_ms, now_ms));
        }
        if (routers_is_there(self, i) && !router_is_given_up(router, now_ms) &&
            !router_is_settled(router)) {
            is_settled = false;
        }
    }
    if (!self->is_trusted && is_settled) {
        log_info("the route cache is up to date again", "routerds=%u", routers_ready_count(self));
        self->is_trusted = true;
        routes_trust(self->frontd->routes, true);
    }
}

void routers_check_pause(struct routers *self)
{
    uint64_t now_ms = timesource_monotonic_ms(timesource_system());
    uint64_t stood_ms = now_ms - self->turned_ms;
    self->turned_ms = now_ms;
    if (stood_ms <= ROUTE_PAUSE_MS || self->is_stopping) {
        return;
    }
    /* The routerds do not count as silent: it was this frontd that did not read. */
    for (unsigned i = 0; i < self->known_count; i++) {
        struct router *router = self->known[i];
        router->heard_ms = max_u64(router->heard_ms, now_ms);
        router->lost_ms = max_u64(router->lost_ms, now_ms);
    }
    routers_lose_trust(self, "this process was suspended", stood_ms);
    if (self->presence != NULL) {
        /* meanwhile, new routerds may have become ready without waiting for this frontd */
        presence_look(self->presence);
    }
}
