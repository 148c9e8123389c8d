/* core: the state of the daemon, for base/raftd.c and the files directly in raftd/. All other
 * parts use the functions of raftd.h. */
#ifndef RAFTD_BASE_CORE_H
#define RAFTD_BASE_CORE_H

#include "common/daemon/witness.h"
#include "common/run/loop.h"
#include "raftd/base/conf.h"
#include "raftd/base/raftd.h"
#include "raftd/catalog/recovery.h"
#include "raftd/catalog/release.h"

struct raftd {
    struct daemon_context *context;
    const struct raftd_conf *conf;
    struct recovery parts; /* catalogue, database and log */
    struct owner *owner;   /* ends most other parts, after the bus was closed */
    struct catalog_release release;
    struct watch *watch;
    struct asks *asks;
    struct changes *changes;
    struct wheel_timer answer_timer; /* runs while answers wait to be logged */
    uint64_t proposed_index;         /* of the command that was proposed last */
    struct wheel_timer level_timer;  /* runs while the level is old */
    struct barrier *barrier;
    struct steady *steady;
    bool has_replayed_deletion; /* at the start, before the clock was open */
    struct reaper *reaper;
    struct room_maker *room_maker;
    struct reconciler *reconciler;
    struct belonging *belonging;
    struct joining *joining;
    struct membership *membership;
    struct leader *leader;
    struct quorum *quorum;
    enum witness_verdict (*old_copy)(const struct quorum *quorum); /* see quorum_old_copy */
    struct generation *generation;
    struct resign *resign;
    struct authorities *authorities;
    struct claim *claim;
    struct survey *survey;
    struct secret *secret;
    struct forming *forming;          /* this node still looks for its cluster; nothing else runs */
    struct cluster_identity identity; /* valid if has_identity */
    bool has_identity;
    bool is_bound; /* the daemons of this node can connect */
    struct loop_fd *log_fd;
    struct wheel_timer commit_timer; /* runs while the database is behind */
    uint64_t checkpoint_due_ms;
    uint64_t *ensures;
    uint64_t *commands;
    bool is_draining;
    uint64_t hand_over_until_ms; /* while draining: when to stop trying to hand over the lead */
    bool is_failed;              /* a write to the log has failed */
};

/* Create `changes`, after the catalogue was loaded. */
void raftd_open_changes(struct raftd *self);
/* Let the daemons of this node connect. Returns 0, or an error that has been logged. */
int raftd_bind(struct raftd *self);

#endif
