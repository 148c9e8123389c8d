/* mesh_relay: see the header. Owns the table of links. States reach every node, because each relay
 * sends new ones on all its connections, and all that it knows on a new connection. */
#include "common/mesh/relay.h"

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

struct relay_link {
    uint32_t node;
    uint64_t heard_ms;
    bool is_silent;
};

struct mesh_relay {
    struct mesh_map *map;
    struct mesh_relay_out out;
    uint64_t epoch;
    uint64_t counter;
    struct hash64 *links;          /* struct relay_link by node */
    uint64_t epochs[MESH_DAEMONS]; /* of this node's daemons; 0: not connected */
    bool is_outdated;              /* the own state must be written again */
    bool has_news;
    bool is_news[MESH_NUMBERS]; /* the state was not passed on yet */
    /* the earliest times for: */
    uint64_t state_ms;
    uint64_t flood_ms;
    uint64_t beat_ms;
    uint64_t silence_ms;
};

struct mesh_relay *mesh_relay_new(struct mesh_map *map, uint64_t epoch,
                                  const struct mesh_relay_out *out)
{
    struct mesh_relay *self = MEM_NEW(struct mesh_relay);
    self->map = map;
    self->out = *out;
    self->epoch = epoch;
    self->links = hash64_new();
    self->is_outdated = true;
    return self;
}

void mesh_relay_destroy(struct mesh_relay **self)
{
    if (*self != NULL) {
        hash64_destroy_all(&(*self)->links);
        MEM_FREE(*self);
    }
}

/* --- links --- */

static void relay_collect(const struct mesh_relay *self, bool only_news, struct buf *out)
{
    for (unsigned number = 0; number < MESH_NUMBERS; number++) {
        if ((!only_news || self->is_news[number]) && self->map->states[number] != NULL) {
            buf_append(out, self->map->states[number]->whole);
        }
    }
}

void mesh_relay_connect(struct mesh_relay *self, struct mesh_port port, uint64_t epoch,
                        uint64_t now_ms)
{
    LOCAL_BUF(states);
    if (port.node == 0) {
        self->epochs[port.daemon] = epoch;
    } else {
        struct relay_link *link = MEM_NEW(struct relay_link);
        *link = (struct relay_link){.node = port.node, .heard_ms = now_ms};
        mem_free(hash64_put(self->links, port.node, link));
    }
    self->is_outdated = true;
    relay_collect(self, false, &states);
    self->out.send_states(self->out.ud, port, buf_span(&states));
}

void mesh_relay_disconnect(struct mesh_relay *self, struct mesh_port port)
{
    if (port.node == 0) {
        self->epochs[port.daemon] = 0;
    } else {
        mem_free(hash64_remove(self->links, port.node));
    }
    self->is_outdated = true;
}

void mesh_relay_members_changed(struct mesh_relay *self)
{
    const struct mesh_state *own = mesh_map_state(self->map, self->map->table.own.node);
    struct relay_link *link;
    unsigned listed = 0;
    unsigned working = 0;
    for (size_t at = 0; own != NULL && (link = hash64_next(self->links, &at)) != NULL;) {
        int number = link->is_silent ? -1 : mesh_table_find(&self->map->table, link->node);
        working += number >= 0;
        listed += number >= 0 && mesh_state_lists(own, (unsigned) number);
    }
    self->is_outdated |= own == NULL || listed != working || listed != own->link_count;
}

static void relay_hear(struct mesh_relay *self, uint32_t node, uint64_t now_ms)
{
    struct relay_link *link = hash64_get(self->links, node);
    if (link != NULL) {
        self->is_outdated |= link->is_silent;
        link->is_silent = false;
        link->heard_ms = now_ms;
    }
}

static void relay_watch_links(struct mesh_relay *self, uint64_t now_ms)
{
    /* If this process stood still, it could not hear anything. On an overloaded machine, floods
     * about that would only add to the load. */
    bool was_paused = now_ms >= self->beat_ms + MESH_BEAT_MS;
    self->silence_ms = now_ms + MESH_SILENT_MS;
    HASH64_EACH (struct relay_link, link, self->links) {
        link->heard_ms = was_paused && !link->is_silent ? now_ms : link->heard_ms;
        if (now_ms < link->heard_ms + MESH_SILENT_MS) {
            self->silence_ms = min_u64(self->silence_ms, link->heard_ms + MESH_SILENT_MS);
        } else if (!link->is_silent) {
            link->is_silent = true;
            self->is_outdated = true;
        }
    }
}

/* --- states --- */

static bool relay_keep(struct mesh_relay *self, const struct mesh_state *state)
{
    bool is_new = mesh_map_put(self->map, state);
    self->is_news[state->member.number] |= is_new;
    self->has_news |= is_new;
    return is_new;
}

int mesh_relay_states(struct mesh_relay *self, uint32_t node, struct span states, uint64_t now_ms)
{
    struct mesh_state state;
    int count = 0;
    relay_hear(self, node, now_ms);
    while (states.size != 0) {
        if (mesh_state_next(&states, &state) != 0) {
            return ERR_PROTOCOL;
        }
        if (state.member.node != self->map->table.own.node) {
            count += relay_keep(self, &state);
        } else if (state.epoch != self->epoch && state.counter >= self->counter) {
            /* It is of an earlier process. Epochs have no order, so count on from there. */
            self->counter = min_u64(state.counter, INT64_MAX / 2);
            self->is_outdated = true;
        }
    }
    return count;
}

