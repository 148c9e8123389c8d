/* mesh: connects common/mesh with the bus. Owns the daemon's map, its relayed sessions and, in the
 * first routerd, the relay. Frames and states travel on *carriers*: sessions between the relays of
 * two nodes, or between a daemon and its node's relay. The daemon's handlers never see these. */
#include "common/bus/mesh.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/bus/private.h"

enum {
    CARRY_STATES = 1, /* meta: states; none in a heartbeat */
    CARRY_FRAME = 2,  /* meta: its head; body: its body */
    LOOK_MS = 5,      /* changes of the map that come within this time are handled together */
};

static const char RELAY[] = "routerd-0";

static uint64_t port_key(struct mesh_port port)
{
    return (uint64_t) port.node << 8 | port.daemon;
}

/* Outside the relay, the only carrier has the port that is all zero. */
static struct mesh_port port_of(const struct bus_link *link)
{
    bool is_daemon = link->number == 0 && link->peer == NULL;
    return (struct mesh_port){
        link->number, is_daemon ? bus_daemon_number(link->name + BUS_CARRIER_PREFIX_SIZE) : 0};
}

static uint64_t mesh_now_ms(const struct bus_mesh *self)
{
    return loop_now_ms(self->bus->loop);
}

/* --- time --- */

static void mesh_arm(struct bus_mesh *self)
{
    uint64_t due_ms = min_u64(self->look_ms, mesh_sessions_due_ms(self->sessions));
    if (self->relay != NULL) {
        due_ms = min_u64(due_ms, mesh_relay_due_ms(self->relay));
    }
    if (due_ms != UINT64_MAX &&
        (!wheel_timer_is_running(&self->timer) || due_ms < self->timer.due_ms)) {
        wheel_add(loop_wheel(self->bus->loop), &self->timer, due_ms);
    }
}

void bus_mesh_look_soon(struct bus_mesh *self)
{
    self->look_ms = min_u64(self->look_ms, mesh_now_ms(self) + LOOK_MS);
    mesh_arm(self);
}

static void mesh_on_timer(struct wheel_timer *timer, void *ud)
{
    struct bus_mesh *self = ud;
    uint64_t now_ms = mesh_now_ms(self);
    (void) timer;
    bool is_changed = self->relay != NULL && mesh_relay_tick(self->relay, now_ms);
    bool must_look = is_changed || now_ms >= self->look_ms;
    if (must_look || now_ms >= mesh_sessions_due_ms(self->sessions)) {
        mesh_sessions_tick(self->sessions, now_ms);
    }
    if (must_look) {
        self->look_ms = bus_relayed_steer(self);
    }
    bus_sweep_later(self->bus);
}

void bus_mesh_flush(struct bus_mesh *self)
{
    mesh_sessions_flush(self->sessions, mesh_now_ms(self));
    mesh_arm(self);
}

/* --- sending --- */

static void mesh_send_states(void *ud, struct mesh_port to, struct span states)
{
    struct bus_mesh *self = ud;
    struct bus_link *link = hash64_get(self->carriers, port_key(to));
    if (link != NULL &&
        bus_event(link, &(struct bus_outgoing){.type = CARRY_STATES, .meta = states}) != 0) {
        bus_link_close(link); /* the next session begins with all states */
    }
}

/* Frames get half of a carrier's credit, so that there is always some for states. */
static bool carrier_has_room(const struct bus_link *link)
{
    return link->sent.bytes - link->returned.bytes < link->window_bytes / 2 &&
           link->sent.messages - link->returned.messages < link->window_messages / 2;
}

static void mesh_send_frame(void *ud, struct mesh_port to, struct span head,
                            const struct slice *body)
{
    struct bus_mesh *self = ud;
    if (to.node == 0 && to.daemon == self->daemon) {
        /* cannot fail: the relay has written the head */
        (void) mesh_sessions_receive(self->sessions, head, body->bytes, mesh_now_ms(self));
        bus_sweep_later(self->bus);
        return;
    }
    struct bus_link *link = hash64_get(self->carriers, port_key(to));
    struct bus_outgoing out = {.type = CARRY_FRAME, .meta = head, .body = *body};
    bool is_sent = link != NULL && carrier_has_room(link) && bus_event(link, &out) == 0;
    self->stats.frames += is_sent;
    self->stats.dropped += !is_sent;
}

