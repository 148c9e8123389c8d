/* register: tells routerds our subscriptions. One list holds all registrations in order of
 * `serial`, and each session has a cursor in it, so no session needs a queue. Only routerds that
 * know a registration are told of its removal. Everything waits for credit. */

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/router.view.h"

#include "frontd/catalog/catalog.h"
#include "frontd/topics/routers/private.h"

enum {
    /* limits of one RouteSubscribe */
    SUBSCRIPTIONS_MAX = 1000,
    SUBSCRIBE_BYTES_MAX = 256 << 10,
    /* limit of one RouteUnsubscribe */
    REMOVALS_BYTES_MAX = 64 << 10,
    /* most messages to one routerd in one turn */
    TELL_MESSAGES_MAX = 32,
    ID_SIZE = 8,
};

void router_register_reset(struct router *self)
{
    self->confirmed = 0;
    self->told = 0;
    self->cursor = self->routers->registry.next;
    buf_reset(&self->removals);
    self->seq = 0;
    self->applied = 0;
    self->knows_nodes = false;
}

/* --- from the owner --- */

static void registry_append(struct routers *self, struct registration *registration)
{
    registration->serial = ++self->serial_last;
    list_push_back(&self->registry, &registration->of_registry);
    for (unsigned i = 0; i < self->known_count; i++) {
        if (self->known[i]->cursor == &self->registry) {
            self->known[i]->cursor = &registration->of_registry;
        }
    }
    routers_defer(self);
}

static void registry_remove(struct routers *self, struct registration *registration)
{
    for (unsigned i = 0; i < self->known_count; i++) {
        if (self->known[i]->cursor == &registration->of_registry) {
            self->known[i]->cursor = registration->of_registry.next;
        }
    }
    list_remove(&registration->of_registry);
}

void routers_add(struct routers *self, struct registration *registration)
{
    registration->is_confirmed = false;
    list_push_back(&self->unconfirmed, &registration->of_unconfirmed);
    self->unconfirmed_count++;
    (void) hash64_put(self->by_id, registration->id, registration);
    registry_append(self, registration);
}

void routers_renew(struct routers *self, struct registration *registration)
{
    registration->was_renewed = true;
    if (!registration->is_confirmed) {
        list_move_back(&self->unconfirmed, &registration->of_unconfirmed);
    }
    registry_remove(self, registration);
    registry_append(self, registration);
}

static bool router_was_told(const struct router *self, const struct registration *registration)
{
    return self->sm.state >= ROUTER_TELLING &&
           (registration->serial <= self->told || registration->was_renewed);
}

/* Remove a registration from all lists. Tells every routerd that knows the registration, except
 * `refused_by`. */
static void routers_take_out(struct routers *self, struct registration *registration,
                             const struct router *refused_by)
{
    for (unsigned i = 0; i < self->known_count; i++) {
        struct router *router = self->known[i];
        INVARIANT(router != NULL);
        if (router != refused_by && router_was_told(router, registration)) {
            bytes_put_u64(buf_reserve(&router->removals, ID_SIZE), registration->id);
            buf_advance(&router->removals, ID_SIZE);
        }
    }
    if (list_is_linked(&registration->of_unconfirmed)) {
        list_remove(&registration->of_unconfirmed);
        self->unconfirmed_count--;
    }
    registry_remove(self, registration);
    (void) hash64_remove(self->by_id, registration->id);
    routers_defer(self);
}

void routers_remove(struct routers *self, struct registration *registration)
{
    /* a registration that a routerd has rejected is no longer linked */
    if (list_is_linked(&registration->of_registry)) {
        routers_take_out(self, registration, NULL);
    }
}

uint64_t routers_unconfirmed_count(const struct routers *self)
{
    return self->unconfirmed_count;
}

/* --- telling routerds --- */

/* The exchanges named in one message, each once. */
struct message_exchanges {
    struct buf encoded;
    struct exchange *known[SUBSCRIPTIONS_MAX];
    uint32_t count;
    uint32_t last; /* index of the exchange that was used last: usually it is needed next, too */
};

