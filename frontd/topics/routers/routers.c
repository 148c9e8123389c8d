/* routers: finds the routerds of this host by their lock files in the run directory, and tracks the
 * state of each session. The other files handle what is sent and received. Owns one struct router
 * for each routerd. Acts only at the end of a turn, never inside a call from another part. */
#include "frontd/topics/routers/routers.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/bus/nodes.h"
#include "common/run/log.h"
#include "common/wire/router.view.h"

#include "frontd/topics/routers/private.h"
#include "frontd/topics/routes/routes.h"

enum { ROUTERS_TICK_MS = 100 };

static const struct sm_state router_states[] = {
    [ROUTER_AWAY] = {"away", SM_TO(ROUTER_GREETED)},
    [ROUTER_GREETED] = {"greeted", SM_TO(ROUTER_TELLING) | SM_TO(ROUTER_AWAY)},
    [ROUTER_TELLING] = {"telling", SM_TO(ROUTER_TELLING) | SM_TO(ROUTER_TOLD) | SM_TO(ROUTER_AWAY)},
    [ROUTER_TOLD] = {"told", SM_TO(ROUTER_TELLING) | SM_TO(ROUTER_READY) | SM_TO(ROUTER_AWAY)},
    [ROUTER_READY] = {"ready", SM_TO(ROUTER_TELLING) | SM_TO(ROUTER_AWAY)},
};

static void routers_on_presence(void *ud, unsigned instance, bool is_live);
static void routers_tick(struct wheel_timer *timer, void *ud);
static void routers_end_turn(void *ud);
static void router_destroy(struct router **self);

/* --- life cycle --- */

void routers_bus_closed(struct routers *self)
{
    self->is_stopping = true;
    for (unsigned i = 0; i < self->known_count; i++) {
        upstream_bus_closed(self->known[i]->upstream);
    }
}

static void routers_end(void *ud)
{
    struct routers *self = ud;
    self->is_stopping = true;
    loop_defer_cancel(self->frontd->loop, routers_end_turn, self);
    presence_destroy(&self->presence);
    routers_fail_asked(self);
    for (unsigned i = 0; i < self->known_count; i++) {
        router_destroy(&self->known[i]);
    }
    mem_free(self->known);
}

struct routers *routers_new(struct owner *owner, struct frontd *frontd,
                            const struct routers_events *events)
{
    struct routers *self = OWNER_NEW(owner, struct routers);
    self->frontd = frontd;
    self->events = *events;
    self->is_trusted = true;
    self->turned_ms = timesource_monotonic_ms(timesource_system());
    list_init(&self->registry);
    list_init(&self->unconfirmed);
    list_init(&self->claims_open);
    list_init(&self->claims_held);
    list_init(&self->resolves);
    list_init(&self->failed);
    self->by_id = owner_hash64(owner, NULL);
    self->claims_by_id = owner_hash64(owner, routers_claim_free);
    self->resolves_by_id = owner_hash64(owner, routers_resolve_free);
    self->presence = presence_new(frontd->loop, frontd->settings->daemon.run_dir, "routerd",
                                  routers_on_presence, self);
    if (self->presence == NULL) {
        log_error("cannot watch the run directory", "run_dir=%s action=\"only routerd-0 is used\"",
                  frontd->settings->daemon.run_dir);
        routers_on_presence(self, 0, true);
    }
    owner_timer(owner, &self->timer, routers_tick, self);
    loop_timer_start(frontd->loop, &self->timer, ROUTERS_TICK_MS);
    owner_on_end(owner, routers_end, self);
    return self;
}

/* --- turns --- */

void routers_defer(struct routers *self)
{
    if (!self->is_deferred && !self->is_stopping) {
        self->is_deferred = true;
        loop_defer(self->frontd->loop, routers_end_turn, self);
    }
}

static void routers_end_turn(void *ud)
{
    struct routers *self = ud;
    self->is_deferred = false;
    for (unsigned i = 0; i < self->known_count; i++) {
        router_tell(self->known[i]);
    }
    routers_check_trust(self);
    routers_confirm(self);
    routers_claims_go_on(self);
    routers_resolves_go_on(self);
    routers_fail_asked(self);
}

