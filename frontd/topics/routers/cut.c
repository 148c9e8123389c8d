/* cut: tells subscribers when another node was cut off from this one, and when it is connected
 * again.
 *
 * When the session with a routerd of the other node ends, this routerd removes our subscriptions.
 * Our clients then miss messages that are published on the other node, until our subscriptions are
 * registered there again. After a restart of the routerd our clients miss nothing, because a new
 * routerd answers no frontd before it has our subscriptions. Only one routerd of each node is
 * watched, because all links to a node break together.
 *
 * The routerd of this node ends the session in the same way if this frontd hangs. */
#include "common/wire/route_lease.h"

#include "frontd/topics/routers/private.h"

static bool router_speaks_for_node(const struct router *self)
{
    return self->node != 0 && self->instance == 0;
}

static void router_tell_cut(struct router *self, bool is_cut)
{
    struct routers *routers = self->routers;
    self->is_cut = is_cut;
    self->has_missed = false;
    routers->events.on_cut(routers->events.ud, self->node, is_cut);
}

void routers_check_cuts(struct routers *self)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    for (unsigned i = 0; i < self->known_count; i++) {
        struct router *router = self->known[i];
        if (router_speaks_for_node(router) && !router_is_up(router) && router->epoch != 0 &&
            !router->is_cut && !router->is_removed && now_ms >= router->lost_ms + ROUTE_PAUSE_MS) {
            router_tell_cut(router, true);
        }
    }
}

void router_cut_check_epoch(struct router *self)
{
    uint64_t epoch = bus_link_epoch(self->link);
    if (self->instance == 0) {
        self->has_missed = self->has_missed || self->is_cut || epoch == self->epoch;
        self->epoch = epoch;
    }
}

void routers_note_missed(struct routers *self, uint32_t node)
{
    for (unsigned i = 0; i < self->known_count; i++) {
        struct router *router = self->known[i];
        if (router->node == node && router_speaks_for_node(router)) {
            router->has_missed = true;
            if (router->sm.state >= ROUTER_TOLD) {
                router_cut_may_end(router);
            }
        }
    }
}

void router_cut_may_end(struct router *self)
{
    bool knows_all = self->cursor == &self->routers->registry && self->confirmed == self->told;
    if (self->has_missed && knows_all) {
        router_tell_cut(self, false);
    }
}