static uint32_t exchanges_index(struct message_exchanges *self, struct exchange *exchange)
{
    if (self->count != 0 && self->known[self->last] == exchange) {
        return self->last;
    }
    uint32_t index = 0;
    while (index < self->count && self->known[index] != exchange) {
        index++;
    }
    if (index == self->count) {
        VIEW_WRITE(&self->encoded, route_subscribe,
                   WITH_MESSAGE(exchanges, route_exchange, WITH(namespace_, exchange->namespace_),
                                WITH(name, exchange->name)));
        self->known[self->count++] = exchange;
    }
    self->last = index;
    return index;
}

static void registration_encode(const struct registration *self, uint32_t exchange, struct buf *out)
{
    VIEW_WRITE(out, route_subscription, WITH(id, self->id), WITH(serial, self->serial),
               WITH(exchange, exchange));
    buf_append(out, self->matchers);
    /* Send the limit only for new subscriptions: a lowered limit does not end existing ones. */
    VIEW_WRITE(out, route_subscription, .group = self->group, .sticky_by_key = self->sticky_by_key,
               .exchange_max = self->is_confirmed ? 0 : self->exchange->subscriptions_max,
               .exclusions =
                   self->exclusions != NULL ? buf_span(self->exclusions) : (struct span){0});
}

/* Send the registrations after the cursor, as many as fit into one message. */
static int router_tell_some(struct router *self)
{
    struct routers *routers = self->routers;
    struct message_exchanges exchanges = {0};
    LOCAL_BUF(subscriptions);
    struct list *node = self->cursor;
    uint64_t serial = self->told;
    unsigned count = 0;
    while (node != &routers->registry && count < SUBSCRIPTIONS_MAX &&
           subscriptions.size < SUBSCRIBE_BYTES_MAX) {
        const struct registration *registration =
            LIST_ENTRY(node, struct registration, of_registry);
        INVARIANT(registration->serial > serial);
        size_t one = pb_begin(&subscriptions, ROUTE_SUBSCRIBE__SUBSCRIPTIONS);
        registration_encode(registration, exchanges_index(&exchanges, registration->exchange),
                            &subscriptions);
        pb_end(&subscriptions, one);
        serial = registration->serial;
        node = node->next;
        count++;
    }
    buf_append(&exchanges.encoded, buf_span(&subscriptions));
    int result =
        router_send(self, RAILGUN__BUS_TYPE__BUS_ROUTE_SUBSCRIBE, buf_span(&exchanges.encoded));
    if (result == 0) {
        self->cursor = node;
        self->told = serial;
    }
    buf_release(&exchanges.encoded);
    return result;
}

/* Send removals. They go before registrations, because a client may leave a group and then create
 * it again with other settings. */
static int router_tell_removals(struct router *self)
{
    LOCAL_BUF(meta);
    size_t size =
        self->removals.size < REMOVALS_BYTES_MAX ? self->removals.size : REMOVALS_BYTES_MAX;
    pb_append_bytes(&meta, ROUTE_UNSUBSCRIBE__IDS, span_make(self->removals.data, size));
    int result = router_send(self, RAILGUN__BUS_TYPE__BUS_ROUTE_UNSUBSCRIBE, buf_span(&meta));
    if (result == 0) {
        buf_consume(&self->removals, size);
        if (self->removals.size == 0) {
            buf_release(&self->removals);
        }
    }
    return result;
}

static int router_tell_applied(struct router *self)
{
    uint64_t seq = self->seq;
    LOCAL_BUF(meta);
    pb_append_varint(&meta, ROUTE_APPLIED__SEQ, seq);
    int result = router_send(self, RAILGUN__BUS_TYPE__BUS_ROUTE_APPLIED, buf_span(&meta));
    self->applied = result == 0 ? seq : self->applied;
    return result;
}

static int router_tell_synced(struct router *self)
{
    uint64_t round = self->round_wanted;
    LOCAL_BUF(meta);
    pb_append_varint(&meta, ROUTE_SYNCED__ROUND, round);
    if (self->node != 0) {
        pb_append_varint(&meta, ROUTE_SYNCED__FRONTDS, self->routers->frontd->frontds_live);
    }
    int result = router_send(self, RAILGUN__BUS_TYPE__BUS_ROUTE_SYNCED, buf_span(&meta));
    if (result != 0) {
        return result;
    }
    self->round_sent = round;
    if (self->sm.state == ROUTER_TELLING) {
        sm_move(&self->sm, ROUTER_TOLD);
    }
    return 0;
}

