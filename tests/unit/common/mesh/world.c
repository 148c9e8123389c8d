/* world: see the header. Owns the nodes, the packets and the flows. */
#include "tests/unit/common/mesh/world.h"

#include <string.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum { MESSAGE_MAX = 8 << 20, SETTLE_MS = 400 };

struct packet {
    struct list of_queue;
    const struct world_node *from;
    struct world_node *to;
    uint64_t from_epoch;
    uint64_t to_epoch;
    struct buf head; /* empty: the body has states */
    struct slice body;
};

/* The beginning of each message. All bytes after it are the low byte of its number. */
struct letter {
    struct flow *flow;
    uint64_t number;
    uint64_t sent_ms;
};

/* --- the network --- */

static struct packet *node_send(struct world_node *self, uint32_t node, const struct slice *body)
{
    struct world *world = self->world;
    struct packet *packet = MEM_NEW(struct packet);
    struct world_node *to = &world->nodes[node - 1];
    *packet = (struct packet){.from = self,
                              .to = to,
                              .from_epoch = self->epoch,
                              .to_epoch = to->epoch,
                              .body = slice_ref(body)};
    unsigned delay_ms = 1 + (self->index * 7 + to->index * 11) % (WORLD_SLOTS - 1);
    list_push_back(&world->slots[(world->now_ms + delay_ms) % WORLD_SLOTS], &packet->of_queue);
    return packet;
}

static void node_send_states(void *ud, struct mesh_port to, struct span states)
{
    struct world_node *self = ud;
    struct world *world = self->world;
    if (to.node == 0) {
        self->has_news = true;
    } else if (states.size == 0) {
        (void) node_send(self, to.node, &(struct slice){0});
    } else {
        if (world->last_states == NULL || !span_equal(payload_span(world->last_states), states)) {
            payload_unref(&world->last_states);
            world->last_states = payload_copy(states);
        }
        world->floods++;
        world->flood_bytes += states.size;
        (void) node_send(self, to.node,
                         &(struct slice){world->last_states, payload_span(world->last_states)});
    }
}

static void node_send_frame(void *ud, struct mesh_port to, struct span head,
                            const struct slice *body)
{
    struct world_node *self = ud;
    struct world *world = self->world;
    struct mesh_frame frame;
    INVARIANT(mesh_frame_read(head, body->bytes.size, &frame) == 0);
    world->hops_max = (unsigned) max_u64(world->hops_max, frame.hops);
    if (to.node == 0) {
        INVARIANT(mesh_sessions_receive(self->sessions, head, body->bytes, world->now_ms) == 0);
    } else if (world->loss == 0 || prng_below(&world->prng, 100) >= world->loss) {
        world->frames++;
        buf_append(&node_send(self, to.node, body)->head, head);
    }
}

static void packet_free(struct packet *self)
{
    buf_release(&self->head);
    slice_release(&self->body);
    mem_free(self);
}

static bool packet_must_wait(const struct packet *self)
{
    const struct world *world = self->to->world;
    for (unsigned i = 0; i < world->cut_count; i++) {
        const unsigned *cut = world->cuts[i];
        if ((cut[0] == self->from->index && cut[1] == self->to->index) ||
            (cut[1] == self->from->index && cut[0] == self->to->index)) {
            return true;
        }
    }
    return self->to->is_hung;
}

static void world_deliver(struct world *self, struct list *queue)
{
    struct list due;
    struct list *at;
    list_take_all(&due, queue);
    while ((at = list_pop_front(&due)) != NULL) {
        struct packet *packet = LIST_ENTRY(at, struct packet, of_queue);
        struct mesh_port from = {packet->from->index + 1, 0};
        struct mesh_relay *relay = packet->to->relay;
        if (packet->from->epoch != packet->from_epoch || packet->to->epoch != packet->to_epoch ||
            relay == NULL) {
            packet_free(packet);
        } else if (packet_must_wait(packet)) {
            list_push_back(&self->held, at);
        } else {
            INVARIANT(0 <=
                      (packet->head.size == 0
                           ? mesh_relay_states(relay, from.node, packet->body.bytes, self->now_ms)
                           : mesh_relay_frame(relay, from, buf_span(&packet->head), &packet->body,
                                              self->now_ms)));
            packet_free(packet);
        }
    }
}

