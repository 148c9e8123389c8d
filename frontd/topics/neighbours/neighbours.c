/* neighbours: see the header. Owns one connection to each other frontd (upstream.h) and the
 * messages gathered for it. Keeps the order of all that is sent on a session. While a neighbour
 * grants no credit, at most one turn's messages may be kept for it: publishers wait instead. */
#include "frontd/topics/neighbours/neighbours.h"

#include "common/base/err.h"
#include "common/run/log.h"
#include "common/bus/mesh.h"
#include "common/bus/nodes.h"
#include "common/bus/presence.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/es.h"
#include "common/wire/route_lease.h"

#include "frontd/base/line.h"
#include "frontd/topics/routers/routers.h"

enum {
    GATHER_BYTES = 256 << 10, /* send at once when this much was gathered */
    GATHERED_MAX = 4 << 20,   /* limit per turn; beyond it, publishers wait */
    UNSENT_COUNT_MAX = 65536, /* one-way messages that wait for credit */
    NAME_SIZE = 24,
    /* how often to look for a neighbour that is in a route but was not seen yet */
    LOOK_EVERY_MS = 10,
    MOVE_MS = 3000, /* for the last clients of a stopped frontd to subscribe elsewhere */
};

/* A message that waits for credit. */
struct unsent {
    struct list of_neighbour;
    uint16_t type;
    struct buf meta;
    struct slice body;
};

struct neighbour {
    struct neighbours *of;
    unsigned instance;
    char name[NAME_SIZE];
    uint32_t node; /* 0: the node of this frontd */
    struct upstream *upstream;
    struct line line;
    bool is_up;
    uint64_t epoch;      /* of its process, in our last session to it */
    uint64_t stop_epoch; /* of its last process that has announced a stop; 0: none */
    bool is_waited_for;  /* neighbours_has_room returned false */
    /* of the last session that it has opened to us: */
    uint64_t sender_epoch;
    bool was_relayed;
    struct buf gathered;
    uint64_t turn_bytes; /* bytes forwarded in this turn */
    struct list unsent;
    uint32_t unsent_count;
};

struct neighbours {
    struct frontd *frontd;
    struct neighbours_events events;
    struct presence *presence;
    int own; /* the instance of this frontd */
    unsigned up_count;
    bool has_told_stop;
    uint64_t moved_by_ms; /* see MOVE_MS */
    /* runs while publishers wait for a neighbour without a session */
    struct wheel_timer away_timer;
    uint64_t looked_ms;
    struct list failing; /* list of struct request: they fail, as the neighbour has no session */
    struct wheel_timer failing_timer;
    /* By number. The memory behind numbers_end is never touched. */
    struct neighbour *all[NUMBERS_MAX];
    /* Since when a live neighbour has had no session; 0: it has one. */
    uint64_t away_since_ms[NUMBERS_MAX];
};

static void neighbours_turn_end(void *ud);

static void failing_fire(struct wheel_timer *timer, void *ud)
{
    struct neighbours *self = ud;
    struct list due;
    (void) timer;
    list_take_all(&due, &self->failing);
    LIST_POP_EACH (struct request, request, &due, of_queue) {
        request->done(request, BUS_FAILED, NULL);
        if (!request->is_held) {
            frontd_request_end(self->frontd, request);
        }
    }
}

/* Let publishers that wait for a missing neighbour check again whether to give up. */
static void away_fire(struct wheel_timer *timer, void *ud)
{
    struct neighbours *self = ud;
    (void) timer;
    self->events.on_room(self->events.ud);
}

static void neighbour_room(void *ud)
{
    struct neighbour *self = ud;
    self->of->events.on_room(self->of->events.ud);
}

static void neighbour_request_end(void *ud, struct request *request)
{
    const struct neighbour *self = ud;
    frontd_request_end(self->of->frontd, request);
}

static void neighbours_add(struct neighbours *self, unsigned instance)
{
    struct neighbour *neighbour = MEM_NEW(struct neighbour);
    uint32_t name = numbers_name(&self->frontd->frontds, instance);
    neighbour->of = self;
    neighbour->node = name_node(name);
    neighbour->instance = instance;
    list_init(&neighbour->unsent);
    (void) snprintf(neighbour->name, sizeof(neighbour->name), "frontd-%u",
                    name_instance(name)); /* the name always fits */
    neighbour->upstream = upstream_new(&(struct upstream_options){
        .loop = self->frontd->loop,
        .bus = self->frontd->bus,
        .daemon = neighbour->name,
        .node = neighbour->node,
        .parked_bytes_max = self->frontd->settings->parked_bytes_max,
        .request_timeout_ms = &self->frontd->settings->request_timeout_ms,
        .on_room = neighbour_room,
        .on_end = neighbour_request_end,
        .ud = neighbour,
    });
    line_init(&neighbour->line, neighbour->upstream);
    self->all[instance] = neighbour;
}

