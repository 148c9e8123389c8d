/* reroute: see the header. Owns a reference to each member's exchange, and the messages that wait
 * for their routes. */
#include "frontd/topics/switch/reroute.h"

#include "common/base/bytes.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/es.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/route_lease.h"
#include "common/wire/router.view.h"

#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/switch/messages.h"
#include "frontd/topics/switch/private.h"

enum {
    KEEP_MS = 2 * ROUTE_LEASE_MS,
    RETRY_MS = 2,
    MEMBERS_MAX = 65536,
    WAITING_BYTES_MAX = 64 << 20,
};

struct refuser {
    struct list of_all;
    struct list of_waiting;
    struct buf blocks; /* as in EsForward; the messages of a block have one topic */
    uint64_t id;
    uint64_t until_ms;
    struct exchange *exchange;
    size_t group_size;
    uint8_t group[];
};

struct reroute {
    struct frontd *frontd;
    struct list all; /* oldest first */
    struct hash64 *by_id;
    struct list waiting; /* those with blocks */
    size_t waiting_bytes;
    struct wheel_timer timer;
};

/* If the block is a request, it is not with a receiver on this frontd. */
static void tell_gone(const struct frontd *frontd, const struct es_block_view *block)
{
    if (block->request != 0) {
        frontd->request_events->on_undelivered(frontd->responses, ROUTE_LOCAL, block->request);
    }
}

static void drop(const struct frontd *frontd, const struct refuser *refuser,
                 const struct es_block_view *block)
{
    refuser->exchange->counts.matched += block->count;
    refuser->exchange->counts.dropped += block->count;
    tell_gone(frontd, block);
}

static void forget_until(struct reroute *self, uint64_t now_ms)
{
    LIST_EACH (struct refuser, refuser, &self->all, of_all) {
        if (refuser->until_ms > now_ms) {
            return;
        }
        struct es_block_view block;
        for (struct span rest = buf_span(&refuser->blocks); es_block_next(&rest, &block) == 1;) {
            drop(self->frontd, refuser, &block);
        }
        self->waiting_bytes -= refuser->blocks.size;
        buf_release(&refuser->blocks);
        list_remove(&refuser->of_waiting);
        list_remove(&refuser->of_all);
        (void) hash64_remove(self->by_id, refuser->id);
        exchanges_unref(self->frontd->exchanges, &refuser->exchange);
        mem_free(refuser);
    }
}

/* Returns false if the block must wait. */
static bool pass_on(struct frontd *frontd, const struct refuser *refuser,
                    const struct es_block_view *block)
{
    const struct route *route = NULL;
    struct span name = span_make(refuser->group, refuser->group_size);
    enum routes_result found =
        routes_find(frontd->routes, refuser->exchange, messages_topic(block->messages), &route);
    if (found == ROUTES_WAIT) {
        return false;
    }
    const struct route_group *group = found == ROUTES_FOUND ? switch_find_group(route, name) : NULL;
    if (group == NULL) {
        drop(frontd, refuser, block);
        return true;
    }
    if (!switch_group_has_room(frontd, group)) {
        return false;
    }
    struct switch_result result = {0};
    struct run run = {
        .messages = block->messages,
        .count = block->count,
        .origin = ROUTE_LOCAL,
        .request = block->request,
        .timeout_ms = block->timeout_ms,
        .detours = block->detours,
        .refused_by = refuser->id,
    };
    switch_group(frontd, refuser->exchange, group, &run, &result);
    run_release(&run);
    if (result.receivers == 0 || result.is_forwarded) {
        tell_gone(frontd, block);
    }
    return true;
}

static void reroute_fire(struct wheel_timer *timer, void *ud)
{
    struct reroute *self = ud;
    LIST_EACH (struct refuser, refuser, &self->waiting, of_waiting) {
        struct span rest = buf_span(&refuser->blocks);
        size_t left = rest.size;
        struct es_block_view block;
        while (es_block_next(&rest, &block) == 1 && pass_on(self->frontd, refuser, &block)) {
            left = rest.size;
        }
        self->waiting_bytes -= refuser->blocks.size - left;
        buf_consume(&refuser->blocks, refuser->blocks.size - left);
        if (left == 0) {
            buf_release(&refuser->blocks);
            list_remove(&refuser->of_waiting);
        }
    }
    forget_until(self, loop_now_ms(self->frontd->loop));
    if (!list_is_empty(&self->all)) {
        loop_timer_start(self->frontd->loop, timer,
                         self->waiting_bytes != 0 ? RETRY_MS : ROUTE_LEASE_MS);
    }
}

