/* serve: see the header. Owns the router, the watch of the run directory, and the timer. Knows a
 * frontd by the name of its session. Decides nothing. */
#include "routerd/serve.h"

#include <malloc.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/bus/presence.h"
#include "common/daemon/nodes.h"
#include "common/run/log.h"
#include "common/run/turns.h"
#include "common/wire/bus.pb-c.h"

enum { TRIM_MIN = 65536 }; /* below this peak of subscriptions, the system gets no memory back */

struct serve {
    struct loop *loop;
    struct bus *bus;
    struct serve_events events;
    struct router *router;
    struct presence *presence;
    struct presence *routerds; /* NULL while there is no other node */
    bool has_nodes;            /* the cluster has other nodes */
    struct bus_link *links[TABLE_FRONTDS_MAX];
    struct wheel_timer tick;
    uint64_t peak; /* most subscriptions since memory was last freed */
};

/* --- actions of the router --- */

static int serve_send(void *ud, unsigned frontd, uint16_t type, struct span meta)
{
    struct serve *self = ud;
    return bus_tell(self->links[frontd], type, meta);
}

/* Does nothing if the sender has disconnected. */
static void serve_reply(void *ud, uint64_t ticket, int status, struct span meta)
{
    struct serve *self = ud;
    struct bus_outgoing out = {.meta = meta};
    if (status == 0) {
        status = bus_reply(self->bus, ticket, &out) == ERR_TOO_LARGE ? ERR_TOO_LARGE : 0;
    }
    if (status < 0) {
        (void) bus_reply_error(self->bus, ticket, status, NULL);
    }
}

static void serve_release(void *ud, uint64_t ticket)
{
    bus_release(((struct serve *) ud)->bus, ticket);
}

static void serve_close(void *ud, unsigned frontd)
{
    bus_link_close(((struct serve *) ud)->links[frontd]);
}

static void serve_tell_ready(void *ud, const char *reason)
{
    struct serve *self = ud;
    self->events.on_ready(self->events.ud, reason);
}

static uint64_t serve_clock_us(void *ud)
{
    (void) ud;
    return timesource_monotonic_us(timesource_system());
}

/* --- events --- */

static void serve_now(struct serve *self)
{
    router_now(self->router, loop_now_ms(self->loop));
}

static void serve_on_presence(void *ud, unsigned instance, bool is_live)
{
    struct serve *self = ud;
    if (instance < NUMBERS_REMOTE) {
        serve_now(self);
        router_frontd_live(self->router, instance, is_live);
    }
}

/* Returns the frontd's number, or -1 if the other side is no frontd. */
static int serve_number(struct serve *self, const struct bus_link *link)
{
    return numbers_of_link(router_numbers(self->router), "frontd", link);
}

static void serve_on_routerd(void *ud, unsigned instance, bool is_live)
{
    struct serve *self = ud;
    (void) instance;
    (void) is_live;
    serve_now(self);
    router_routerds(self->router, presence_mask(self->routerds));
}

/* A frontd of this node says which nodes there are. */
static void serve_on_nodes(struct serve *self, const struct bus_message *message)
{
    uint32_t node = 0;
    nodes_learn(self->bus, message->meta);
    if (self->routerds == NULL) {
        self->routerds =
            presence_new(self->loop, bus_run_dir(self->bus), "routerd", serve_on_routerd, self);
    }
    if (!self->has_nodes && bus_next_node(self->bus, 0) != 0) {
        self->has_nodes = true;
        router_has_nodes(self->router);
    }
    int old;
    while ((old = numbers_find_removed(router_numbers(self->router), self->bus)) >= 0 &&
           self->links[old] == NULL) {
        /* Its next owner is like a new process of the same frontd. */
        router_frontd_live(self->router, (unsigned) old, false);
        numbers_release(router_numbers(self->router), (unsigned) old);
    }
    while ((node = bus_next_node(self->bus, node)) != 0) {
        int number = numbers_get(router_numbers(self->router), name_make(node, 0));
        if (number >= 0) {
            router_expect(self->router, (unsigned) number);
        } else {
            log_error("too many frontds were seen",
                      "node=%" PRIu32 " action=\"its subscribers get no messages from here\" "
                      "remedy=\"restart this routerd\"",
                      node);
        }
    }
}

