/* finder: see the header. Only suggests addresses to the bus, which accepts nobody without the
 * node's key. */
#include "raftd/join/finder.h"

#include "common/daemon/nodes.h"
#include "common/wire/addresses.view.h"
#include "common/wire/bus.pb-c.h"
#include "raftd/join/hosts.h"
#include "raftd/join/seeds.h"

enum {
    ASK_MS = 1000,
    /* A daemon that has just started may not know the other nodes yet, or not listen yet. */
    SHARES = 6,
    SHARE_MS = 500,
};

struct finder {
    struct loop *loop;
    struct bus *bus;
    struct seeds named;
    struct seeds_round *round; /* looks up SRV records; NULL: not now */
    struct wheel_timer share;
    unsigned shares_left;
};

/* The next node after `*peer` to which this raftd connects; 0: there is none. Start with NULL. */
static uint32_t next_node(const struct finder *self, const struct bus_peer **peer)
{
    do {
        *peer = bus_peer_next(self->bus, *peer);
    } while (*peer != NULL &&
             (bus_peer_node(*peer) == 0 || bus_node_is_removed(self->bus, bus_peer_node(*peer))));
    return *peer != NULL ? bus_peer_node(*peer) : 0;
}

/* --- other nodes --- */

/* Append the fields of a NodeAddresses. */
static void write_addresses(const struct finder *self, struct buf *out)
{
    for (const struct bus_peer *peer = NULL; next_node(self, &peer) != 0;) {
        const struct bus_link *link = bus_peer_link(peer);
        uint16_t port = 0;
        const char *host = link != NULL ? bus_link_address(link, &port) : NULL;
        if (host != NULL) {
            VIEW_WRITE(out, node_addresses,
                       WITH_MESSAGE(nodes, node_address, WITH(node, bus_peer_node(peer)),
                                    WITH(host, span_of(host)), WITH(port, port)));
        }
    }
}

void finder_answer(const struct finder *self, uint64_t ticket)
{
    LOCAL_BUF(meta);
    write_addresses(self, &meta);
    bus_answer(self->bus, ticket, RAILGUN__BUS_TYPE__BUS_ADDRESSES, buf_span(&meta));
}

static void on_share(struct wheel_timer *timer, void *ud)
{
    struct finder *self = ud;
    LOCAL_BUF(meta);
    write_addresses(self, &meta);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_ADDRESSES, .meta = buf_span(&meta)};
    WALK_EACH (struct bus_link, link, bus_link_next, self->bus) {
        if (bus_link_node(link) == 0 && meta.size != 0) {
            (void) bus_event(link,
                             &out); /* if this fails, the daemon hangs, and the session ends */
        }
    }
    if (--self->shares_left != 0) {
        loop_timer_start(self->loop, timer, SHARE_MS);
    }
}

void finder_share(struct finder *self)
{
    self->shares_left = SHARES;
    loop_timer_ensure(self->loop, &self->share, 0);
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    if (outcome == BUS_OK && reply->status == 0) {
        nodes_suggest(ud, reply->meta, false);
    }
}

/* Any of the named hosts may be any of the nodes. */
static void on_hosts(void *ud, const struct seeds *seeds)
{
    struct finder *self = ud;
    self->round = NULL;
    for (const struct bus_peer *peer = NULL; next_node(self, &peer) != 0;) {
        for (size_t i = 0; i < seeds->count && bus_peer_link(peer) == NULL; i++) {
            if (seeds->items[i].port != 0) {
                bus_suggest_address(self->bus, bus_peer_node(peer), seeds->items[i].host,
                                    seeds->items[i].port, false);
            }
        }
    }
}

/* Nodes that shared this node's address are on this machine, whatever address it has now. */
static void suggest_this_machine(const struct finder *self, const struct cluster_node *own,
                                 const struct cluster_table *nodes)
{
    char hosts[INVITATION_HOSTS_MAX][CLUSTER_HOST_SIZE];
    (void) hosts_list(hosts); /* finds at least one address */
    for (size_t i = 0; nodes != NULL && i < nodes->node_count; i++) {
        if (strcmp(nodes->nodes[i].host, own->host) == 0) {
            bus_suggest_address(self->bus, nodes->nodes[i].node, hosts[0], 0, false);
        }
    }
}

