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

/* A decoded request. It lives until its handler returns. */
struct call {
    const struct bus_message *message;
    uint64_t ticket;
    struct buf detail; /* the reason for an error; may stay empty */
    union {            /* as the table in handle.c says */
        ProtobufCMessage *decoded;
        Railgun__Access *access;
        Railgun__CatalogDelete *delete_;
        Railgun__CatalogEnsure *ensure;
        Railgun__CatalogLock *lock;
        Railgun__CatalogReplicas *replicas;
        Railgun__CatalogUndelete *undelete;
        Railgun__Cluster *cluster;
    };
};

/* Returns 0 if the request was answered, or will be. An error is sent to the requester. */
typedef int handle_fn(struct raftd *self, struct call *call);
/* Answers the request whose command was applied. */
typedef void handle_reply_fn(struct raftd *self, uint64_t ticket,
                             const struct catalog_outcome *outcome);

/* Decode a request, and pass it to its handler. */
void handle_request(struct raftd *self, const struct bus_message *message);
/* Pass an outcome to its handle_*_reply. */
handle_reply_fn handle_outcome;

/* Note the reason, and return the error. */
int call_refuse(struct call *self, int error, const char *reason);
/* Answer with an error. `detail` may be NULL. */
void handle_refuse(struct raftd *self, uint64_t ticket, int error, const char *detail);

handle_fn handle_access;
handle_fn handle_cluster;
handle_fn handle_delete;
handle_fn handle_ensure;
handle_fn handle_ensure_all;
handle_fn handle_lock;
handle_fn handle_replicas;
handle_fn handle_roster;
handle_fn handle_sign; /* only the leader may make the first authority */
handle_fn handle_undelete;
void handle_watch(struct raftd *self, struct bus_link *link, const struct bus_message *message);

/* These two also answer if the command has failed. */
handle_reply_fn handle_cluster_reply;
void handle_ensure_reply(struct raftd *self, uint64_t ticket,
                         const struct ensure_decision *decision);
handle_reply_fn handle_delete_reply;
handle_reply_fn handle_ensure_all_reply;
handle_reply_fn handle_lock_reply;
handle_reply_fn handle_undelete_reply;
void handle_access_reply(struct raftd *self, uint64_t ticket);
void handle_mode_reply(struct raftd *self, uint64_t ticket);

/* --- the operations of BUS_CATALOG_CLUSTER; their table is in cluster.c --- */

handle_fn handle_status;
handle_fn handle_stop_node;
handle_fn handle_undrain;
handle_fn handle_move;
handle_fn handle_step_down;
handle_fn handle_repair;
handle_fn handle_upgrade;
handle_fn handle_hold;
handle_fn handle_mirror_report;
handle_fn handle_resume;
handle_fn handle_authorities;
handle_fn handle_add_authority;
handle_fn handle_retire_authority;
handle_fn handle_store;
handle_fn handle_set_store;
handle_fn handle_unset_store;
handle_fn handle_check_store;
handle_fn handle_store_objects;
handle_fn handle_rotate_key;
handle_fn handle_note_restore;

/* May a node answer this operation itself, if the catalogue has no leader? */
bool handle_cluster_only_reads(uint32_t op);
/* Answer a BUS_CATALOG_CLUSTER with this ClusterOk. */
void handle_cluster_answer(struct raftd *self, uint64_t ticket, struct span meta);
/* Append the streams that nobody can use while this node is down, as fields of a ClusterOk. */
void drain_put_needed_by(struct raftd *self, uint32_t node, struct buf *out);

#endif