void serve_on_up(void *ud, struct bus_link *link)
{
    struct serve *self = ud;
    int instance = serve_number(self, link);
    if (instance >= 0) {
        serve_now(self);
        self->links[instance] = link;
        router_up(self->router, (unsigned) instance, bus_link_epoch(link));
    }
}

void serve_on_down(void *ud, struct bus_link *link)
{
    struct serve *self = ud;
    int instance = serve_number(self, link);
    if (instance >= 0 && self->links[instance] == link) {
        serve_now(self);
        /* check whether only the session has ended, or the process, too */
        presence_look(self->presence);
        router_down(self->router, (unsigned) instance);
        self->links[instance] = NULL;
    }
}

void serve_on_credit(void *ud, struct bus_link *link)
{
    struct serve *self = ud;
    int instance = serve_number(self, link);
    if (instance >= 0) {
        serve_now(self);
        router_credit(self->router, (unsigned) instance);
    }
}

void serve_on_message(void *ud, struct bus_link *link, struct bus_message *message)
{
    struct serve *self = ud;
    int instance = serve_number(self, link);
    if (instance >= 0 && message->type == RAILGUN__BUS_TYPE__BUS_ROUTE_NODES) {
        if (bus_link_node(link) == 0) {
            serve_now(self);
            serve_on_nodes(self, message);
        }
    } else if (instance >= 0) {
        struct router_message passed = {message->type, message->is_request, message->ticket,
                                        message->meta};
        serve_now(self);
        if (router_message(self->router, (unsigned) instance, &passed)) {
            bus_message_hold(message);
        }
    } else if (message->is_request) {
        serve_reply(self, message->ticket, ERR_UNKNOWN_FRAME, (struct span){0});
    }
}

static void serve_on_turn_end(void *ud)
{
    TURN_JOB("changing subscriptions");
    struct serve *self = ud;
    serve_now(self);
    if (router_turn_end(self->router)) {
        loop_timer_start(self->loop, &self->tick, 0); /* start another turn at once */
    }
}

/* After many small blocks were freed, the heap keeps their memory: return it to the system. */
static void serve_give_back_memory(struct serve *self)
{
    struct router_counts counts;
    router_count(self->router, &counts);
    if (counts.subscriptions > self->peak) {
        self->peak = counts.subscriptions;
    } else if (self->peak >= TRIM_MIN && counts.subscriptions < self->peak / 4) {
        (void) malloc_trim(0); /* the result does not matter */
        self->peak = counts.subscriptions;
    }
}

static void serve_on_tick(struct wheel_timer *timer, void *ud)
{
    struct serve *self = ud;
    serve_now(self);
    serve_give_back_memory(self);
    loop_timer_start(self->loop, timer, ROUTER_TICK_MS);
}

/* --- start and stop --- */

struct serve *serve_new(struct loop *loop, struct bus *bus, const char *run_dir,
                        const struct router_options *options, const struct serve_events *events)
{
    struct serve *self = MEM_NEW(struct serve);
    struct router_out out = {serve_send,       serve_reply,    serve_release, serve_close,
                             serve_tell_ready, serve_clock_us, self};
    self->loop = loop;
    self->bus = bus;
    self->events = *events;
    wheel_timer_init(&self->tick, serve_on_tick, self);
    self->router = router_new(options, &out, loop_now_ms(loop));
    self->presence = presence_new(loop, run_dir, "frontd", serve_on_presence, self);
    if (self->presence == NULL) {
        serve_destroy(&self);
    }
    return self;
}

void serve_destroy(struct serve **self)
{
    if (*self != NULL) {
        wheel_cancel(loop_wheel((*self)->loop), &(*self)->tick);
        presence_destroy(&(*self)->presence);
        presence_destroy(&(*self)->routerds);
        router_destroy(&(*self)->router);
        MEM_FREE(*self);
    }
}

void serve_start(struct serve *self)
{
    presence_look(self->presence); /* to know which frontds to wait for */
    router_start(self->router);
    loop_on_turn_end(self->loop, serve_on_turn_end, self);
    loop_timer_start(self->loop, &self->tick, ROUTER_TICK_MS);
}

const struct router *serve_router(const struct serve *self)
{
    return self->router;
}
