/* handle: the requests from the bus, in one file each. Each request is answered exactly once: by
 * its handler if nothing changes, else by handle_applied when its command is applied. */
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
        Railgun__CatalogErase *erase;
        Railgun__CatalogLock *lock;
        Railgun__CatalogReplicas *replicas;
        Railgun__CatalogUndelete *undelete;
        Railgun__Cluster *cluster;
    };
};

/* Returns 0 if the request was answered, or will be. An error is sent to the requester. */
typedef int handle_fn(struct raftd *self, struct call *call);

/* What a request changes, as in struct change_request. */
struct subjects {
    struct buf changed;
    struct buf conditions;
    bool keeps_result;
};
/* Fill a zeroed struct. The caller releases the buffers. */
void subjects_find(struct subjects *self, const struct bus_message *request);

/* Decode a request, and pass it to its handler. */
void handle_request(struct raftd *self, const struct bus_message *message);
/* Answer the request whose command was applied. */
void handle_applied(struct raftd *self, uint64_t ticket, const struct catalog_outcome *outcome);
/* Answer a request that needs no command, with the outcome that a command would have. */
void handle_unchanged(struct raftd *self, uint64_t ticket, struct catalog_outcome outcome);

/* Note the reason, and return the error. */
int call_refuse(struct call *self, int error, const char *reason);
/* Answer with an error. `detail` may be NULL. */
void handle_refuse(struct raftd *self, uint64_t ticket, int error, const char *detail);

handle_fn handle_access;
handle_fn handle_cluster;
handle_fn handle_delete;
handle_fn handle_ensure;
handle_fn handle_ensure_all;
handle_fn handle_erase;
handle_fn handle_erasures;
handle_fn handle_lock;
handle_fn handle_replicas;
handle_fn handle_roster;
handle_fn handle_sign; /* only the leader may make the first authority */
handle_fn handle_undelete;
void handle_watch(struct raftd *self, struct bus_link *link, const struct bus_message *message);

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

#endif