static void routers_tick(struct wheel_timer *timer, void *ud)
{
    struct routers *self = ud;
    routers_check_pause(self);
    routers_watch(self);
    routers_check_cuts(self);
    routers_defer(self);
    loop_timer_start(self->frontd->loop, timer, ROUTERS_TICK_MS);
}

/* --- presence --- */

static void router_has_room(void *ud)
{
    (void) ud; /* nobody waits for room, because upstream_has_room is not used here */
}

static struct router *routers_find(const struct routers *self, uint32_t node, unsigned instance)
{
    for (unsigned i = 0; i < self->known_count; i++) {
        if (self->known[i]->node == node && self->known[i]->instance == instance) {
            return self->known[i];
        }
    }
    return NULL;
}

static void router_destroy(struct router **self)
{
    upstream_destroy(&(*self)->upstream);
    buf_release(&(*self)->removals);
    MEM_FREE(*self);
}

/* Returns the index for one more routerd: that of one whose node was removed, or a new one. */
static unsigned routers_make_room(struct routers *self)
{
    for (unsigned i = 0; i < self->known_count; i++) {
        if (self->known[i]->is_removed && upstream_is_idle(self->known[i]->upstream)) {
            router_destroy(&self->known[i]);
            return i;
        }
    }
    self->known = mem_resize(self->known, self->known_count + 1, sizeof(struct router *));
    return self->known_count++;
}

static struct router *routers_meet(struct routers *self, uint32_t node, unsigned instance)
{
    struct frontd *frontd = self->frontd;
    unsigned index = routers_make_room(self);
    struct router *router = MEM_NEW(struct router);
    router->routers = self;
    router->index = index;
    router->node = node;
    router->instance = instance;
    (void) snprintf(router->name, sizeof(router->name), "routerd-%u", instance);
    sm_init(&router->sm, "router", router_states, ROUTER_AWAY);
    router->cursor = &self->registry;
    self->known[index] = router;
    router->upstream = upstream_new(&(struct upstream_options){
        .loop = frontd->loop,
        .bus = frontd->bus,
        .daemon = router->name,
        .node = node,
        .parked_bytes_max = frontd->settings->parked_bytes_max,
        .request_timeout_ms = &frontd->settings->request_timeout_ms,
        .on_room = router_has_room,
        .on_end = frontd_request_end,
        .ud = frontd,
    });
    return router;
}

/* The routerd is lost. Until now it may have answered lookups of other frontds. */
static void router_lost(struct router *self)
{
    uint64_t now_ms = loop_now_ms(self->routers->frontd->loop);
    if (self->node != 0) {
        /* The other node was cut off when the routerd became silent, not now. */
        now_ms -= router_silent_ms(self, now_ms);
    }
    if (self->sm.state >= ROUTER_TOLD) {
        self->danger_ms = now_ms;
    }
    self->lost_ms = now_ms;
    self->probe_ms = 0;
}

static void routers_set_live(struct routers *self, uint32_t node, unsigned instance, bool is_live)
{
    struct router *router = routers_find(self, node, instance);
    if (router == NULL && is_live) {
        router = routers_meet(self, node, instance);
    }
    if (router != NULL && router->is_live != is_live) {
        router->is_live = is_live;
        router_lost(router);
    }
    routers_defer(self);
}

static void routers_on_presence(void *ud, unsigned instance, bool is_live)
{
    routers_set_live((struct routers *) ud, 0, instance, is_live);
}

void routers_nodes_changed(struct routers *self)
{
    uint32_t node = 0;
    self->has_others = false;
    while ((node = bus_next_node(self->frontd->bus, node)) != 0) {
        self->has_others = true;
        if (routers_find(self, node, 0) == NULL) {
            /* A routerd of another node counts as live until it is silent for too long. */
            routers_set_live(self, node, 0, true);
        }
    }
    for (unsigned i = 0; i < self->known_count; i++) {
        struct router *router = self->known[i];
        router->knows_nodes = false;
        router->is_removed =
            router->node != 0 && bus_next_node(self->frontd->bus, router->node - 1) != router->node;
    }
    routers_defer(self);
}

/* --- sessions --- */

