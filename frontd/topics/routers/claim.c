/* claim: claims names for response streams. A name belongs to this frontd when every routerd has
 * granted it. The first routerd, in order of node and instance, is asked alone: if two frontds want
 * the same name, it decides. Then all others are asked at once. Claims
 * that are held are repeated in every new session. */
#include "common/base/err.h"
#include "common/wire/router.view.h"

#include "frontd/topics/routers/private.h"

static void claim_done(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply);

static void claim_ask(struct claim *self, struct router *router)
{
    bits_add(&self->asked, router->index);
    router_ask(router, RAILGUN__BUS_TYPE__BUS_ROUTE_CLAIM, buf_span(&self->meta), claim_done,
               self->id);
}

/* Release the name at every routerd that has granted it or may still do so. The release is sent
 * after claims that are in progress. */
static void claim_give_back(struct routers *self, struct claim *claim)
{
    for (unsigned i = 0; i < self->known_count; i++) {
        struct router *router = self->known[i];
        if ((bits_has(&claim->asked, i) || bits_has(&claim->granted, i)) && router_is_up(router)) {
            struct request *request = request_take(self->frontd->requests);
            struct bus_outgoing out = {
                .type = RAILGUN__BUS_TYPE__BUS_ROUTE_RELEASE,
                .meta = buf_span(&claim->meta),
            };
            request->frontd = self->frontd;
            upstream_tell(router->upstream, request, &out);
        }
    }
    bits_release(&claim->asked);
    bits_release(&claim->granted);
}

/* Report the result. The owner may release the claim in the callback. */
static void claim_end(struct routers *self, struct claim *claim, int result)
{
    if (result != 0) {
        claim_give_back(self, claim);
    }
    claim->is_done = true;
    claim->result = result;
    list_move_back(&self->claims_held, &claim->of_claims);
    claim->done(claim->ud, result);
}

/* A routerd has refused a name that this frontd already had. */
static void claim_lose(struct routers *self, struct claim *claim)
{
    claim_give_back(self, claim);
    claim->result = ERR_RS_IN_USE;
    claim->on_lost(claim->ud);
}

/* This order is the same for all frontds of the cluster. */
static bool claim_comes_before(const struct router *a, const struct router *b)
{
    uint64_t own = a->routers->frontd->node;
    uint64_t node_a = a->node != 0 ? a->node : own;
    uint64_t node_b = b->node != 0 ? b->node : own;
    return node_a != node_b ? node_a < node_b : a->instance < b->instance;
}

/* Must this routerd grant a name? Not if it has ended, or was given up. */
static bool router_must_grant(const struct router *self, uint64_t now_ms)
{
    return (router_is_up(self) || self->is_live) && !router_is_given_up(self, now_ms);
}

static void claim_go_on(struct routers *self, struct claim *claim, uint64_t now_ms)
{
    const struct router *first = NULL;
    bool is_whole = bits_next(&claim->granted, 0) >= 0;
    for (unsigned i = 0; i < self->known_count; i++) {
        const struct router *router = self->known[i];
        if (router_must_grant(router, now_ms)) {
            is_whole = is_whole && bits_has(&claim->granted, i);
            first = first == NULL || claim_comes_before(router, first) ? router : first;
        }
    }
    if (is_whole || now_ms >= claim->deadline_ms) {
        claim_end(self, claim, is_whole ? 0 : ERR_NO_QUORUM);
        return;
    }
    for (unsigned i = 0; first != NULL && i < self->known_count; i++) {
        struct router *router = self->known[i];
        if ((router == first || bits_has(&claim->granted, first->index)) &&
            router_must_grant(router, now_ms) && router->sm.state >= ROUTER_TOLD &&
            !bits_has(&claim->granted, i) && !bits_has(&claim->asked, i)) {
            claim_ask(claim, router);
        }
    }
}

void routers_claims_go_on(struct routers *self)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    struct list open;
    list_take_all(&open, &self->claims_open);
    LIST_POP_EACH (struct claim, claim, &open, of_claims) {
        list_push_back(&self->claims_open, &claim->of_claims);
        claim_go_on(self, claim, now_ms);
    }
}

static void claim_done(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    struct routers *self = request->frontd->routers;
    struct claim *claim = hash64_get(self->claims_by_id, request->number);
    if (claim == NULL) {
        return; /* the claim was released */
    }
    for (unsigned i = 0; i < self->known_count; i++) {
        if (self->known[i]->upstream == request->upstream) {
            bits_remove(&claim->asked, i);
            if (outcome == BUS_OK && reply->status == 0) {
                bits_add(&claim->granted, i);
            }
        }
    }
    routers_defer(self);
    if (outcome != BUS_OK || reply->status == 0) {
        return; /* after a failure, routerd is asked again in its next session */
    }
    if (!claim->is_done) {
        claim_end(self, claim, reply->status);
    } else if (claim->result == 0) {
        claim_lose(self, claim);
    }
}

/* --- sessions --- */

void router_renew_claims(struct router *self)
{
    LIST_EACH (struct claim, claim, &self->routers->claims_held, of_claims) {
        if (claim->result == 0) {
            claim_ask(claim, self);
        }
    }
}

static void claims_forget(struct list *claims, unsigned index)
{
    LIST_EACH (struct claim, claim, claims, of_claims) {
        bits_remove(&claim->asked, index);
        bits_remove(&claim->granted, index);
    }
}

void router_forget_claims(struct router *self)
{
    claims_forget(&self->routers->claims_open, self->index);
    claims_forget(&self->routers->claims_held, self->index);
}

/* --- the owner --- */

struct claim *routers_claim(struct routers *self, struct span namespace_, struct span name,
                            uint64_t request, void (*done)(void *ud, int result),
                            void (*on_lost)(void *ud), void *ud)
{
    struct claim *claim = MEM_NEW(struct claim);
    claim->id = ++self->id_last;
    claim->done = done;
    claim->on_lost = on_lost;
    claim->ud = ud;
    claim->deadline_ms =
        loop_now_ms(self->frontd->loop) + self->frontd->settings->request_timeout_ms;
    VIEW_WRITE(&claim->meta, route_claim, WITH(namespace_, namespace_), WITH(name, name),
               WITH(request, request));
    list_push_back(&self->claims_open, &claim->of_claims);
    (void) hash64_put(self->claims_by_id, claim->id, claim);
    routers_defer(self);
    return claim;
}

void routers_claim_free(void *claim)
{
    struct claim *self = claim;
    bits_release(&self->asked);
    bits_release(&self->granted);
    buf_release(&self->meta);
    mem_free(self);
}

void routers_release(struct routers *self, struct claim **claim)
{
    claim_give_back(self, *claim);
    list_remove(&(*claim)->of_claims);
    (void) hash64_remove(self->claims_by_id, (*claim)->id);
    routers_claim_free(*claim);
    *claim = NULL;
}