/* A frontd of this node has started or ended. These neighbours are never removed: if one dies, the
 * bus keeps trying to connect. */
static void neighbours_presence(void *ud, unsigned instance, bool is_live)
{
    struct neighbours *self = ud;
    self->away_since_ms[instance] = 0;
    self->frontd->frontds_live = presence_mask(self->presence);
    self->events.on_room(self->events.ud);
    if (is_live && (int) instance != self->own && self->all[instance] == NULL) {
        neighbours_add(self, instance);
    }
}

static void neighbours_meet(struct neighbours *self, int number)
{
    if (number >= 0 && number != self->own && self->all[number] == NULL) {
        neighbours_add(self, (unsigned) number);
    }
}

static void neighbour_drop_first(struct neighbour *self)
{
    struct unsent *unsent = LIST_ENTRY(list_pop_front(&self->unsent), struct unsent, of_neighbour);
    self->unsent_count--;
    buf_release(&unsent->meta);
    slice_release(&unsent->body);
    mem_free(unsent);
}

static void neighbour_forget(struct neighbour *self)
{
    while (!list_is_empty(&self->unsent)) {
        neighbour_drop_first(self);
    }
    self->turn_bytes = 0;
    buf_release(&self->gathered);
}

static void neighbour_destroy(struct neighbour **self)
{
    if (*self != NULL) {
        line_release(&(*self)->line);
        upstream_destroy(&(*self)->upstream);
        neighbour_forget(*self);
        MEM_FREE(*self);
    }
}

/* Connect to the first frontd of each node now. The others are connected when they are needed. */
void neighbours_nodes_changed(struct neighbours *self)
{
    const struct settings *settings = self->frontd->settings;
    uint32_t node = 0;
    int old;
    while ((old = numbers_find_removed(&self->frontd->frontds, self->frontd->bus)) >= 0 &&
           !neighbours_is_up(self, (unsigned) old)) {
        neighbour_destroy(&self->all[old]);
        self->away_since_ms[old] = 0;
        numbers_release(&self->frontd->frontds, (unsigned) old);
    }
    while ((node = bus_next_node(self->frontd->bus, node)) != 0) {
        neighbours_meet(self, numbers_get(&self->frontd->frontds, name_make(node, 0)));
        /* Kafka's gateway shows live brokers, and AMQP's the connections of all gateways. */
        if ((settings->kafka.is_enabled || settings->amqp.is_enabled) && self->own > 0) {
            neighbours_meet(
                self, numbers_get(&self->frontd->frontds, name_make(node, (unsigned) self->own)));
        }
    }
}

void neighbours_bus_closed(struct neighbours *self)
{
    presence_destroy(&self->presence); /* no new neighbours from now on */
    for (unsigned i = 0; i < numbers_end(&self->frontd->frontds); i++) {
        if (self->all[i] != NULL) {
            upstream_bus_closed(self->all[i]->upstream);
        }
    }
}

static void neighbours_end(void *ud)
{
    struct neighbours *self = ud;
    presence_destroy(&self->presence);
    failing_fire(&self->failing_timer, self);
    for (unsigned i = 0; i < numbers_end(&self->frontd->frontds); i++) {
        neighbour_destroy(&self->all[i]);
    }
    numbers_clear(&self->frontd->frontds);
}

struct neighbours *neighbours_new(struct owner *owner, struct frontd *frontd,
                                  const struct neighbours_events *events)
{
    struct neighbours *self = OWNER_NEW(owner, struct neighbours);
    self->frontd = frontd;
    self->events = *events;
    self->own = presence_instance("frontd", frontd->name);
    list_init(&self->failing);
    owner_timer(owner, &self->failing_timer, failing_fire, self);
    owner_timer(owner, &self->away_timer, away_fire, self);
    self->presence = presence_new(frontd->loop, frontd->settings->daemon.run_dir, "frontd",
                                  neighbours_presence, self);
    if (self->presence == NULL) {
        log_error("cannot look for other frontds",
                  "run_dir=%s action=\"clients of others are not reached\"",
                  frontd->settings->daemon.run_dir);
    }
    loop_on_turn_end(frontd->loop, neighbours_turn_end, self);
    owner_on_end(owner, neighbours_end, self);
    return self;
}