void finder_look(struct finder *self, const struct cluster_node *own,
                 const struct cluster_table *nodes, bool has_leader)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_ADDRESSES};
    bool misses = false;
    for (const struct bus_peer *peer = NULL; next_node(self, &peer) != 0;) {
        misses = misses || bus_peer_link(peer) == NULL;
    }
    if (!misses) {
        return;
    }
    for (const struct bus_peer *peer = NULL; next_node(self, &peer) != 0;) {
        /* if this fails, it is asked again */
        (void) bus_request(bus_peer_link(peer), &out, ASK_MS, on_answer, self->bus, NULL);
    }
    suggest_this_machine(self, own, nodes);
    if (!has_leader && self->named.count != 0 && self->round == NULL) {
        self->round = seeds_ask(self->loop, &self->named, NULL, on_hosts, self);
    }
}

/* --- this node --- */

/* Are all nodes on this machine? Only then may they use the loopback interface. */
static bool is_one_machine(const struct cluster_node *own, const struct cluster_table *nodes)
{
    for (size_t i = 0; nodes != NULL && i < nodes->node_count; i++) {
        const char *host = nodes->nodes[i].host;
        if (strcmp(host, own->host) != 0 && !hosts_is_loopback(host)) {
            return false;
        }
    }
    return nodes != NULL;
}

bool finder_locate(const struct finder *self, struct cluster_node *own,
                   const struct cluster_table *nodes)
{
    char hosts[INVITATION_HOSTS_MAX][CLUSTER_HOST_SIZE];
    char found[CLUSTER_HOST_SIZE] = "";
    if (bus_next_node(self->bus, 0) == 0) {
        (void) hosts_list(hosts); /* finds at least one address */
        if (!hosts_is_loopback(hosts[0])) {
            memcpy(found, hosts[0], sizeof(found));
        }
    }
    /* The right address is the one from which this node reaches the others. */
    for (const struct bus_peer *peer = NULL; next_node(self, &peer) != 0;) {
        const struct bus_link *link = bus_peer_link(peer);
        uint16_t port = 0;
        char source[CLUSTER_HOST_SIZE];
        if (link == NULL && !hosts_is_loopback(own->host) && hosts_is_own(own->host)) {
            return false; /* that node may be the one that needs the present address */
        }
        if (link == NULL || !hosts_source(bus_link_address(link, &port), source)) {
            continue;
        }
        if (!hosts_is_loopback(source) && strcmp(source, own->host) == 0) {
            return false;
        }
        if (!hosts_is_loopback(source) ||
            (found[0] == '\0' && is_one_machine(own, nodes) && !hosts_is_own(own->host))) {
            memcpy(found, source, sizeof(found));
        }
    }
    if (found[0] == '\0' || strcmp(found, own->host) == 0) {
        return false;
    }
    memcpy(own->host, found, sizeof(found));
    return true;
}

/* --- life --- */

static void on_end(void *ud)
{
    struct finder *self = ud;
    seeds_cancel(&self->round);
}

struct finder *finder_new(struct owner *owner, struct loop *loop, struct bus *bus,
                          const char *seeds, const char *peers, uint16_t cluster_port)
{
    struct finder *self = OWNER_NEW(owner, struct finder);
    owner_on_end(owner, on_end, self);
    owner_timer(owner, &self->share, on_share, self);
    struct seeds more = {0};
    self->loop = loop;
    self->bus = bus;
    (void) seeds_read(peers, cluster_port, &self->named); /* cannot fail: it was checked */
    (void) seeds_read(seeds, cluster_port, &more);        /* cannot fail: it was checked */
    for (size_t i = 0; i < more.count && self->named.count < SEEDS_MAX; i++) {
        self->named.items[self->named.count++] = more.items[i];
    }
    return self;
}