static bool router_wants_nodes(const struct router *self)
{
    return self->node == 0 && !self->knows_nodes && self->routers->frontd->nodes.size != 0;
}

/* The mode says whether there is a mesh, and how many leaves it has. */
static int router_tell_nodes(struct router *self)
{
    const struct frontd *frontd = self->routers->frontd;
    LOCAL_BUF(meta);
    buf_append(&meta, buf_span(&frontd->nodes));
    size_t mode = pb_begin(&meta, CATALOG_CHANGES__MODE);
    cluster_mode_write(catalog_mode(frontd->catalog), &meta);
    pb_end(&meta, mode);
    int result = router_send(self, RAILGUN__BUS_TYPE__BUS_ROUTE_NODES, buf_span(&meta));
    self->knows_nodes = result == 0;
    return result;
}

/* Send the most urgent message. Returns 1 if there may be more, 0 if there is nothing to tell, or
 * an error if nothing can be sent now. */
static int router_tell_one(struct router *self)
{
    int result = 0;
    if (self->applied != self->seq) {
        result = router_tell_applied(self);
    } else if (router_wants_nodes(self)) {
        result = router_tell_nodes(self);
    } else if (self->removals.size != 0) {
        result = router_tell_removals(self);
    } else if (self->cursor != &self->routers->registry) {
        result = router_tell_some(self);
    } else if (self->round_wanted > self->round_sent) {
        result = router_tell_synced(self);
    } else {
        return 0;
    }
    return result != 0 ? result : 1;
}

void router_tell(struct router *self)
{
    int result = 1;
    if (self->sm.state < ROUTER_TELLING || self->is_starved ||
        upstream_parked_count(self->upstream) != 0) {
        return; /* claims are waiting, and go before registrations */
    }
    for (unsigned i = 0; i < TELL_MESSAGES_MAX && result > 0; i++) {
        result = router_tell_one(self);
    }
    if (result > 0) {
        routers_defer(self->routers); /* continue in the next turn */
    }
}

/* --- confirmations --- */

int router_on_confirmed(struct router *self, struct span meta)
{
    struct route_confirmed_view confirmed;
    int result = route_confirmed_view_read(meta, &confirmed);
    if (result == 0 && confirmed.serial > self->confirmed) {
        self->confirmed = confirmed.serial < self->told ? confirmed.serial : self->told;
        router_cut_may_end(self);
    }
    return result;
}

void routers_confirm(struct routers *self)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    uint64_t confirmed = UINT64_MAX;
    for (unsigned i = 0; i < self->known_count; i++) {
        const struct router *router = self->known[i];
        if (!router_is_given_up(router, now_ms) && router->confirmed < confirmed) {
            confirmed = router->confirmed;
        }
    }
    if (confirmed == UINT64_MAX) {
        return; /* no routerd is running */
    }
    while (!list_is_empty(&self->unconfirmed)) {
        struct registration *first =
            LIST_ENTRY(self->unconfirmed.next, struct registration, of_unconfirmed);
        if (first->serial > confirmed) {
            break;
        }
        list_remove(&first->of_unconfirmed);
        self->unconfirmed_count--;
        first->is_confirmed = true;
        /* the callback may remove this registration, and others */
        self->events.on_confirmed(self->events.ud, first);
    }
}

int router_on_rejected(struct router *self, struct span meta)
{
    struct routers *routers = self->routers;
    struct route_rejected_view rejected;
    int result = route_rejected_view_read(meta, &rejected);
    int error = rejected.code == (uint32_t) -ERR_DIFFERS ? ERR_DIFFERS : ERR_QUOTA;
    struct registration *registration = hash64_get(routers->by_id, rejected.id);
    if (result == 0 && registration != NULL) {
        routers_take_out(routers, registration, self);
        routers->events.on_rejected(routers->events.ud, registration, error, rejected.detail);
    }
    return result;
}