static struct neighbour *neighbour_at(const struct neighbours *self, unsigned frontd)
{
    struct neighbour *neighbour = frontd < NUMBERS_MAX ? self->all[frontd] : NULL;
    return neighbour != NULL && neighbour->is_up ? neighbour : NULL;
}

bool neighbours_is_up(const struct neighbours *self, unsigned frontd)
{
    return neighbour_at(self, frontd) != NULL;
}

static bool neighbour_has_room(const struct neighbour *self)
{
    return self->unsent_count == 0 && self->turn_bytes < GATHERED_MAX;
}

/* Is the frontd with this number running, as far as we know? Frontds of other nodes always count as
 * running: if one has died, its subscriptions soon leave the routes. */
static bool neighbours_is_live(struct neighbours *self, unsigned frontd)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    if (numbers_is_remote(&self->frontd->frontds, frontd)) {
        neighbours_meet(self, (int) frontd);
        return true;
    }
    if (now_ms >= self->looked_ms + LOOK_EVERY_MS) {
        self->looked_ms = now_ms;
        presence_look(self->presence);
    }
    return presence_is_live(self->presence, frontd);
}

/* Should publishers wait for a session with this frontd? Yes if its process is alive and the
 * session has not been missing for long: the frontd has just started, or the connection broke. */
static bool neighbours_awaits(struct neighbours *self, unsigned frontd)
{
    struct loop *loop = self->frontd->loop;
    uint64_t now_ms = loop_now_ms(loop);
    if (self->presence == NULL || frontd >= NUMBERS_MAX || (int) frontd == self->own) {
        return false;
    }
    if (!neighbours_is_live(self, frontd)) {
        return false;
    }
    if (self->away_since_ms[frontd] == 0) {
        self->away_since_ms[frontd] = now_ms;
    }
    uint64_t until_ms = self->away_since_ms[frontd] + ROUTE_LEASE_MS;
    if (now_ms >= until_ms) {
        return false;
    }
    if (!wheel_timer_is_running(&self->away_timer)) {
        uint64_t left_ms = until_ms - now_ms;
        bool is_remote = numbers_is_remote(&self->frontd->frontds, frontd);
        loop_timer_start(loop, &self->away_timer,
                         is_remote && left_ms > LOOK_EVERY_MS ? LOOK_EVERY_MS : left_ms);
    }
    return true;
}

bool neighbours_has_room(struct neighbours *self, unsigned frontd)
{
    struct neighbour *neighbour = neighbour_at(self, frontd);
    if (neighbour == NULL) {
        return !neighbours_awaits(self, frontd);
    }
    if (neighbour_has_room(neighbour)) {
        return true;
    }
    neighbour->is_waited_for = true;
    return false;
}

unsigned neighbours_count(const struct neighbours *self)
{
    return self->up_count;
}

int neighbours_next(const struct neighbours *self, unsigned *cursor)
{
    while (*cursor < numbers_end(&self->frontd->frontds)) {
        unsigned instance = (*cursor)++;
        if (neighbour_at(self, instance) != NULL) {
            return (int) instance;
        }
    }
    return -1;
}

int neighbours_of_link(const struct neighbours *self, const struct bus_link *link)
{
    return numbers_of_link(&self->frontd->frontds, "frontd", link);
}

/* --- sending --- */

static int neighbour_send(struct neighbour *self, uint16_t type, struct span meta,
                          const struct slice *body)
{
    struct bus_outgoing out = {.type = type, .meta = meta, .body = *body};
    return bus_event(upstream_link(self->upstream), &out);
}

/* Send a message now, or after those that already wait. Takes the body. Returns false if too much
 * waits, or if the message can never be sent. */
static bool neighbour_put(struct neighbour *self, uint16_t type, struct span meta,
                          struct slice *body)
{
    int result = self->unsent_count == 0 ? neighbour_send(self, type, meta, body) : ERR_AGAIN;
    if (result != ERR_AGAIN || self->unsent_count == UNSENT_COUNT_MAX) {
        slice_release(body);
        return result == 0;
    }
    struct unsent *unsent = MEM_NEW(struct unsent);
    unsent->type = type;
    buf_append(&unsent->meta, meta);
    unsent->body = *body;
    *body = (struct slice){0};
    list_push_back(&self->unsent, &unsent->of_neighbour);
    self->unsent_count++;
    return true;
}