/* --- flows --- */

static void node_send_own(void *ud, struct span head, const struct slice *body)
{
    struct world_node *self = ud;
    INVARIANT(mesh_relay_frame(self->relay, (struct mesh_port){0, WORLD_DAEMON}, head, body,
                               self->world->now_ms) >= 0);
}

static void node_on_message(void *ud, struct mesh_session *session, struct span message)
{
    const struct world_node *self = ud;
    struct letter letter;
    if (message.size < sizeof(letter)) {
        return; /* not of a flow */
    }
    memcpy(&letter, message.data, sizeof(letter));
    struct flow *flow = letter.flow;
    bool is_whole = true;
    for (size_t i = sizeof(letter); i < message.size; i++) {
        is_whole = is_whole && message.data[i] == (uint8_t) letter.number;
    }
    *mesh_session_ud(session) = flow;
    flow->wrong += letter.number != flow->received++ || !is_whole;
    flow->delay_max_ms = max_u64(flow->delay_max_ms, self->world->now_ms - letter.sent_ms);
}

static void node_on_room(void *ud, struct mesh_session *session)
{
    (void) ud;
    (void) session;
}

static void node_on_end(void *ud, struct mesh_session *session)
{
    struct flow *flow = *mesh_session_ud(session);
    (void) ud;
    if (flow != NULL && mesh_session_is_opener(session)) {
        flow->session = NULL;
    } else if (flow != NULL) {
        flow->has_ended_at_receiver = true;
    }
}

struct flow *world_flow(struct world *self, unsigned from, unsigned to)
{
    struct flow *flow = MEM_NEW(struct flow);
    list_push_back(&self->flows, &flow->of_world);
    flow->session = mesh_sessions_open(self->nodes[from].sessions, to + 1, WORLD_DAEMON);
    if (flow->session != NULL) {
        *mesh_session_ud(flow->session) = flow;
    }
    return flow;
}

void flow_send(struct world *world, struct flow *self, size_t padding)
{
    if (self->session != NULL) {
        struct letter letter = {self, self->sent++, world->now_ms};
        uint8_t *bytes = memset(mem_new(padding + 1), (uint8_t) letter.number, padding);
        struct span parts[] = {span_make(&letter, sizeof(letter)), span_make(bytes, padding)};
        mesh_session_write(self->session, parts, 2);
        mem_free(bytes);
    }
}

void flow_end(struct flow *self)
{
    mesh_session_end(self->session);
    self->session = NULL;
}

/* --- nodes --- */

void world_set_members(struct world *self, unsigned index, unsigned missing)
{
    struct mesh_member members[MESH_NUMBERS];
    for (unsigned i = 0; i < self->count; i++) {
        members[i] = (struct mesh_member){i + 1, (uint16_t) i};
    }
    struct world_node *node = &self->nodes[index];
    mesh_map_set_members(&node->map, index + 1, members, self->count - missing, self->leaves);
    mesh_relay_members_changed(node->relay);
    node->has_news = true;
}