static void relay_write_state(struct mesh_relay *self)
{
    bool links[MESH_NUMBERS] = {false};
    LOCAL_BUF(bytes);
    HASH64_EACH (struct relay_link, link, self->links) {
        int number = mesh_table_find(&self->map->table, link->node);
        if (number >= 0 && !link->is_silent) {
            links[number] = true;
        }
    }
    struct mesh_state state = {
        .member = self->map->table.own, .counter = ++self->counter, .epoch = self->epoch};
    mesh_state_write(&state, self->epochs, links, &bytes);
    struct span rest = buf_span(&bytes);
    if (mesh_state_next(&rest, &state) == 0) { /* fails while this node is no member */
        (void) relay_keep(self, &state);
    }
}

/* Without news, this is the heartbeat. */
static void relay_flood(struct mesh_relay *self)
{
    LOCAL_BUF(states);
    if (self->has_news) {
        relay_collect(self, true, &states);
        memset(self->is_news, 0, sizeof(self->is_news));
        self->has_news = false;
    }
    HASH64_EACH (struct relay_link, link, self->links) {
        self->out.send_states(self->out.ud, (struct mesh_port){link->node, 0}, buf_span(&states));
    }
    for (uint8_t daemon = 0; daemon < MESH_DAEMONS && states.size != 0; daemon++) {
        if (self->epochs[daemon] != 0) {
            self->out.send_states(self->out.ud, (struct mesh_port){0, daemon}, buf_span(&states));
        }
    }
}

uint64_t mesh_relay_due_ms(const struct mesh_relay *self)
{
    uint64_t due_ms = min_u64(self->has_news ? self->flood_ms : self->beat_ms, self->silence_ms);
    return self->is_outdated ? min_u64(due_ms, self->state_ms) : due_ms;
}

bool mesh_relay_tick(struct mesh_relay *self, uint64_t now_ms)
{
    relay_watch_links(self, now_ms);
    bool is_changed = self->is_outdated && now_ms >= self->state_ms;
    if (is_changed) {
        self->is_outdated = false;
        self->state_ms = now_ms + MESH_STATE_MS;
        relay_write_state(self);
    }
    if (now_ms >= (self->has_news ? self->flood_ms : self->beat_ms)) {
        self->flood_ms = now_ms + MESH_FLOOD_MS;
        /* Relays on one machine then beat together, and each wakes once for many heartbeats. */
        self->beat_ms = now_ms - now_ms % MESH_BEAT_MS + MESH_BEAT_MS;
        relay_flood(self);
    }
    return is_changed;
}

/* --- frames --- */

/* A daemon may only speak for itself. Another node may speak for any member except this one. */
static bool relay_trusts(const struct mesh_relay *self, struct mesh_port from,
                         const struct mesh_address *sender)
{
    const struct mesh_table *table = &self->map->table;
    if (from.node == 0) {
        return sender->node == table->own.node && sender->daemon == from.daemon;
    }
    return sender->node != table->own.node && mesh_table_find(table, sender->node) >= 0;
}

/* Returns a port that is all zero if the entry cannot go on. */
static struct mesh_port relay_next(const struct mesh_relay *self, uint8_t hops,
                                   struct mesh_entry *entry)
{
    struct mesh_port port = {0};
    if (entry->to.node == self->map->table.own.node) {
        port.daemon = self->epochs[entry->to.daemon] == entry->to.epoch ? entry->to.daemon : 0;
    } else if (hops < MESH_HOPS_MAX) {
        bool is_detour = (entry->flags & MESH_DETOUR) != 0;
        port.node = mesh_map_next(self->map, entry->to.node, &is_detour);
        entry->flags |= is_detour ? MESH_DETOUR : 0;
    }
    return port;
}

static bool port_is_none(struct mesh_port port)
{
    return port.node == 0 && port.daemon == 0;
}

int mesh_relay_frame(struct mesh_relay *self, struct mesh_port from, struct span head,
                     const struct slice *body, uint64_t now_ms)
{
    struct mesh_entry entries[MESH_ENTRIES_MAX];
    struct mesh_port ports[MESH_ENTRIES_MAX];
    struct mesh_frame frame;
    LOCAL_BUF(part);
    int dropped = 0;
    relay_hear(self, from.node, now_ms);
    if (mesh_frame_read(head, body->bytes.size, &frame) != 0) {
        return ERR_PROTOCOL;
    }
    if (!relay_trusts(self, from, &frame.from)) {
        return (int) frame.count;
    }
    for (size_t i = 0; i < frame.count; i++) {
        entries[i] = mesh_frame_entry(&frame, i);
        ports[i] = relay_next(self, frame.hops, &entries[i]);
        dropped += port_is_none(ports[i]);
    }
    for (size_t first = 0; first < frame.count; first++) {
        struct mesh_port port = ports[first];
        if (port_is_none(port)) {
            continue;
        }
        mesh_frame_begin(&part, &frame.from, (uint8_t) (frame.hops + (port.node != 0)));
        for (size_t i = first; i < frame.count; i++) {
            if (ports[i].node == port.node && ports[i].daemon == port.daemon) {
                mesh_frame_add(&part, &entries[i]);
                ports[i] = (struct mesh_port){0};
            }
        }
        self->out.send_frame(self->out.ud, port, buf_span(&part), body);
    }
    return dropped;
}
