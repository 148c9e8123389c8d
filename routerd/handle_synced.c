/* handle_synced: handles RouteSynced and RouteApplied, which say what a frontd has sent and
 * applied. */
#include "common/base/minmax.h"

#include "routerd/router_private.h"

/* Before this router is ready, the other frontds on the node of `frontd` must connect, too. */
static void synced_expect(struct router *self, const struct frontd *frontd, uint64_t frontds)
{
    uint32_t node = name_node(numbers_name(&self->numbers, frontd->instance));
    for (unsigned i = 0; i < NUMBERS_OWN_MAX && node != 0; i++) {
        int number = (frontds >> i & 1) != 0 ? numbers_get(&self->numbers, name_make(node, i)) : -1;
        if (number >= 0) {
            router_expect(self, (unsigned) number);
        }
    }
}

int handle_synced(struct router *self, struct frontd *frontd, struct span meta)
{
    struct route_synced_view synced;
    if (route_synced_view_read(meta, &synced) != 0) {
        return ERR_PROTOCOL;
    }
    /* Subscriptions of earlier sessions that the frontd did not register again are removed. */
    router_set_floor(self, frontd, frontd->generation);
    synced_expect(self, frontd, synced.frontds);
    frontd->is_synced = true;
    frontd->wants_ready = true;
    frontd->round = synced.round != 0 ? synced.round : frontd->round;
    if (self->is_ready) {
        self->changes.is_wanted = true;
    }
    return 0;
}

int handle_applied(struct frontd *frontd, struct span meta)
{
    struct route_applied_view applied;
    if (route_applied_view_read(meta, &applied) != 0 || applied.seq > frontd->sent) {
        return ERR_PROTOCOL; /* the frontd confirms a change that was never sent */
    }
    frontd->applied = max_u64(frontd->applied, applied.seq);
    return 0;
}
