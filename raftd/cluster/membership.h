/* membership: this node's part in a cluster of several nodes: its identity, and sessions with the
 * others. On a node that is alone it does nothing and opens no port. */
#ifndef RAFTD_CLUSTER_MEMBERSHIP_H
#define RAFTD_CLUSTER_MEMBERSHIP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bus/bus.h"
#include "common/run/owner.h"
#include "raftd/catalog/catalog.h"

struct joining;
struct raftd;
struct membership;

struct membership_options {
    struct raftd *raftd;
    struct joining *joining;
    struct loop *loop;
    const char *data_dir;
    const char *run_dir;
    const char *reminder_dir; /* cluster.reminder_dir */
    uint16_t cluster_port;
    const char *advertise; /* address for other nodes; "": determined automatically */
    const char *zone;      /* cluster.zone */
    const char *machine;   /* cluster.machine */
    const char *seeds;     /* cluster.seeds */
    const char *peers;     /* cluster.peers */
    /* the identity in the data directory; NULL: this node is in no cluster */
    const struct cluster_identity *identity;
};

/* Returns 0, or an error after logging the reason. */
int membership_open(struct owner *owner, const struct membership_options *options,
                    struct membership **ret_membership);

/* `error` 0: there is a session with the raftd of `node`. Otherwise that raftd has refused it. */
void membership_on_session(struct membership *self, uint32_t node, int error);
/* Does `node` refuse this node's key? Then this node was removed from the cluster. */
bool membership_is_refused_by(const struct membership *self, uint32_t node);

/* Who this node is. Node 0: it is alone, and has no keys. */
const struct cluster_identity *membership_identity(const struct membership *self);
/* cluster.advertise; "": it is not set. */
const char *membership_advertised(const struct membership *self);
/* The same for cluster.machine. */
const char *membership_machine(const struct membership *self);
/* Open the cluster to others, if it is not open yet. Returns 0, or an error with a detail for
 * people. */
int membership_begin(struct membership *self, struct buf *detail);

/* The disk of this node's logd is known now. Only a logd with this disk may begin replicas here. */
void membership_set_disk(struct membership *self, const struct uuid *disk);

/* Where clients reach this node. */
void membership_set_client(struct membership *self, const char *address);
/* The same for the gateways' clients. NULL: unchanged; but `websocket` changes with `nats`. */
void membership_set_gateways(struct membership *self, const char *nats, const char *websocket,
                             const char *kafka, const char *amqp);
/* Copy the addresses of this node's gateways to `node`. */
void membership_get_gateways(const struct membership *self, struct cluster_node *node);

/* Any session has begun. Accepts NULL. */
void membership_share_addresses(struct membership *self);
/* Answer BUS_ADDRESSES. */
void membership_give_addresses(const struct membership *self, uint64_t ticket);

/* If this node's entry in the catalogue is out of date, correct it. */
void membership_announce(struct membership *self);
/* The nodes of the catalogue have changed. */
void membership_nodes_changed(struct membership *self);

/* Another node says that its address has changed. */
void membership_on_node(struct membership *self, uint32_t sender, struct span message);

/* When a session with another raftd begins, each tells the other which nodes there are. So a new
 * node, or one that was away for long, can reach the leader. */
void membership_greet(struct membership *self, struct bus_link *link);
void membership_on_greeting(struct membership *self, struct span changes);

#endif