static void reroute_end(void *ud)
{
    struct reroute *self = ud;
    forget_until(self, UINT64_MAX);
}

struct reroute *reroute_new(struct owner *owner, struct frontd *frontd)
{
    struct reroute *self = OWNER_NEW(owner, struct reroute);
    self->frontd = frontd;
    self->by_id = owner_hash64(owner, NULL);
    list_init(&self->all);
    list_init(&self->waiting);
    owner_timer(owner, &self->timer, reroute_fire, self);
    owner_on_end(owner, reroute_end, self);
    return self;
}

void reroute_add(struct frontd *frontd, uint64_t member, struct exchange *exchange,
                 struct span group)
{
    struct reroute *self = frontd->switching->reroute;
    struct refuser *refuser = hash64_get(self->by_id, member);
    if (refuser == NULL) {
        if (hash64_count(self->by_id) == MEMBERS_MAX) {
            return;
        }
        refuser = mem_new(sizeof(*refuser) + group.size);
        refuser->id = member;
        refuser->exchange = exchange;
        refuser->exchange->references++;
        refuser->group_size = group.size;
        span_copy(refuser->group, group);
        list_init(&refuser->of_waiting);
        list_init(&refuser->of_all);
        (void) hash64_put(self->by_id, member, refuser); /* the key was not in the table */
    }
    refuser->until_ms = loop_now_ms(frontd->loop) + KEEP_MS;
    list_move_back(&self->all, &refuser->of_all);
    loop_timer_ensure(frontd->loop, &self->timer, KEEP_MS);
}

/* Return a request to the frontd that it came from, which chooses another member. Returns false if
 * that frontd cannot be told now. */
static bool send_back(struct frontd *frontd, const struct refuser *refuser, const struct run *run,
                      bool was_delivered)
{
    LOCAL_BUF(meta);
    uint8_t number[8];
    bytes_put_u64(number, run->request);
    pb_append_bytes(&meta, RS_LOST__REQUESTS, span_make(number, sizeof(number)));
    VIEW_WRITE(&meta, rs_lost, .undelivered = !was_delivered,
               WITH_MESSAGE(returned, rs_returned, .exchange = refuser->exchange->name,
                            .group = span_make(refuser->group, refuser->group_size),
                            .member = refuser->id, .detours = run->detours,
                            .message = run->messages));
    return neighbours_has_room(frontd->neighbours, run->origin) &&
           neighbours_tell(frontd->neighbours, run->origin, RAILGUN__BUS_TYPE__BUS_RS_LOST,
                           buf_span(&meta));
}

/* Returns the first messages that have the same topic. */
static struct span same_topic(struct span messages, uint32_t *ret_count)
{
    struct span topic = messages_topic(messages);
    struct span rest = messages;
    uint32_t one = 0;
    for (*ret_count = 0; rest.size != 0 && span_equal(messages_topic(rest), topic); ++*ret_count) {
        rest = span_after(rest, messages_prefix(rest, 1, UINT64_MAX, &one));
    }
    return messages_first(messages, messages.size - rest.size);
}

bool reroute_take(struct frontd *frontd, uint64_t member, const struct run *run, bool was_delivered)
{
    struct reroute *self = frontd->switching->reroute;
    struct refuser *refuser = hash64_get(self->by_id, member);
    if (refuser == NULL || (run->detours >= REROUTE_DETOURS_MAX && !run->is_barred) ||
        self->waiting_bytes > WAITING_BYTES_MAX) {
        return false;
    }
    if (run->request != 0 && run->origin != ROUTE_LOCAL) {
        return send_back(frontd, refuser, run, was_delivered);
    }
    size_t size = refuser->blocks.size;
    if (size == 0) {
        list_push_back(&self->waiting, &refuser->of_waiting);
        loop_timer_start(frontd->loop, &self->timer, 0);
    }
    for (struct span rest = run->messages; rest.size != 0;) {
        uint32_t count = 0;
        struct span part = same_topic(rest, &count);
        es_block_append(&refuser->blocks, &member, 1,
                        &(struct es_block_view){.count = count,
                                                .request = run->request,
                                                .timeout_ms = run->timeout_ms,
                                                .detours = run->detours + 1,
                                                .messages = part});
        rest = span_after(rest, part.size);
    }
    self->waiting_bytes += refuser->blocks.size - size;
    return true;
}
