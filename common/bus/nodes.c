/* nodes: this node's identity and the table of other nodes. A change of the table ends or restarts
 * the sessions that it concerns. */
#include "common/bus/nodes.h"

#include <zmq.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/bus/presence.h"
#include "common/bus/private.h"
#include "common/run/threads.h"
#include "common/run/workers.h"

enum {
    BUS_INSTANCES_MAX = 16,
    /* A peer takes three sockets, and ZeroMQ's own limit is 1,023. A possible socket costs 12
     * bytes. */
    BUS_SOCKETS_MAX = 8192,
};

uint16_t bus_port(uint16_t cluster_port, const char *daemon)
{
    static const struct {
        const char *kind;
        int offset;
        int instances;
    } places[] = {{"raftd", 0, 1},
                  {"logd", 1, 1},
                  {"routerd", 20, BUS_INSTANCES_MAX},
                  {"frontd", 40, BUS_INSTANCES_MAX}};
    for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
        int instance = presence_instance(places[i].kind, daemon);
        int port = cluster_port + places[i].offset + instance;
        if (instance >= 0 && instance < places[i].instances) {
            return port <= UINT16_MAX ? (uint16_t) port : 0;
        }
    }
    return 0;
}

struct bus_known *bus_node_find(const struct bus *self, uint32_t node)
{
    LIST_EACH (struct bus_known, known, &self->nodes, link) {
        if (known->node == node) {
            return known;
        }
    }
    return NULL;
}

struct bus_known *bus_node_of_key(const struct bus *self, const uint8_t key[BUS_KEY_SIZE])
{
    LIST_EACH (struct bus_known, known, &self->nodes, link) {
        if (memcmp(known->public_key, key, BUS_KEY_SIZE) == 0) {
            return known;
        }
    }
    return NULL;
}

static void nodes_end_sessions(struct bus *self, uint32_t node)
{
    HASH64_EACH (struct bus_link, link, self->links) {
        if (link->number == node) {
            bus_link_close(link);
        }
    }
}

/* For each unconnected peer on `node`: connect at once, beginning with this address. */
static void nodes_wake_peers(struct bus *self, uint32_t node, unsigned address)
{
    LIST_EACH (struct bus_peer, peer, &self->peers, node) {
        if (peer->number == node) {
            bus_peer_wake(peer, address);
        }
    }
}

static void nodes_close_tcp(struct bus *self)
{
    if (self->context != NULL) {
        bus_zap_stop(self);
        (void) zmq_ctx_term(self->context); /* waits for unsent messages, at most BUS_LINGER_MS */
        self->context = NULL;
    }
}

void bus_expect_records(struct bus *self, uint64_t workers)
{
    INVARIANT(self->context == NULL);
    self->expects_records = true;
    self->cipher_threads = workers != 0 || workers_cores() > 2 ? workers_count(workers) : 1;
}

/* ZeroMQ ends the process if it gets no thread. So take several only if some are left over. */
static int nodes_thread_count(const struct bus *self)
{
    LOCAL_BUF(problem);
    unsigned wanted = self->cipher_threads;
    return wanted > 1 && threads_are_allowed(wanted + THREADS_DAEMON, &problem) ? (int) wanted : 1;
}

int bus_set_identity(struct bus *self, const struct bus_identity *identity)
{
    INVARIANT(identity->node != 0);
    if (self->context != NULL) {
        return memcmp(&self->identity, identity, sizeof(*identity)) == 0 ? 0 : ERR_IMMUTABLE;
    }
    self->context = zmq_ctx_new();
    if (self->context == NULL ||
        zmq_ctx_set(self->context, ZMQ_MAX_SOCKETS, BUS_SOCKETS_MAX) != 0 ||
        zmq_ctx_set(self->context, ZMQ_IO_THREADS, nodes_thread_count(self)) != 0 ||
        bus_zap_start(self) < 0) {
        nodes_close_tcp(self);
        return ERR_IO;
    }
    self->identity = *identity;
    /* Until now, bus_know_node could not recognize this node, and may have added it to the
     * others. */
    bus_forget_node(self, identity->node);
    LIST_EACH (struct bus_known, known, &self->nodes, link) {
        nodes_wake_peers(self, known->node, 0);
    }
    return 0;
}

static struct bus_address address_make(const char *host, uint16_t cluster_port)
{
    struct bus_address address = {.cluster_port = cluster_port};
    (void) str_copy(address.host, sizeof(address.host), span_of(host)); /* its size was checked */
    return address;
}

static bool address_is(const struct bus_address *self, const char *host, uint16_t cluster_port)
{
    return strcmp(self->host, host) == 0 && self->cluster_port == cluster_port;
}

