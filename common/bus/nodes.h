/* bus_nodes: sessions with the daemons of other nodes, over TCP. They work like sessions within the
 * node (bus.h).
 *
 * Each node has a number and a key pair (keys.h). Every connection is encrypted and authenticated
 * with CURVE: only known nodes can connect, and HELLO must name the node that the key belongs to.
 * So nothing a stranger sends reaches a handler.
 *
 * A killed process is noticed within milliseconds, one that hangs or is cut off within 3 s.
 *
 * @thread the loop's own */
#ifndef COMMON_BUS_NODES_H
#define COMMON_BUS_NODES_H

#include "common/bus/bus.h"

enum { BUS_KEY_SIZE = 32 };

/* How other nodes know this node. Until it is set, the bus is local only. */
struct bus_identity {
    uint32_t node; /* > 0 */
    uint8_t public_key[BUS_KEY_SIZE];
    uint8_t secret_key[BUS_KEY_SIZE];
};
/* Returns 0, also if this identity is set already; ERR_IMMUTABLE if another one is; or ERR_IO. */
int bus_set_identity(struct bus *self, const struct bus_identity *identity);

/* The port of a daemon: raftd-0 at cluster_port, logd-0 at +1, routerd-i at +20+i, frontd-i at
 * +40+i (i < 16). Port +2 is for nodes that want to join. Returns 0 for other daemons and for ports
 * above 65535. */
uint16_t bus_port(uint16_t cluster_port, const char *daemon);
/* Listen for known nodes at this daemon's port, on all addresses. Needs an identity. Returns 0,
 * also if it listens there already; ERR_LOCKED if another process has the port; or ERR_IO.
 * `is_local`: only at 127.0.0.1. */
int bus_listen(struct bus *self, uint16_t cluster_port, bool is_local);

struct bus_node {
    uint32_t node;
    uint8_t public_key[BUS_KEY_SIZE];
    const char *host; /* a name, an IPv4 or an IPv6 address; copied */
    uint16_t cluster_port;
};
/* Add a node, or change its key or address. A new key ends its sessions; a new address is used from
 * the next connection on. This node itself is ignored. Returns ERR_BAD_REQUEST for number 0, a
 * missing host, or the key of another node. */
int bus_know_node(struct bus *self, const struct bus_node *node);
/* End all sessions with this node and refuse it from now on. */
void bus_forget_node(struct bus *self, uint32_t node);

/* The catalogue has given out all numbers below `next`. Nodes with such a number that are not known
 * were removed. */
void bus_set_next_node(struct bus *self, uint32_t next);
bool bus_node_is_removed(const struct bus *self, uint32_t node);
uint32_t bus_own_node(const struct bus *self); /* 0: no identity */

/* A known node may be at this address, too: it is tried when the node's own address fails. A wrong
 * one does no harm, because only the node has its key. `cluster_port` 0: as known. `is_likely`: try
 * it at once, and forget the last likely one. Suggestions end when the node gets a new address. */
void bus_suggest_address(struct bus *self, uint32_t node, const char *host, uint16_t cluster_port,
                         bool is_likely);
/* If the other node has opened this session, suggest the address from which it came. */
void bus_link_adopt_address(const struct bus_link *link);
/* The IP address at which this process has reached the other node. Returns NULL if that node has
 * opened the session. Valid until the session ends. */
const char *bus_link_address(const struct bus_link *link, uint16_t *ret_cluster_port);

/* The known node with the next higher number; 0: there is none. */
uint32_t bus_next_node(const struct bus *self, uint32_t after);

/* Like bus_connect, to a daemon of any node; 0 is this node. The peer waits until the other node is
 * known and this one has an identity. */
struct bus_peer *bus_connect_node(struct bus *self, uint32_t node, const char *daemon);
/* The peer for this daemon of another node. Returns NULL if there is none, or it rests. */
struct bus_peer *bus_peer_find(const struct bus *self, uint32_t node, const char *daemon);
/* End the session with this daemon of another node, and do not connect until bus_connect_node is
 * called for it again. The peer stays valid. Accepts NULL. */
void bus_peer_rest(struct bus_peer *peer);
/* The session that this daemon of another node has opened to us; NULL: there is none. */
struct bus_link *bus_accepted_link(const struct bus *self, uint32_t node, const char *daemon);
/* While `daemon` is not NULL, all other daemons of other nodes are told to try again in a moment.
 * The name is borrowed. */
void bus_admit_only(struct bus *self, const char *daemon);
/* All bytes that were sent in this session, replies too. */
uint64_t bus_link_sent_bytes(const struct bus_link *link);
/* Returns the node at the other end; 0: this node. */
uint32_t bus_link_node(const struct bus_link *link);
uint32_t bus_peer_node(const struct bus_peer *peer);

#endif