static struct router *routers_of_link(const struct routers *self, const struct bus_link *link)
{
    for (unsigned i = 0; i < self->known_count; i++) {
        if (upstream_is(self->known[i]->upstream, link)) {
            return self->known[i];
        }
    }
    return NULL;
}

void router_open_source(struct router *self)
{
    struct routers *routers = self->routers;
    if (self->node != 0) {
        return; /* a routerd of another node does not report changes to this frontd */
    }
    INVARIANT(self->source == 0);
    self->source = ++routers->source_last;
    /* Old routes must become invalid before the new session's first route arrives. */
    routes_source_ready(routers->frontd->routes, self->source);
    routers_void_silent(routers);
}

void router_close_source(struct router *self)
{
    uint64_t source = self->source;
    self->source = 0;
    if (source != 0) {
        routes_source_gone(self->routers->frontd->routes, source);
    }
}

int router_send(struct router *self, uint16_t type, struct span meta)
{
    int result = bus_tell(self->link, type, meta);
    self->is_starved = result == ERR_AGAIN;
    return result;
}

void router_ask(struct router *self, uint16_t type, struct span meta, request_done_fn *done,
                uint64_t number)
{
    struct frontd *frontd = self->routers->frontd;
    struct request *request = frontd_request_new(frontd, done);
    struct bus_outgoing out = {.type = type, .meta = meta};
    request->number = number;
    request->is_session_bound = true;
    upstream_ask(self->upstream, request, &out, frontd->settings->request_timeout_ms);
}

bool routers_on_up(struct routers *self, struct bus_link *link)
{
    for (unsigned i = 0; i < self->known_count; i++) {
        struct router *router = self->known[i];
        if (upstream_notice(router->upstream, link)) {
            INVARIANT(router->link == NULL);
            router->link = link;
            sm_move(&router->sm, ROUTER_GREETED);
            router->probe_ms = 0;
            router->is_probing = false;
            router->is_starved = false;
            router_heard(router);
            upstream_ready(router->upstream);
            routers_defer(self);
            return true;
        }
    }
    return false;
}

bool routers_on_down(struct routers *self, struct bus_link *link)
{
    struct router *router = routers_of_link(self, link);
    if (router == NULL) {
        return false;
    }
    log_line(self->frontd->is_draining ? LOG_LEVEL_INFO : LOG_LEVEL_WARN, "a routerd is gone",
             "name=%s node=%" PRIu32 " state=%s action=\"known routes are used, others are asked\"",
             router->name, router->node, sm_name(&router->sm));
    router_lost(router);
    sm_move(&router->sm, ROUTER_AWAY);
    router->link = NULL;
    upstream_down(router->upstream);
    router_forget_claims(router);
    router_close_source(router);
    if (self->presence != NULL && !self->is_stopping) {
        presence_look(self->presence); /* did only the session end, or the process too? */
    }
    routers_defer(self);
    return true;
}

bool routers_on_credit(struct routers *self, struct bus_link *link)
{
    struct router *router = routers_of_link(self, link);
    if (router == NULL) {
        return false;
    }
    router->is_starved = false;
    router_heard(router);
    upstream_ready(router->upstream);
    routes_can_ask(self->frontd->routes);
    routers_defer(self);
    return true;
}

/* --- messages from routerds --- */

static int router_on_reset(struct router *self)
{
    router_close_source(self);
    sm_move(&self->sm, ROUTER_TELLING);
    router_forget_claims(self);
    router_register_reset(self);
    router_cut_check_epoch(self);
    self->round_wanted = ++self->routers->round_last;
    self->round_sent = 0;
    self->round_done = 0;
    router_renew_claims(self);
    return 0;
}

static void router_is_ready_now(struct router *self)
{
    if (self->sm.state != ROUTER_TOLD) {
        return; /* the routerd has reported this before */
    }
    sm_move(&self->sm, ROUTER_READY);
    log_info("a routerd is ready", "name=%s node=%" PRIu32, self->name, self->node);
    router_open_source(self);
}

