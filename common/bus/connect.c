/* connect: the connecting side. A peer gets a new ZeroMQ socket for every session, so that nothing
 * of an older one is left in its queues. */
#include "common/base/backoff.h"
#include "common/bus/private.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/base/str.h"

static const struct sm_state bus_peer_states[] = {
    [BUS_PEER_WAITING] = {"waiting", SM_TO(BUS_PEER_CONNECTING) | SM_TO(BUS_PEER_WAITING)},
    [BUS_PEER_CONNECTING] = {"connecting", SM_TO(BUS_PEER_GREETING) | SM_TO(BUS_PEER_WAITING)},
    [BUS_PEER_GREETING] = {"greeting", SM_TO(BUS_PEER_UP) | SM_TO(BUS_PEER_CONNECTING) |
                                           SM_TO(BUS_PEER_GREETING) | SM_TO(BUS_PEER_WAITING)},
    [BUS_PEER_UP] = {"up", SM_TO(BUS_PEER_WAITING)},
};

struct bus_path bus_peer_path(const struct bus_peer *peer)
{
    if (peer->is_relayed) {
        return (struct bus_path){.is_relayed = true, .session = peer->relayed};
    }
    return (struct bus_path){
        .handle = peer->socket, .watch = peer->watch, .is_tcp = peer->number != 0};
}

static void peer_close(struct bus_peer *peer, int linger_ms)
{
    wheel_cancel(loop_wheel(peer->bus->loop), &peer->timer);
    resolve_cancel(&peer->lookup);
    peer->awaits_name = false;
    bus_relayed_end(peer->bus, peer->relayed);
    bus_monitor_stop(&peer->monitor);
    loop_socket_remove(&peer->watch);
    if (peer->socket != NULL) {
        (void) zmq_setsockopt(peer->socket, ZMQ_LINGER, &linger_ms, sizeof(linger_ms));
        (void) zmq_close(peer->socket); /* fails only if this is not a socket */
        peer->socket = NULL;
    }
}

void bus_peer_restart(struct bus_peer *peer, uint64_t delay_ms_min)
{
    uint64_t now_ms = loop_now_ms(peer->bus->loop);
    if (peer->restart) {
        return;
    }
    if (peer->sm.state == BUS_PEER_UP && now_ms - peer->up_ms >= BUS_SETTLED_MS) {
        peer->delay_ms = BUS_RETRY_MS_MIN;
    }
    peer->delay_ms = max_u64(peer->delay_ms, delay_ms_min);
    peer->restart = true;
    bus_sweep_later(peer->bus);
}

void bus_peer_refused(struct bus_peer *peer, int error)
{
    struct bus *self = peer->bus;
    if (self->handlers.on_refused != NULL) {
        self->handlers.on_refused(self->handlers.ud, peer, error);
    }
}

void bus_peer_is_up(struct bus_peer *peer, struct bus_link *link)
{
    wheel_cancel(loop_wheel(peer->bus->loop), &peer->timer);
    peer->link = link;
    peer->stays = true;
    peer->up_ms = loop_now_ms(peer->bus->loop);
    sm_move(&peer->sm, BUS_PEER_UP);
    if (peer->bus->mesh != NULL) {
        link->handlers = peer->is_carrier ? &peer->bus->mesh->handlers : link->handlers;
        bus_mesh_look_soon(peer->bus->mesh);
    }
}

/* After connecting, propose a session with a new number, so that messages of older sessions are
 * recognised. The mesh does that itself. */
static void peer_greet(struct bus_peer *peer)
{
    struct bus *self = peer->bus;
    struct bus_hello hello;
    LOCAL_BUF(meta);

    peer->session = peer->is_relayed ? 0 : entropy_u64();
    sm_move(&peer->sm, BUS_PEER_GREETING);
    bus_hello_fill(self, &hello);
    if (peer->is_carrier) { /* the names of daemons in the mesh are short */
        (void) snprintf(hello.name, sizeof(hello.name), BUS_CARRIER_PREFIX "%.32s", self->name);
    }
    bus_hello_write(&hello, &meta);
    struct bus_head head = {
        .kind = BUS_KIND_HELLO, .time = bus_clock_sample(), .session = peer->session};
    struct bus_path path = bus_peer_path(peer);
    if (bus_send(self, &path, &head, buf_span(&meta), NULL) < 0) {
        bus_peer_restart(peer, BUS_RETRY_MS_MIN);
    } else {
        loop_timer_start(self->loop, &peer->timer, BUS_HELLO_MS);
    }
}