static void neighbour_drain(struct neighbour *self)
{
    while (!list_is_empty(&self->unsent)) {
        struct unsent *unsent = LIST_ENTRY(self->unsent.next, struct unsent, of_neighbour);
        if (neighbour_send(self, unsent->type, buf_span(&unsent->meta), &unsent->body) ==
            ERR_AGAIN) {
            return;
        }
        neighbour_drop_first(self);
    }
}

/* Send what was gathered. */
static void neighbour_flush(struct neighbour *self)
{
    size_t size = 0;
    if (self->gathered.size == 0) {
        return;
    }
    uint8_t *bytes = buf_detach(&self->gathered, &size);
    struct payload *owner = payload_wrap(bytes, size, mem_free, bytes);
    if (owner == NULL) {
        mem_free(bytes); /* without memory the messages are lost: delivery is "at most once" */
        return;
    }
    struct slice body = {owner, payload_span(owner)};
    /* fails if the session has just ended, which is reported elsewhere */
    (void) neighbour_put(self, RAILGUN__BUS_TYPE__BUS_ES_FORWARD, (struct span){0}, &body);
}

static void neighbour_tell_room(struct neighbour *self)
{
    if (self->is_waited_for && neighbour_has_room(self)) {
        self->is_waited_for = false;
        self->of->events.on_room(self->of->events.ud);
    }
}

static void neighbours_turn_end(void *ud)
{
    struct neighbours *self = ud;
    for (unsigned i = 0; self->up_count != 0 && i < numbers_end(&self->frontd->frontds); i++) {
        struct neighbour *neighbour = neighbour_at(self, i);
        if (neighbour != NULL) {
            neighbour_flush(neighbour);
            neighbour->turn_bytes = 0;
            neighbour_tell_room(neighbour);
        }
    }
}

bool neighbours_forward(struct neighbours *self, unsigned frontd, const uint64_t *ids,
                        uint32_t id_count, const struct es_block_view *block)
{
    struct neighbour *neighbour = neighbour_at(self, frontd);
    if (neighbour == NULL || (block->request != 0 && neighbours_is_stopping(self, frontd))) {
        return false;
    }
    size_t before = neighbour->gathered.size;
    if (before == 0) {
        /* if reserving fails, the buffer grows by doubling */
        (void) buf_reserve(&neighbour->gathered, GATHER_BYTES);
    }
    es_block_append(&neighbour->gathered, ids, id_count, block);
    neighbour->turn_bytes += neighbour->gathered.size - before;
    if (neighbour->gathered.size >= GATHER_BYTES - (GATHER_BYTES >> 3)) {
        neighbour_flush(neighbour);
    }
    return true;
}

bool neighbours_tell(struct neighbours *self, unsigned frontd, uint16_t type, struct span meta)
{
    struct neighbour *neighbour = neighbour_at(self, frontd);
    struct slice none = {0};
    if (neighbour == NULL) {
        return false;
    }
    neighbour_flush(neighbour);
    return neighbour_put(neighbour, type, meta, &none);
}

void neighbours_ask(struct neighbours *self, unsigned frontd, struct request *request,
                    uint16_t type, struct span meta, const struct slice *body, uint64_t timeout_ms)
{
    struct neighbour *neighbour = neighbour_at(self, frontd);
    if (neighbour == NULL) {
        list_push_back(&self->failing, &request->of_queue);
        loop_timer_ensure(self->frontd->loop, &self->failing_timer, 0);
        return;
    }
    struct bus_outgoing out = {.type = type, .meta = meta};
    if (body != NULL) {
        out.body = *body;
    }
    request->is_session_bound = true;
    upstream_ask(neighbour->upstream, request, &out, timeout_ms);
}

void neighbours_ask_patiently(struct neighbours *self, unsigned frontd, struct request *request,
                              const struct bus_outgoing *out, uint64_t timeout_ms)
{
    request->skips_absent = true;
    request->arrived_ms = loop_now_ms(self->frontd->loop);
    request->deadline_ms = request->arrived_ms + timeout_ms;
    line_ask(&self->all[frontd]->line, request, out, 0);
}

/* --- planned stops --- */

static struct neighbour *neighbour_of(const struct neighbours *self, const struct bus_link *link)
{
    int number = neighbours_of_link(self, link);
    return number >= 0 ? self->all[number] : NULL;
}