static int router_on_changes(struct router *self, struct span meta)
{
    struct route_changes_view changes;
    int result = route_changes_view_read(meta, &changes);
    self->seq = changes.has_seq ? changes.seq : self->seq;
    for (struct span change; view_next_bytes(&changes.changes, &change);) {
        if (routes_change(self->routers->frontd->routes, self->source, change) != 0) {
            return ERR_PROTOCOL;
        }
    }
    if (result < 0) {
        return ERR_PROTOCOL;
    }
    if (changes.ready) {
        router_is_ready_now(self);
    }
    if (changes.round > self->round_done && changes.round <= self->round_sent) {
        self->round_done = changes.round;
    }
    return 0; /* RouteApplied follows at the end of the turn */
}

static int router_on_routes(struct router *self, struct span meta)
{
    struct route_routes_view answer;
    int result = route_routes_view_read(meta, &answer);
    if (result == 0 && self->source != 0) {
        routes_answer(self->routers->frontd->routes, self->source, answer.number, meta);
    }
    return result;
}

/* A routerd of another node says which routerds run there. */
static void router_on_routerds(struct router *self, struct span meta)
{
    uint64_t mask = route_routerds_view(meta).instances;
    for (unsigned i = 0; i < NUMBERS_OWN_MAX && self->node != 0; i++) {
        routers_set_live(self->routers, self->node, i, (mask >> i & 1) != 0);
    }
}

static int router_on_message(struct router *self, const struct bus_message *message)
{
    if ((int) message->type == RAILGUN__BUS_TYPE__BUS_ROUTE_RESET) {
        return router_on_reset(self);
    }
    if (self->sm.state == ROUTER_GREETED) {
        return ERR_PROTOCOL; /* RouteReset must come first */
    }
    switch ((int) message->type) {
    case RAILGUN__BUS_TYPE__BUS_ROUTE_ROUTES:
        return router_on_routes(self, message->meta);
    case RAILGUN__BUS_TYPE__BUS_ROUTE_CHANGES:
        return router_on_changes(self, message->meta);
    case RAILGUN__BUS_TYPE__BUS_ROUTE_CONFIRMED:
        return router_on_confirmed(self, message->meta);
    case RAILGUN__BUS_TYPE__BUS_ROUTE_REJECTED:
        return router_on_rejected(self, message->meta);
    case RAILGUN__BUS_TYPE__BUS_ROUTE_ROUTERDS:
        router_on_routerds(self, message->meta);
        return 0;
    default:
        return 0; /* newer routerds may send other types */
    }
}

bool routers_on_message(struct routers *self, struct bus_link *link, struct bus_message *message)
{
    struct router *router = routers_of_link(self, link);
    if (router == NULL || message->is_request) {
        return false;
    }
    router_heard(router);
    int result = router_on_message(router, message);
    if (result < 0) {
        log_error("a message of a routerd cannot be read",
                  "name=%s type=%u error=%s action=\"the session is started again\"", router->name,
                  message->type, err_name(result));
        router_close_source(router);
        bus_link_close(link);
    }
    routers_defer(self);
    return true;
}

/* --- choosing and counting --- */

struct router *routers_pick(struct routers *self)
{
    for (unsigned i = 0; i < self->known_count; i++) {
        struct router *router = self->known[(self->next + i) % self->known_count];
        if (router->sm.state == ROUTER_READY && router->source != 0) {
            self->next = (self->next + i + 1) % self->known_count;
            return router;
        }
    }
    return NULL;
}

unsigned routers_ready_count(const struct routers *self)
{
    unsigned count = 0;
    for (unsigned i = 0; i < self->known_count; i++) {
        count += self->known[i]->node == 0 && self->known[i]->sm.state == ROUTER_READY;
    }
    return count;
}

unsigned routers_live_count(const struct routers *self)
{
    unsigned count = 0;
    for (unsigned i = 0; i < self->known_count; i++) {
        count += routers_is_there(self, i);
    }
    return count;
}

const char *routers_name(const struct routers *self, unsigned k)
{
    return k < self->known_count ? self->known[k]->name : NULL;
}

bool routers_is_there(const struct routers *self, unsigned k)
{
    return k < self->known_count && self->known[k]->node == 0 &&
           (self->known[k]->is_live || router_is_up(self->known[k]));
}