static void peer_on_readable(void *ud, void *socket)
{
    (void) socket;
    bus_receive_peer(ud, BUS_READ_MAX);
}

static void peer_on_monitor(void *ud, enum bus_monitor_event event)
{
    struct bus_peer *peer = ud;

    if (peer->restart) {
        return;
    }
    switch ((enum bus_peer_state) peer->sm.state) {
    case BUS_PEER_WAITING:
        break;
    case BUS_PEER_CONNECTING:
    case BUS_PEER_GREETING:
        if (event == BUS_MONITOR_CONNECTED) {
            peer_greet(peer);
        } else if (event == BUS_MONITOR_REFUSED) {
            bus_peer_restart(peer, BUS_RETRY_MS_MAX);
            bus_peer_refused(peer, ERR_AUTH_FAILED);
        } else if (peer->number != 0) {
            bus_peer_restart(peer, BUS_RETRY_MS_MIN); /* try the next address */
        } else if (peer->sm.state == BUS_PEER_GREETING) {
            wheel_cancel(loop_wheel(peer->bus->loop), &peer->timer);
            sm_move(&peer->sm, BUS_PEER_CONNECTING); /* ZeroMQ connects again */
        }
        break;
    case BUS_PEER_UP:
        /* First read the messages that the peer sent before it disconnected: they may contain
         * answers. */
        bus_receive_peer(peer, BUS_HWM);
        if (peer->link != NULL) {
            bus_link_close(peer->link);
        }
        break;
    }
}

/* Set our own keys and the key that we expect from the other side. */
static bool peer_set_keys(const struct bus_peer *peer, const struct bus_known *known)
{
    const struct bus_identity *identity = &peer->bus->identity;
    return zmq_setsockopt(peer->socket, ZMQ_CURVE_SERVERKEY, known->public_key, BUS_KEY_SIZE) ==
               0 &&
           zmq_setsockopt(peer->socket, ZMQ_CURVE_PUBLICKEY, identity->public_key, BUS_KEY_SIZE) ==
               0 &&
           zmq_setsockopt(peer->socket, ZMQ_CURVE_SECRETKEY, identity->secret_key, BUS_KEY_SIZE) ==
               0;
}

/* Connect to an endpoint of the node `known`, or of this node if `known` is NULL. */
static void peer_connect(struct bus_peer *peer, const struct bus_known *known, const char *endpoint)
{
    struct bus *self = peer->bus;
    unsigned events = BUS_MONITOR_CONNECTED | BUS_MONITOR_DISCONNECTED;
    if (known != NULL) {
        events |= BUS_MONITOR_FAILED | BUS_MONITOR_REFUSED;
    }
    peer->socket = bus_socket(self, ZMQ_DEALER, known != NULL);
    if (peer->socket == NULL || (known != NULL && !peer_set_keys(peer, known)) ||
        (peer->watch = loop_socket_add(self->loop, peer->socket, peer_on_readable, peer)) == NULL ||
        (peer->monitor = bus_monitor_start(self->loop, known != NULL ? self->context : zsys_init(),
                                           peer->socket, events, peer_on_monitor, peer)) == NULL ||
        zmq_connect(peer->socket, endpoint) != 0) {
        /* out of descriptors or memory: try again later */
        bus_peer_restart(peer, BUS_RETRY_MS_MAX);
        bus_peer_refused(peer, ERR_IO);
    }
}

static void peer_dial(struct bus_peer *peer, const struct resolved *addresses)
{
    const struct bus_known *known = bus_node_find(peer->bus, peer->number);
    char endpoint[RESOLVE_TEXT_SIZE + 16];

    peer->awaits_name = false;
    if (peer->restart || known == NULL) {
        return;
    }
    if (addresses->count == 0) {
        bus_peer_restart(peer, BUS_RETRY_MS_MAX);
        if (peer->next == 0) {
            bus_peer_refused(peer, ERR_NOT_FOUND);
        }
        return;
    }
    const char *text = addresses->text[peer->round % addresses->count];
    const char *bare = text + (text[0] == '[');
    (void) snprintf(peer->numeric, sizeof(peer->numeric), "%.*s", (int) strcspn(bare, "]"),
                    bare); /* the text fits */
    (void) snprintf(endpoint, sizeof(endpoint), "tcp://%s:%u", text,
                    (unsigned) bus_port(peer->tried.cluster_port, peer->name)); /* the text fits */
    loop_timer_start(peer->bus->loop, &peer->timer, BUS_HELLO_MS);
    peer_connect(peer, known, endpoint);
}