static void tell_stop(struct neighbours *self, unsigned frontd)
{
    /* without a session, it is told when there is one */
    (void) neighbours_tell(self, frontd, RAILGUN__BUS_TYPE__BUS_RS_LOST, (struct span){0});
}

void neighbours_tell_stop(struct neighbours *self)
{
    self->has_told_stop = true;
    for (unsigned i = 0; i < numbers_end(&self->frontd->frontds); i++) {
        tell_stop(self, i);
    }
}

void neighbours_on_stop(struct neighbours *self, const struct bus_link *link)
{
    struct neighbour *neighbour = neighbour_of(self, link);
    if (neighbour != NULL) {
        neighbour->stop_epoch = bus_link_epoch(link);
    }
}

bool neighbours_is_stopping(const struct neighbours *self, unsigned frontd)
{
    const struct neighbour *neighbour = frontd < NUMBERS_MAX ? self->all[frontd] : NULL;
    return neighbour != NULL && neighbour->stop_epoch != 0 &&
           neighbour->stop_epoch == neighbour->epoch;
}

bool neighbours_expect_subscribers(const struct neighbours *self)
{
    for (unsigned i = 0; i < numbers_end(&self->frontd->frontds); i++) {
        /* one of the two stops, and the other stays */
        if (neighbours_is_up(self, i) && neighbours_is_stopping(self, i) != self->has_told_stop) {
            return true;
        }
    }
    return !self->frontd->is_draining && loop_now_ms(self->frontd->loop) < self->moved_by_ms;
}

/* --- bus events --- */

/* The neighbour has opened a session to us. If its process had one before, messages may have been
 * lost. Direct sessions to a node break together, so frontd/topics/routers notices that by itself.
 * A relayed one may end alone. */
static void neighbour_opened(struct neighbour *self, const struct bus_link *link)
{
    bool is_relayed = bus_link_is_relayed(link);
    if (self->sender_epoch == bus_link_epoch(link) && (self->was_relayed || is_relayed)) {
        routers_note_missed(self->of->frontd->routers, self->node);
    }
    self->sender_epoch = bus_link_epoch(link);
    self->was_relayed = is_relayed;
}

bool neighbours_on_up(struct neighbours *self, struct bus_link *link)
{
    if (bus_link_node(link) != 0) {
        /* connect to the other frontd, too: replies to its requests go over our own connection */
        neighbours_meet(self, neighbours_of_link(self, link));
    }
    struct neighbour *neighbour = neighbour_of(self, link);
    if (neighbour == NULL) {
        return neighbours_of_link(self, link) >= 0;
    }
    if (!upstream_notice(neighbour->upstream, link)) {
        neighbour_opened(neighbour, link);
        return true;
    }
    neighbour->is_up = true;
    neighbour->epoch = bus_link_epoch(link);
    self->up_count++;
    self->away_since_ms[neighbour->instance] = 0;
    log_info("another frontd is connected", "name=%s node=%" PRIu32, neighbour->name,
             neighbour->node);
    if (self->has_told_stop) {
        tell_stop(self, neighbour->instance);
    }
    self->events.on_up(self->events.ud, neighbour->instance);
    upstream_ready(neighbour->upstream);
    self->events.on_room(self->events.ud);
    return true;
}

bool neighbours_on_down(struct neighbours *self, struct bus_link *link)
{
    struct neighbour *neighbour = neighbour_of(self, link);
    if (neighbour == NULL || !upstream_is(neighbour->upstream, link)) {
        return neighbours_of_link(self, link) >= 0;
    }
    neighbour->is_up = false;
    neighbour->is_waited_for = false;
    self->up_count--;
    if (neighbours_is_stopping(self, neighbour->instance)) {
        self->moved_by_ms = loop_now_ms(self->frontd->loop) + MOVE_MS;
    }
    neighbour_forget(neighbour);
    upstream_down(neighbour->upstream);
    log_info("another frontd is gone", "name=%s node=%" PRIu32, neighbour->name, neighbour->node);
    self->events.on_lost(self->events.ud, neighbour->instance);
    /* no publisher needs to wait for this neighbour any more */
    self->events.on_room(self->events.ud);
    return true;
}

bool neighbours_on_credit(struct neighbours *self, struct bus_link *link)
{
    struct neighbour *neighbour = neighbour_of(self, link);
    if (neighbour == NULL || !upstream_is(neighbour->upstream, link)) {
        return neighbours_of_link(self, link) >= 0;
    }
    neighbour_drain(neighbour);
    upstream_ready(neighbour->upstream);
    neighbour_tell_room(neighbour);
    return true;
}