static int mesh_pass_on(struct bus_mesh *self, struct mesh_port from, struct span head,
                        const struct slice *body)
{
    int dropped = mesh_relay_frame(self->relay, from, head, body, mesh_now_ms(self));
    self->stats.dropped += dropped > 0;
    return dropped;
}

static void mesh_send_own(void *ud, struct span head, const struct slice *body)
{
    struct bus_mesh *self = ud;
    if (self->relay != NULL) {
        (void) mesh_pass_on(self, (struct mesh_port){0, self->daemon}, head, body); /* is valid */
    } else {
        mesh_send_frame(self, (struct mesh_port){0}, head, body);
    }
}

/* --- carriers --- */

static void carrier_on_up(void *ud, struct bus_link *link)
{
    struct bus_mesh *self = ud;
    (void) hash64_put(self->carriers, port_key(port_of(link)), link);
    if (self->relay != NULL) {
        mesh_relay_connect(self->relay, port_of(link), link->epoch, mesh_now_ms(self));
        mesh_arm(self);
    }
}

static void carrier_on_down(void *ud, struct bus_link *link)
{
    struct bus_mesh *self = ud;
    (void) hash64_remove(self->carriers, port_key(port_of(link)));
    if (self->relay != NULL) {
        mesh_relay_disconnect(self->relay, port_of(link));
    } else {
        mesh_map_clear(&self->map);
    }
    bus_mesh_look_soon(self);
}

/* Returns the number of new states, or ERR_PROTOCOL. */
static int mesh_take_states(struct bus_mesh *self, const struct bus_link *link, struct span states)
{
    struct mesh_state state;
    int count = 0;
    if (self->relay != NULL) {
        return link->number == 0
                   ? ERR_PROTOCOL
                   : mesh_relay_states(self->relay, link->number, states, mesh_now_ms(self));
    }
    while (states.size != 0) {
        if (mesh_state_next(&states, &state) != 0) {
            return ERR_PROTOCOL;
        }
        count += mesh_map_put(&self->map, &state);
    }
    return count;
}

static void carrier_on_message(void *ud, struct bus_link *link, struct bus_message *message)
{
    struct bus_mesh *self = ud;
    int result = 0;
    if (message->is_request) {
        result = ERR_PROTOCOL;
    } else if (message->type == CARRY_STATES) {
        result = mesh_take_states(self, link, message->meta);
        if (result > 0) {
            self->stats.states += (uint64_t) result;
            bus_mesh_look_soon(self);
        }
    } else if (message->type == CARRY_FRAME && self->relay != NULL) {
        result = mesh_pass_on(self, port_of(link), message->meta, &message->body);
    } else if (message->type == CARRY_FRAME) {
        result = mesh_sessions_receive(self->sessions, message->meta, message->body.bytes,
                                       mesh_now_ms(self));
        bus_sweep_later(self->bus);
    }
    if (result < 0) {
        self->bus->stats.malformed++;
        bus_link_close(link);
    }
    mesh_arm(self);
}

/* One end of each link connects. Each node has that role in about half of its links, so a node that
 * starts need not wait for the others to try again. */
static bool mesh_dials(const struct bus_mesh *self, uint32_t node)
{
    uint32_t own = self->map.table.own.node;
    return (own < node) == ((own + node) % 2 == 1);
}

int bus_mesh_admit(const struct bus *self, uint32_t node, const char *name)
{
    const char *daemon = name + BUS_CARRIER_PREFIX_SIZE;
    if (strcmp(self->name, RELAY) != 0 || bus_daemon_number(daemon) == 0 ||
        (node != 0) != (strcmp(daemon, RELAY) == 0)) {
        return ERR_PROTOCOL;
    }
    if (self->mesh == NULL) {
        return ERR_AGAIN;
    }
    return node != 0 && mesh_dials(self->mesh, node) ? ERR_PROTOCOL : 0;
}

static void mesh_dial(struct bus_mesh *self)
{
    const struct mesh_table *table = &self->map.table;
    LIST_EACH (struct bus_peer, peer, &self->bus->peers, node) {
        int number = peer->is_carrier ? mesh_table_find(table, peer->number) : 0;
        if (peer->is_carrier && (number < 0 || !mesh_table_has_link(table, (unsigned) number))) {
            bus_peer_rest(peer);
        }
    }
    for (size_t i = 0; i < table->count; i++) {
        struct mesh_member member = table->members[i];
        if (mesh_table_has_link(table, member.number) && mesh_dials(self, member.node)) {
            (void) bus_peer_get(self->bus, member.node, RELAY, true); /* the bus owns the peer */
        }
    }
}