static void peer_on_suggestion(void *ud, const struct resolved *addresses)
{
    struct bus_peer *peer = ud;
    peer->lookup = NULL;
    peer_dial(peer, addresses);
}

static void peer_on_name(void *ud, const struct resolved *addresses)
{
    struct bus_peer *peer = ud;
    peer->own_lookup = NULL;
    if (addresses->count != 0) { /* otherwise the name server may be down */
        peer->resolved = *addresses;
    }
    if (peer->awaits_name) {
        peer_dial(peer, &peer->resolved);
    }
}

/* Look up the address to be tried. The lookup of the node's own address outlives the attempt,
 * because the system waits longer than that for a silent name server before it asks the next. */
static bool peer_look_up(struct bus_peer *peer)
{
    struct loop *loop = peer->bus->loop;
    peer->awaits_name = peer->next == 0;
    loop_timer_start(loop, &peer->timer,
                     peer->awaits_name && peer->resolved.count != 0 ? BUS_NAME_MS : BUS_HELLO_MS);
    if (!peer->awaits_name) {
        peer->lookup = resolve_start(loop, peer->tried.host, peer_on_suggestion, peer);
        return peer->lookup != NULL;
    }
    if (peer->own_lookup == NULL) {
        peer->own_lookup = resolve_start(loop, peer->tried.host, peer_on_name, peer);
    }
    return peer->own_lookup != NULL;
}

/* If the mesh does not reach the daemon, the peer waits until bus_relayed_steer wakes it. */
static void peer_open_relayed(struct bus_peer *peer)
{
    peer->stays = true;
    peer->relayed = mesh_sessions_open(peer->bus->mesh->sessions, peer->number, peer->daemon);
    if (peer->relayed != NULL) {
        *mesh_session_ud(peer->relayed) = peer;
        sm_move(&peer->sm, BUS_PEER_CONNECTING);
        peer_greet(peer);
    }
}

static void peer_open(struct bus_peer *peer)
{
    struct bus *self = peer->bus;

    if (peer->number == 0) {
        LOCAL_BUF(endpoint);
        sm_move(&peer->sm, BUS_PEER_CONNECTING);
        bus_dir_endpoint(&self->dir, peer->name, &endpoint);
        peer_connect(peer, NULL, buf_text(&endpoint));
        return;
    }
    const struct bus_known *known = bus_node_find(self, peer->number);
    if (known == NULL || self->context == NULL || peer->is_resting) {
        return; /* bus_know_node, bus_set_identity or bus_connect_node will open the peer */
    }
    peer->is_relayed = bus_peer_wants_relay(peer);
    if (peer->is_relayed) {
        peer_open_relayed(peer);
        return;
    }
    if (self->mesh != NULL && self->relays_peers && peer->avoid_ms == 0) {
        bus_mesh_look_soon(self->mesh);
    }
    sm_move(&peer->sm, BUS_PEER_CONNECTING);
    peer->dial_ms = loop_now_ms(self->loop);
    peer->stays = false;
    peer->next = peer->next < known->address_count ? peer->next : 0;
    peer->tried = known->addresses[peer->next];
    if (!peer_look_up(peer)) {
        bus_peer_restart(peer, BUS_RETRY_MS_MAX);
        bus_peer_refused(peer, ERR_IO);
    }
}

static void peer_on_timer(struct wheel_timer *timer, void *ud)
{
    struct bus_peer *peer = ud;
    (void) timer;
    if (peer->sm.state == BUS_PEER_WAITING) {
        peer_open(peer);
    } else if (peer->awaits_name && peer->resolved.count != 0) {
        peer_dial(peer, &peer->resolved); /* the name server is slow: use its last answer */
    } else {
        bus_peer_restart(peer, BUS_RETRY_MS_MIN); /* no connection, or no answer to HELLO */
    }
}

/* Choose the address for the next attempt. Returns false if it was not tried in this round yet. */
static bool peer_ends_round(struct bus_peer *peer)
{
    const struct bus_known *known = bus_node_find(peer->bus, peer->number);
    if (known == NULL || peer->stays) {
        return true;
    }
    if (++peer->next < known->address_count) {
        return false;
    }
    peer->next = 0;
    peer->round++;
    return true;
}

void bus_peer_wait(struct bus_peer *peer)
{
    peer->restart = false;
    peer_close(peer, 0);
    sm_move(&peer->sm, BUS_PEER_WAITING);
    if (!peer_ends_round(peer)) {
        loop_timer_start(peer->bus->loop, &peer->timer, BUS_RETRY_MS_MIN);
        return;
    }
    loop_timer_start(peer->bus->loop, &peer->timer, peer->delay_ms);
    peer->delay_ms = backoff_next(peer->delay_ms, 0, BUS_RETRY_MS_MAX);
}

