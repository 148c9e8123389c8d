/* relayed: links whose messages travel in a session of the mesh, and the choice between the two
 * transports for each peer. A session never changes its transport: it ends, and a new one begins.
 * That costs messages, so a session that works is kept whenever possible. */
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/bus/private.h"

enum {
    /* How long a link must be cut before peers avoid it. After a start, some links come later. */
    CUT_MS = 1000,
    /* The mesh knows nothing about nodes to which it has no link. A peer on such a node is relayed
     * if it cannot connect for so long. */
    UNLINKED_MS = 3000,
    DIAL_MS = 250, /* an attempt to connect that is older is probably stuck */
};

void bus_relay_peers(struct bus *self, const struct bus_relay_options *options)
{
    self->relays_peers = true;
    self->relay_options = *options;
}

bool bus_link_is_relayed(const struct bus_link *link)
{
    return link->path.is_relayed;
}

/* --- the session of a link --- */

/* The owner of a session is the peer that has opened it, or the link that it has begun. */
static struct bus_peer *session_peer(struct mesh_session *session)
{
    return mesh_session_is_opener(session) ? *mesh_session_ud(session) : NULL;
}

static struct bus_link *session_link(struct mesh_session *session)
{
    struct bus_peer *peer = session_peer(session);
    return peer != NULL ? peer->link : *mesh_session_ud(session);
}

static void session_detach(struct mesh_session *session)
{
    struct bus_peer *peer = session_peer(session);
    struct bus_link *link = session_link(session);
    if (link != NULL) {
        link->path.session = NULL;
    }
    if (peer != NULL) {
        peer->relayed = NULL;
    }
}

void bus_relayed_end(struct bus *self, struct mesh_session *session)
{
    if (session != NULL) {
        session_detach(session);
        mesh_session_end(session);
        bus_sweep_later(self);
    }
}

void bus_relayed_on_end(void *ud, struct mesh_session *session)
{
    struct bus_peer *peer = session_peer(session);
    struct bus_link *link = session_link(session);
    (void) ud;
    session_detach(session);
    if (link != NULL) {
        bus_link_close(link);
    } else if (peer != NULL) {
        bus_peer_restart(peer, BUS_RETRY_MS_MIN);
    }
}

void bus_relayed_on_room(void *ud, struct mesh_session *session)
{
    struct bus_link *link = session_link(session);
    (void) ud;
    if (link != NULL) {
        bus_link_check_starved(link, BUS_KIND_PROBE);
    }
}

void bus_relayed_on_message(void *ud, struct mesh_session *session, struct span message)
{
    const struct bus_mesh *mesh = ud;
    bus_receive_relayed(mesh->bus, session_peer(session), session_link(session), session, message);
}

int bus_relayed_send(struct bus *self, const struct bus_path *path, const struct bus_head *head,
                     struct span meta, struct span body)
{
    uint8_t bytes[BUS_HEAD_SIZE];
    if (path->session == NULL) {
        return ERR_CLOSED;
    }
    bus_head_write(head, bytes);
    mesh_session_write(path->session, (struct span[]){span_make(bytes, sizeof(bytes)), meta, body},
                       3);
    bus_sweep_later(self);
    return 0;
}

/* --- which transport --- */

/* Returns the mesh number of the peer's node; -1: the mesh has nothing to do with this peer. */
static int peer_number(const struct bus_peer *peer)
{
    const struct bus *bus = peer->bus;
    bool is_steered = bus->mesh != NULL && (bus->relays_peers || peer->is_carrier) &&
                      peer->number != 0 && !peer->is_resting;
    return is_steered ? mesh_table_find(&bus->mesh->map.table, peer->number) : -1;
}

/* Is the peer more than `steps` away in the ring? That does not matter for logds: their traffic is
 * large, and each frontd needs only some of them. */
static bool peer_is_beyond(const struct bus_peer *peer, int number, unsigned steps)
{
    const struct bus *bus = peer->bus;
    return peer->daemon != bus_daemon_number("logd-0") &&
           (bus->relay_options.is_all || bus->mesh->map.table.distances[number] > steps);
}

bool bus_peer_wants_relay(const struct bus_peer *peer)
{
    int number = peer->is_carrier ? -1 : peer_number(peer);
    return number >= 0 && (peer_is_beyond(peer, number, peer->bus->leaves / 2) ||
                           (peer->avoid_ms != 0 && loop_now_ms(peer->bus->loop) >= peer->avoid_ms));
}

/* Start, keep or clear a deadline. */
static void deadline_keep(uint64_t *deadline_ms, bool is_wanted, uint64_t at_ms)
{
    if (!is_wanted || *deadline_ms == 0) {
        *deadline_ms = is_wanted ? at_ms : 0;
    }
}

static void peer_choose(struct bus_peer *peer, int number, uint64_t now_ms)
{
    const struct bus *bus = peer->bus;
    bool has_link = mesh_table_has_link(&bus->mesh->map.table, (unsigned) number);
    bool link_works = mesh_map_link_counts(&bus->mesh->map, peer->number);
    bool is_direct = peer->link != NULL && !peer->is_relayed;
    bool is_relayed = peer->link != NULL && peer->is_relayed;
    deadline_keep(&peer->avoid_ms, peer->listed != 0 && !link_works && (has_link || !is_direct),
                  now_ms + (has_link ? CUT_MS : UNLINKED_MS));
    deadline_keep(&peer->healed_ms,
                  is_relayed && link_works && !peer_is_beyond(peer, number, bus->leaves / 2),
                  now_ms + bus->relay_options.healed_ms);
    /* A former leaf keeps its sessions up to twice the distance, so few end when nodes join. */
    if ((is_direct && peer->listed != 0 && peer_is_beyond(peer, number, bus->leaves)) ||
        (peer->healed_ms != 0 && now_ms >= peer->healed_ms)) {
        bus_link_close(peer->link);
    } else if (peer->link == NULL && peer->is_relayed != bus_peer_wants_relay(peer)) {
        bus_peer_wake(peer, peer->next);
    }
}

uint64_t bus_relayed_steer(struct bus_mesh *mesh)
{
    uint64_t now_ms = loop_now_ms(mesh->bus->loop);
    uint64_t due_ms = UINT64_MAX;
    bool is_listed =
        mesh_map_epoch(&mesh->map, mesh->bus->identity.node, mesh->daemon) == mesh->bus->epoch;
    LIST_EACH (struct bus_peer, peer, &mesh->bus->peers, node) {
        int number = peer_number(peer);
        if (number < 0) {
            peer->listed = peer->avoid_ms = peer->healed_ms = 0;
            continue;
        }
        uint64_t before = peer->listed;
        peer->listed = is_listed ? mesh_map_epoch(&mesh->map, peer->number, peer->daemon) : 0;
        bool is_stuck = peer->sm.state == BUS_PEER_WAITING ||
                        (peer->sm.state == BUS_PEER_CONNECTING && now_ms > peer->dial_ms + DIAL_MS);
        if (is_stuck && peer->listed != 0 &&
            (peer->listed != before ||
             (peer->is_relayed && !wheel_timer_is_running(&peer->timer)))) {
            bus_peer_wake(peer, peer->next); /* the daemon runs, so do not wait any longer */
        }
        if (!peer->is_carrier) {
            peer_choose(peer, number, now_ms);
        }
        due_ms = min_u64(due_ms, peer->avoid_ms > now_ms ? peer->avoid_ms : UINT64_MAX);
        due_ms = min_u64(due_ms, peer->healed_ms > now_ms ? peer->healed_ms : UINT64_MAX);
    }
    return due_ms;
}