void world_start(struct world *self, unsigned index)
{
    struct world_node *node = &self->nodes[index];
    node->world = self;
    node->index = index;
    node->epoch = 1 + prng_below(&self->prng, UINT32_MAX);
    node->relay = mesh_relay_new(&node->map, node->epoch,
                                 &(struct mesh_relay_out){node_send_states, node_send_frame, node});
    node->sessions = mesh_sessions_new(
        &node->map, &(struct mesh_address){index + 1, WORLD_DAEMON, node->epoch}, MESSAGE_MAX,
        &(struct mesh_sessions_out){node_send_own, node_on_message, node_on_room, node_on_end,
                                    node});
    world_set_members(self, index, 0);
    mesh_relay_connect(node->relay, (struct mesh_port){0, WORLD_DAEMON}, node->epoch, self->now_ms);
    for (unsigned i = 0; i < self->count; i++) {
        struct world_node *other = &self->nodes[i];
        if (other->relay != NULL && mesh_table_has_link(&node->map.table, i)) {
            mesh_relay_connect(node->relay, (struct mesh_port){i + 1, 0}, other->epoch,
                               self->now_ms);
            mesh_relay_connect(other->relay, (struct mesh_port){index + 1, 0}, node->epoch,
                               self->now_ms);
        }
    }
}

void world_kill(struct world *self, unsigned index)
{
    struct world_node *node = &self->nodes[index];
    mesh_sessions_destroy(&node->sessions);
    mesh_relay_destroy(&node->relay);
    mesh_map_clear(&node->map);
    node->epoch = 0;
    for (unsigned i = 0; i < self->count; i++) {
        if (self->nodes[i].relay != NULL && mesh_table_has_link(&node->map.table, i)) {
            mesh_relay_disconnect(self->nodes[i].relay, (struct mesh_port){index + 1, 0});
        }
    }
}

void world_hang(struct world *self, unsigned index, bool is_hung)
{
    self->nodes[index].is_hung = is_hung;
    if (!is_hung) {
        world_deliver(self, &self->held);
    }
}

void world_cut(struct world *self, unsigned one, unsigned other)
{
    INVARIANT(self->cut_count < WORLD_CUTS_MAX);
    self->cuts[self->cut_count][0] = one;
    self->cuts[self->cut_count++][1] = other;
}

void world_heal(struct world *self)
{
    self->cut_count = 0;
    world_deliver(self, &self->held);
}

static void node_turn(struct world_node *self, uint64_t now_ms)
{
    if (now_ms >= mesh_relay_due_ms(self->relay)) {
        (void) mesh_relay_tick(self->relay, now_ms); /* has_news follows from its flood */
    }
    if (self->has_news || now_ms >= mesh_sessions_due_ms(self->sessions)) {
        self->has_news = false;
        mesh_sessions_tick(self->sessions, now_ms);
    }
    mesh_sessions_flush(self->sessions, now_ms);
}

void world_run(struct world *self, unsigned ms)
{
    for (uint64_t end_ms = self->now_ms + ms; self->now_ms < end_ms;) {
        self->now_ms++;
        world_deliver(self, &self->slots[self->now_ms % WORLD_SLOTS]);
        for (unsigned i = 0; i < self->count; i++) {
            if (self->nodes[i].relay != NULL && !self->nodes[i].is_hung) {
                node_turn(&self->nodes[i], self->now_ms);
            }
        }
    }
}

void world_open(struct world *self, unsigned count, unsigned leaves, uint64_t seed)
{
    *self = (struct world){.count = count, .leaves = leaves, .now_ms = 1000};
    self->nodes = MEM_NEW_ARRAY(count, struct world_node);
    prng_init(&self->prng, seed);
    list_init(&self->flows);
    list_init(&self->held);
    for (unsigned i = 0; i < WORLD_SLOTS; i++) {
        list_init(&self->slots[i]);
    }
    for (unsigned i = 0; i < count; i++) {
        world_start(self, i);
    }
    world_run(self, SETTLE_MS);
}

void world_close(struct world *self)
{
    struct list *at;
    for (unsigned i = 0; i < self->count; i++) {
        world_kill(self, i);
    }
    for (unsigned i = 0; i < WORLD_SLOTS; i++) {
        world_deliver(self, &self->slots[i]); /* frees them */
    }
    world_deliver(self, &self->held);
    while ((at = list_pop_front(&self->flows)) != NULL) {
        mem_free(LIST_ENTRY(at, struct flow, of_world));
    }
    payload_unref(&self->last_states);
    MEM_FREE(self->nodes);
}
