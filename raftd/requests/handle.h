/* handle: the requests from the bus, in one file each. Each request is answered exactly once: at
 * once if nothing changes, else by its handle_*_reply when its command is applied. */
#ifndef RAFTD_REQUESTS_HANDLE_H
#define RAFTD_REQUESTS_HANDLE_H

#include <stdint.h>

#include "common/bus/bus.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "raftd/catalog/catalog.h"
#include "raftd/spec/ensure.h"

struct raftd;

/* Pass a request that only the leader answers to the function that handles it. */
void handle_request(struct raftd *self, const struct bus_message *message);

/* Answer with an error. `detail` may be NULL. */
void handle_refuse(struct raftd *self, uint64_t ticket, int error, const char *detail);
/* Answer with this message. Returns false if the sender is gone. */
bool handle_answer(struct raftd *self, uint64_t ticket, Railgun__BusType type, int status,
                   const ProtobufCMessage *message);

void handle_ensure(struct raftd *self, const struct bus_message *message);
void handle_ensure_reply(struct raftd *self, uint64_t ticket,
                         const struct ensure_decision *decision);

void handle_delete(struct raftd *self, const struct bus_message *message);
void handle_delete_reply(struct raftd *self, uint64_t ticket,
                         const struct catalog_outcome *outcome);

void handle_undelete(struct raftd *self, const struct bus_message *message);
void handle_undelete_reply(struct raftd *self, uint64_t ticket,
                           const struct catalog_outcome *outcome);

void handle_lock(struct raftd *self, const struct bus_message *message);
void handle_lock_reply(struct raftd *self, uint64_t ticket, const struct catalog_outcome *outcome);

void handle_register(struct raftd *self, const struct bus_message *message);
void handle_register_reply(struct raftd *self, uint64_t ticket, int error);

/* Handle a BUS_CATALOG_CLUSTER that is not simply passed to the leader. Returns false for
 * others. */
bool handle_cluster_here(struct raftd *self, const struct bus_link *link,
                         const struct bus_message *message);
void handle_status(struct raftd *self, const struct bus_message *message);
void handle_cluster(struct raftd *self, const struct bus_message *message);
/* Answer a BUS_CATALOG_CLUSTER with this ClusterOk. */
void handle_cluster_answer(struct raftd *self, uint64_t ticket, struct span meta);
void handle_cluster_reply(struct raftd *self, uint64_t ticket,
                          const struct catalog_outcome *outcome);

/* Returns 0, or ERR_NOT_FOUND with the reason in `detail`. */
int handle_find_node(const struct raftd *self, uint32_t number, struct buf *detail);
/* A BUS_CATALOG_CLUSTER that drains or removes a node. */
void handle_stop_node(struct raftd *self, const struct bus_message *message);
/* Returns an error if the request was not answered. */
int handle_undrain(struct raftd *self, const Railgun__Cluster *request, uint64_t ticket,
                   struct buf *detail);
/* Append the streams that nobody can use while this node is down, as fields of a ClusterOk. */
void drain_put_needed_by(struct raftd *self, uint32_t node, struct buf *out);

/* Returns false if there is no authority yet: the leader must make the first one. */
bool handle_sign(struct raftd *self, const struct bus_message *message);
/* A BUS_CATALOG_CLUSTER about authorities. */
void handle_authorities(struct raftd *self, const struct bus_message *message,
                        const Railgun__Cluster *request);

/* A BUS_CATALOG_CLUSTER about the object store. Returns an error if it was not answered. */
int handle_store(struct raftd *self, const Railgun__Cluster *request, uint64_t ticket,
                 struct buf *detail);

void handle_access(struct raftd *self, const struct bus_message *message);
void handle_access_reply(struct raftd *self, uint64_t ticket,
                         const struct catalog_outcome *outcome);

void handle_replicas(struct raftd *self, const struct bus_message *message);
/* Choose the nodes of a stream's replicas. Returns 0, or an error with the reason in `detail`. */
int handle_move(struct raftd *self, const Railgun__Cluster *request, uint64_t ticket,
                struct buf *detail);
/* A step of `stream repair`. Returns the same. */
int handle_repair(struct raftd *self, const Railgun__Cluster *request, uint64_t ticket,
                  struct buf *detail);
void handle_replicas_reply(struct raftd *self, uint64_t ticket,
                           const struct catalog_outcome *outcome);

void handle_roster(struct raftd *self, const struct bus_message *message);

/* Answer with the present revision. */
void handle_revision(struct raftd *self, uint64_t ticket);
void handle_watch(struct raftd *self, struct bus_link *link, const struct bus_message *message);

#endif