void bus_peer_wake(struct bus_peer *peer, unsigned address)
{
    const struct bus_known *known = bus_node_find(peer->bus, peer->number);
    if (known == NULL || (address == 0 && peer->next == 0 &&
                          strcmp(known->addresses[0].host, peer->tried.host) != 0)) {
        peer->resolved.count = 0; /* forget the addresses of the old host */
        resolve_cancel(&peer->own_lookup);
    }
    peer->next = address;
    peer->stays = true;
    if (peer->sm.state != BUS_PEER_UP) {
        peer->delay_ms = BUS_RETRY_MS_MIN;
        bus_peer_restart(peer, BUS_RETRY_MS_MIN);
    }
}

void bus_peer_greeted_us(const struct bus *self, uint32_t node, const char *name)
{
    LIST_EACH (struct bus_peer, peer, &self->peers, node) {
        if (peer->number == node && strcmp(peer->name, name) == 0 && !peer->restart &&
            peer->sm.state == BUS_PEER_WAITING) {
            peer->delay_ms = BUS_RETRY_MS_MIN;
            loop_timer_start(self->loop, &peer->timer, 0);
        }
    }
}

struct bus_peer *bus_peer_get(struct bus *self, uint32_t node, const char *name, bool is_carrier)
{
    INVARIANT(bus_name_check(span_of(name)) == 0);
    if (node == self->identity.node) {
        node = 0;
    }
    LIST_EACH (struct bus_peer, known, &self->peers, node) {
        if (known->number == node && known->is_carrier == is_carrier &&
            strcmp(known->name, name) == 0) {
            if (known->is_resting) {
                known->is_resting = false;
                bus_peer_wake(known, known->next);
            }
            return known;
        }
    }
    struct bus_peer *peer = MEM_NEW(struct bus_peer);
    peer->bus = self;
    peer->number = node;
    peer->is_carrier = is_carrier;
    peer->daemon = bus_daemon_number(name);
    /* cannot fail: the name was checked above */
    (void) str_copy(peer->name, sizeof(peer->name), span_of(name));
    peer->delay_ms = BUS_RETRY_MS_MIN;
    sm_init(&peer->sm, "bus_peer", bus_peer_states, BUS_PEER_WAITING);
    wheel_timer_init(&peer->timer, peer_on_timer, peer);
    list_push_back(&self->peers, &peer->node);
    peer_open(peer);
    return peer;
}

struct bus_peer *bus_connect_node(struct bus *self, uint32_t node, const char *name)
{
    return bus_peer_get(self, node, name, false);
}

struct bus_peer *bus_connect(struct bus *self, const char *name)
{
    return bus_connect_node(self, 0, name);
}

struct bus_peer *bus_peer_find(const struct bus *self, uint32_t node, const char *name)
{
    LIST_EACH (struct bus_peer, peer, &self->peers, node) {
        if (peer->number == node && !peer->is_resting && strcmp(peer->name, name) == 0) {
            return peer;
        }
    }
    return NULL;
}

void bus_peer_rest(struct bus_peer *peer)
{
    if (peer == NULL || peer->is_resting) {
        return;
    }
    INVARIANT(peer->number != 0);
    peer->is_resting = true;
    peer->stays = true;
    if (peer->link != NULL) {
        bus_link_close(peer->link);
    }
    bus_peer_restart(peer, 0);
}

void bus_peer_free(struct bus_peer *peer)
{
    peer_close(peer, BUS_LINGER_MS);
    resolve_cancel(&peer->own_lookup);
    mem_free(peer);
}

struct bus_link *bus_peer_link(const struct bus_peer *peer)
{
    return peer->link != NULL && !peer->link->dying ? peer->link : NULL;
}

const struct bus_peer *bus_peer_next(const struct bus *self, const struct bus_peer *after)
{
    struct list *next = after != NULL ? after->node.next : self->peers.next;
    while (next != &self->peers && LIST_ENTRY(next, struct bus_peer, node)->is_resting) {
        next = next->next;
    }
    return next != &self->peers ? LIST_ENTRY(next, struct bus_peer, node) : NULL;
}

const char *bus_peer_name(const struct bus_peer *peer)
{
    return peer->name;
}

uint32_t bus_peer_node(const struct bus_peer *peer)
{
    return peer->number;
}
