/* departed: see the header. Owns a reference to each member's exchange, and the messages that wait
 * for their routes. */
#include "frontd/switch/departed.h"

#include "common/wire/es.h"
#include "common/wire/route_lease.h"
#include "common/wire/router.view.h"

#include "frontd/switch/messages.h"
#include "frontd/switch/switch.h"

enum {
    KEEP_MS = 2 * ROUTE_LEASE_MS,
    RETRY_MS = 2,
    MEMBERS_MAX = 65536,
    WAITING_BYTES_MAX = 64 << 20,
};

struct leaver {
    struct list of_all;
    struct list of_waiting;
    struct buf blocks; /* as in EsForward; the messages of a block have one topic */
    uint64_t id;
    uint64_t until_ms;
    struct exchange *exchange;
    size_t group_size;
    uint8_t group[];
};

struct departed {
    struct frontd *frontd;
    struct list all; /* oldest first */
    struct hash64 *by_id;
    struct list waiting; /* those with blocks */
    size_t waiting_bytes;
    struct wheel_timer timer;
};

static void count_dropped(const struct leaver *leaver, uint32_t count)
{
    leaver->exchange->counts.matched += count;
    leaver->exchange->counts.dropped += count;
}

static void forget_until(struct departed *self, uint64_t now_ms)
{
    LIST_EACH (struct leaver, leaver, &self->all, of_all) {
        if (leaver->until_ms > now_ms) {
            return;
        }
        struct es_block_view block;
        for (struct span rest = buf_span(&leaver->blocks); es_block_next(&rest, &block) == 1;) {
            count_dropped(leaver, block.count);
        }
        self->waiting_bytes -= leaver->blocks.size;
        buf_release(&leaver->blocks);
        list_remove(&leaver->of_waiting);
        list_remove(&leaver->of_all);
        (void) hash64_remove(self->by_id, leaver->id);
        exchanges_unref(self->frontd->exchanges, &leaver->exchange);
        mem_free(leaver);
    }
}

/* Returns false if the block must wait. */
static bool pass_on(struct frontd *frontd, const struct leaver *leaver,
                    const struct es_block_view *block)
{
    const struct route *route = NULL;
    struct switch_result result;
    enum routes_result found =
        routes_find(frontd->routes, leaver->exchange, messages_topic(block->messages), &route);
    if (found != ROUTES_FOUND || !switch_has_room(frontd, route)) {
        return found == ROUTES_BAD_TOPIC;
    }
    struct span group = span_make(leaver->group, leaver->group_size);
    struct run run = {.messages = block->messages, .count = block->count, .origin = ROUTE_LOCAL};
    for (uint32_t i = 0; i < route->group_count; i++) {
        if (span_equal(route->groups[i].name, group)) {
            switch_to_group(frontd, leaver->exchange, route, group, &run, &result);
            run_release(&run);
            return true;
        }
    }
    count_dropped(leaver, block->count);
    return true;
}

static void departed_fire(struct wheel_timer *timer, void *ud)
{
    struct departed *self = ud;
    LIST_EACH (struct leaver, leaver, &self->waiting, of_waiting) {
        struct span rest = buf_span(&leaver->blocks);
        size_t left = rest.size;
        struct es_block_view block;
        while (es_block_next(&rest, &block) == 1 && pass_on(self->frontd, leaver, &block)) {
            left = rest.size;
        }
        self->waiting_bytes -= leaver->blocks.size - left;
        buf_consume(&leaver->blocks, leaver->blocks.size - left);
        if (left == 0) {
            buf_release(&leaver->blocks);
            list_remove(&leaver->of_waiting);
        }
    }
    forget_until(self, loop_now_ms(self->frontd->loop));
    if (!list_is_empty(&self->all)) {
        loop_timer_start(self->frontd->loop, timer,
                         self->waiting_bytes != 0 ? RETRY_MS : ROUTE_LEASE_MS);
    }
}

static void departed_end(void *ud)
{
    struct departed *self = ud;
    forget_until(self, UINT64_MAX);
}

struct departed *departed_new(struct owner *owner, struct frontd *frontd)
{
    struct departed *self = OWNER_NEW(owner, struct departed);
    self->frontd = frontd;
    self->by_id = owner_hash64(owner, NULL);
    list_init(&self->all);
    list_init(&self->waiting);
    owner_timer(owner, &self->timer, departed_fire, self);
    owner_on_end(owner, departed_end, self);
    return self;
}

void departed_add(struct departed *self, const struct registration *member)
{
    if (hash64_count(self->by_id) == MEMBERS_MAX) {
        forget_until(self, LIST_ENTRY(self->all.next, struct leaver, of_all)->until_ms);
    }
    struct leaver *leaver = mem_new(sizeof(*leaver) + member->group.size);
    leaver->id = member->id;
    leaver->until_ms = loop_now_ms(self->frontd->loop) + KEEP_MS;
    leaver->exchange = member->exchange;
    leaver->exchange->references++;
    leaver->group_size = member->group.size;
    memcpy(leaver->group, member->group.data, member->group.size);
    list_init(&leaver->of_waiting);
    list_push_back(&self->all, &leaver->of_all);
    (void) hash64_put(self->by_id, leaver->id, leaver); /* ids are not used again */
    loop_timer_ensure(self->frontd->loop, &self->timer, KEEP_MS);
}

bool departed_take(struct departed *self, uint64_t id, const struct run *run)
{
    struct leaver *leaver = hash64_get(self->by_id, id);
    if (leaver == NULL) {
        return false;
    }
    if (self->waiting_bytes > WAITING_BYTES_MAX) {
        count_dropped(leaver, run->count);
        return true;
    }
    size_t size = leaver->blocks.size;
    if (size == 0) {
        list_push_back(&self->waiting, &leaver->of_waiting);
        loop_timer_start(self->frontd->loop, &self->timer, 0);
    }
    es_block_append(&leaver->blocks, &id, 1, run->count, true, 0, 0, run->messages);
    self->waiting_bytes += leaver->blocks.size - size;
    return true;
}
