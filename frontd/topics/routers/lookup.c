/* lookup: questions that any routerd can answer: routes, who holds the name of a response stream,
 * and status for users. routes/ keeps the route lookups and repeats them when a session ends; the
 * others are kept here. */
#include "common/base/err.h"
#include "common/wire/router.view.h"

#include "frontd/topics/routers/private.h"

/* --- routes --- */

uint64_t routers_lookup(struct routers *self, const struct exchange *exchange, uint64_t number,
                        struct span topics)
{
    LOCAL_BUF(meta);
    uint64_t source = 0;
    VIEW_WRITE(&meta, route_lookup, WITH(number, number),
               WITH_MESSAGE(exchange, route_exchange, WITH(namespace_, exchange->namespace_),
                            WITH(name, exchange->name)));
    buf_append(&meta, topics);
    for (unsigned i = 0; i < self->known_count && source == 0; i++) {
        struct router *router = routers_pick(self);
        if (router != NULL && !router->is_starved &&
            router_send(router, RAILGUN__BUS_TYPE__BUS_ROUTE_LOOKUP, buf_span(&meta)) == 0) {
            source = router->source;
        }
    }
    return source;
}

/* --- names --- */

void routers_resolve_free(void *resolve)
{
    buf_release(&((struct resolve *) resolve)->meta);
    mem_free(resolve);
}

static void resolve_end(struct routers *self, struct resolve *resolve, int result, unsigned frontd,
                        uint64_t request)
{
    list_remove(&resolve->of_resolves);
    (void) hash64_remove(self->resolves_by_id, resolve->id);
    resolve->done(resolve->ud, resolve->token, result, frontd, request);
    routers_resolve_free(resolve);
}

static void resolve_answered(struct routers *self, struct resolve *resolve,
                             const struct bus_message *reply)
{
    struct route_resolve_ok_view found = {0};
    int result =
        reply->status != 0 ? reply->status : route_resolve_ok_view_read(reply->meta, &found);
    int number = numbers_get(&self->frontd->frontds, found.frontd);
    if (result == 0 && number < 0) {
        result = ERR_NOT_FOUND;
    }
    resolve_end(self, resolve, result, (unsigned) number, found.request);
}

static void resolve_done(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    struct routers *self = request->frontd->routers;
    struct resolve *resolve = hash64_get(self->resolves_by_id, request->number);
    if (resolve == NULL) {
        return;
    }
    if (outcome == BUS_OK) {
        resolve_answered(self, resolve, reply);
    } else {
        resolve->is_asked = false; /* ask another routerd, while there is time */
        routers_defer(self);
    }
}

void routers_resolve(struct routers *self, struct span namespace_, struct span name,
                     void (*done)(void *ud, uint64_t token, int result, unsigned frontd,
                                  uint64_t request),
                     void *ud, uint64_t token)
{
    struct resolve *resolve = MEM_NEW(struct resolve);
    resolve->id = ++self->id_last;
    resolve->done = done;
    resolve->ud = ud;
    resolve->token = token;
    resolve->deadline_ms =
        loop_now_ms(self->frontd->loop) + self->frontd->settings->request_timeout_ms;
    VIEW_WRITE(&resolve->meta, route_resolve, WITH(namespace_, namespace_), WITH(name, name));
    list_push_back(&self->resolves, &resolve->of_resolves);
    (void) hash64_put(self->resolves_by_id, resolve->id, resolve);
    routers_defer(self);
}

void routers_resolves_go_on(struct routers *self)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    struct list all;
    list_take_all(&all, &self->resolves);
    LIST_POP_EACH (struct resolve, resolve, &all, of_resolves) {
        list_push_back(&self->resolves, &resolve->of_resolves);
        struct router *router = resolve->is_asked ? NULL : routers_pick(self);
        if (now_ms >= resolve->deadline_ms) {
            resolve_end(self, resolve, ERR_NO_QUORUM, 0, 0);
        } else if (router != NULL) {
            resolve->is_asked = true;
            router_ask(router, RAILGUN__BUS_TYPE__BUS_ROUTE_RESOLVE, buf_span(&resolve->meta),
                       resolve_done, resolve->id);
        }
    }
}

/* --- information for users --- */

void routers_ask(struct routers *self, struct request *request, uint16_t type, struct span meta,
                 uint64_t timeout_ms)
{
    struct router *router = routers_pick(self);
    struct bus_outgoing out = {.type = type, .meta = meta};
    if (router != NULL) {
        upstream_ask(router->upstream, request, &out, timeout_ms);
        return;
    }
    list_push_back(&self->failed, &request->of_queue);
    routers_defer(self);
}

void routers_fail_asked(struct routers *self)
{
    struct list failed;
    list_take_all(&failed, &self->failed);
    LIST_POP_EACH (struct request, request, &failed, of_queue) {
        request->done(request, BUS_FAILED, NULL);
        if (!request->is_held) {
            frontd_request_end(self->frontd, request);
        }
    }
}