/* --- joining and leaving --- */

static void mesh_join(struct bus *bus)
{
    struct bus_mesh *self = bus->mesh = MEM_NEW(struct bus_mesh);
    self->bus = bus;
    self->daemon = bus_daemon_number(bus->name);
    self->handlers = (struct bus_handlers){.on_up = carrier_on_up,
                                           .on_down = carrier_on_down,
                                           .on_message = carrier_on_message,
                                           .ud = self};
    self->carriers = hash64_new();
    self->look_ms = UINT64_MAX;
    wheel_timer_init(&self->timer, mesh_on_timer, self);
    self->sessions = mesh_sessions_new(
        &self->map, &(struct mesh_address){bus->identity.node, self->daemon, bus->epoch},
        (size_t) bus->message_bytes_max,
        &(struct mesh_sessions_out){mesh_send_own, bus_relayed_on_message, bus_relayed_on_room,
                                    bus_relayed_on_end, self});
    if (strcmp(bus->name, RELAY) != 0) {
        (void) bus_peer_get(bus, 0, RELAY, true); /* the bus owns the peer */
        return;
    }
    self->relay = mesh_relay_new(&self->map, bus->epoch,
                                 &(struct mesh_relay_out){mesh_send_states, mesh_send_frame, self});
    mesh_relay_connect(self->relay, (struct mesh_port){0, self->daemon}, bus->epoch, 0);
}

static void mesh_follow_catalog(struct bus *bus)
{
    if (bus->mesh == NULL && bus->leaves != 0 && bus->member_count > 1 && bus->identity.node != 0 &&
        bus_daemon_number(bus->name) != 0) {
        mesh_join(bus);
    }
    struct bus_mesh *self = bus->mesh;
    if (self == NULL) {
        return;
    }
    mesh_map_set_members(&self->map, bus->identity.node, bus->members, bus->member_count,
                         bus->leaves);
    if (self->relay != NULL) {
        mesh_relay_members_changed(self->relay);
        mesh_dial(self);
    }
    bus_mesh_look_soon(self);
}

void bus_set_members(struct bus *self, const struct mesh_member *members, size_t count)
{
    mem_free(self->members);
    self->members = mem_copy(members, count * sizeof(*members));
    self->member_count = count;
    mesh_follow_catalog(self);
}

void bus_set_leaves(struct bus *self, unsigned leaves)
{
    if (leaves != self->leaves) {
        self->leaves = leaves;
        mesh_follow_catalog(self);
    }
}

void bus_mesh_release(struct bus *bus)
{
    struct bus_mesh *self = bus->mesh;
    MEM_FREE(bus->members);
    if (self != NULL) {
        wheel_cancel(loop_wheel(bus->loop), &self->timer);
        mesh_sessions_destroy(&self->sessions);
        mesh_relay_destroy(&self->relay);
        mesh_map_clear(&self->map);
        hash64_destroy(&self->carriers);
        MEM_FREE(bus->mesh);
    }
}

/* --- for other modules --- */

struct bus_way bus_mesh_way(const struct bus *self, uint32_t node)
{
    bool is_detour = false;
    int number = self->mesh != NULL ? mesh_table_find(&self->mesh->map.table, node) : -1;
    if (number < 0) {
        return (struct bus_way){0};
    }
    struct mesh_map *map = &self->mesh->map;
    return (struct bus_way){mesh_table_has_link(&map->table, (unsigned) number),
                            mesh_map_link_counts(map, node), mesh_map_next(map, node, &is_detour)};
}

struct bus_mesh_stats bus_mesh_stats_read(const struct bus *self)
{
    if (self->mesh == NULL) {
        return (struct bus_mesh_stats){0};
    }
    struct mesh_map *map = &self->mesh->map;
    struct mesh_sessions_counts counts = mesh_sessions_count(self->mesh->sessions);
    struct bus_mesh_stats stats = self->mesh->stats;
    stats.sessions = counts.open;
    stats.kept_bytes = counts.kept_bytes;
    stats.repeats = counts.repeats;
    for (size_t i = 0; i < map->table.count; i++) {
        uint32_t node = map->table.members[i].node;
        stats.reached += node != self->identity.node && mesh_map_reaches(map, node);
        stats.links += mesh_map_link_counts(map, node);
    }
    return stats;
}