int bus_know_node(struct bus *self, const struct bus_node *node)
{
    if (node->node == self->identity.node && node->node != 0) {
        return 0;
    }
    struct bus_known *known = bus_node_find(self, node->node);
    const struct bus_known *owner = bus_node_of_key(self, node->public_key);
    if (node->node == 0 || node->host == NULL || node->host[0] == '\0' ||
        strlen(node->host) > RESOLVE_HOST_MAX || (owner != NULL && owner != known)) {
        return ERR_BAD_REQUEST;
    }
    bool is_new_key = false;
    if (known == NULL) {
        known = MEM_NEW(struct bus_known);
        known->node = node->node;
        list_push_back(&self->nodes, &known->link);
    } else {
        is_new_key = owner == NULL;
        if (!is_new_key && address_is(&known->addresses[0], node->host, node->cluster_port)) {
            return 0;
        }
    }
    memcpy(known->public_key, node->public_key, BUS_KEY_SIZE);
    known->addresses[0] = address_make(node->host, node->cluster_port);
    known->address_count = 1;
    if (is_new_key) {
        nodes_end_sessions(self, node->node);
    }
    nodes_wake_peers(self, node->node, 0);
    return 0;
}

/* A pod gets another address at each start. Each old one would cost a connection's time limit in
 * every round of attempts. */
static void forget_likely(struct bus_known *known, const char *host, uint16_t port)
{
    for (unsigned i = 1; i < known->address_count; i++) {
        if (known->addresses[i].is_likely && !address_is(&known->addresses[i], host, port)) {
            known->addresses[i] = known->addresses[--known->address_count];
            return;
        }
    }
}

void bus_suggest_address(struct bus *self, uint32_t node, const char *host, uint16_t cluster_port,
                         bool is_likely)
{
    struct bus_known *known = bus_node_find(self, node);
    if (known == NULL || host[0] == '\0' || strlen(host) > RESOLVE_HOST_MAX) {
        return;
    }
    uint16_t port = cluster_port != 0 ? cluster_port : known->addresses[0].cluster_port;
    unsigned at = 0;
    if (is_likely) {
        forget_likely(known, host, port);
    }
    while (at < known->address_count && !address_is(&known->addresses[at], host, port)) {
        at++;
    }
    if (at > BUS_SUGGESTIONS_MAX) { /* the oldest suggestion goes */
        memmove(&known->addresses[1], &known->addresses[2],
                (BUS_SUGGESTIONS_MAX - 1) * sizeof(known->addresses[0]));
        at = --known->address_count;
    }
    if (at == known->address_count) {
        known->addresses[known->address_count++] = address_make(host, port);
        known->addresses[at].is_likely = is_likely;
    }
    LIST_EACH (struct bus_peer, peer, &self->peers, node) {
        bool is_under_way = peer->sm.state == BUS_PEER_UP || peer->sm.state == BUS_PEER_GREETING ||
                            (peer->sm.state == BUS_PEER_CONNECTING && peer->next == at);
        if (is_likely && peer->number == node && !is_under_way) {
            bus_peer_wake(peer, at);
        }
    }
}

void bus_link_adopt_address(const struct bus_link *link)
{
    bus_suggest_address(link->bus, link->number, link->source, 0, true);
}

const char *bus_link_address(const struct bus_link *link, uint16_t *ret_cluster_port)
{
    if (link->peer == NULL || link->number == 0 || link->path.is_relayed) {
        return NULL;
    }
    *ret_cluster_port = link->peer->tried.cluster_port;
    return link->peer->numeric;
}

static void node_free(struct bus_known *known)
{
    list_remove(&known->link);
    mem_free(known);
}

void bus_forget_node(struct bus *self, uint32_t node)
{
    struct bus_known *known = bus_node_find(self, node);
    if (known != NULL) {
        node_free(known);
        nodes_end_sessions(self, node);
        nodes_wake_peers(self, node, 0); /* they notice that the node is unknown, and wait */
    }
}

void bus_set_next_node(struct bus *self, uint32_t next)
{
    self->next_node = next;
}

bool bus_node_is_removed(const struct bus *self, uint32_t node)
{
    return node != 0 && node < self->next_node && node != self->identity.node &&
           bus_node_find(self, node) == NULL;
}

uint32_t bus_own_node(const struct bus *self)
{
    return self->identity.node;
}

uint32_t bus_next_node(const struct bus *self, uint32_t after)
{
    uint32_t next = 0;
    LIST_EACH (struct bus_known, known, &self->nodes, link) {
        uint32_t node = known->node;
        next = node > after && (next == 0 || node < next) ? node : next;
    }
    return next;
}

void bus_nodes_release(struct bus *self)
{
    while (!list_is_empty(&self->nodes)) {
        node_free(LIST_ENTRY(self->nodes.next, struct bus_known, link));
    }
    nodes_close_tcp(self);
}

uint32_t bus_link_node(const struct bus_link *link)
{
    return link->number;
}

struct bus_link *bus_accepted_link(const struct bus *self, uint32_t node, const char *daemon)
{
    HASH64_EACH (struct bus_link, link, self->tcp.routes) {
        if (link->number == node && !link->dying && strcmp(link->name, daemon) == 0) {
            return link;
        }
    }
    return NULL;
}

void bus_admit_only(struct bus *self, const char *daemon)
{
    self->admits_only = daemon;
}

uint64_t bus_link_sent_bytes(const struct bus_link *link)
{
    return link->sent_bytes;
}
