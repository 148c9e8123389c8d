/* replicas: which streams have a replica on this node, and who may open it. */
#ifndef LOGD_CLUSTER_REPLICAS_H
#define LOGD_CLUSTER_REPLICAS_H

#include "common/base/uuid.h"
#include "common/replica/replica.h"

struct logd;
struct stream;

/* Read DATA_DIR/disk-id: 16 random bytes as text, written at the first start. Only the disk that
 * the catalogue names may begin a replica, because another one does not know what the replica has
 * voted and acknowledged. Returns 0, or an error that has been logged. */
int place_read_disk(struct logd *logd);
/* Give the directory a new ID. Returns 0 or an error of the file system. */
int place_new_disk(struct logd *logd);
/* A CatalogWatchOk says which disk this node had when a stream was created. A stream whose
 * catalogue entry names no disk begins only on that one: on another, it would use its offsets
 * again. Returns false if raftd does not know about this disk yet. Then open no such stream, and
 * ask again when the cluster knows the disk. */
bool place_take_disks(struct logd *logd, struct span watch_ok);

/* The incarnation of the stream's replica on this disk, also of a damaged one; 0: there is none. */
uint32_t place_incarnation(const struct stream *stream);

/* Open the stream's replica. It starts as a follower. Arguments and errors as
 * replica_open_member. */
int place_open(struct stream *stream, struct raft_id id, const struct replica_found *found,
               const struct raft_members *founders);

/* As in CatalogRepair. */
struct placed_repair {
    uint32_t incarnation; /* 0: the stream was never repaired */
    struct uuid sender_id;
    uint32_t count;
    uint64_t term;
    bool is_pending;
    bool is_fresh;
    bool with_store;
};

/* What the catalogue says about the replicas of a stream. */
struct placed {
    struct raft_members founders;     /* none: the only replica is on node 1, and always was */
    struct raft_members wanted;       /* the replicas that it should have */
    struct raft_members members;      /* those that are in its group, or may be soon */
    bool is_changed;                  /* the replicas were changed since it began */
    bool is_settled;                  /* the members are the wanted ones, and all vote */
    uint32_t incarnation;             /* the highest one that was given */
    uint32_t order[RAFT_MEMBERS_MAX]; /* the nodes of the wanted ones, as in the catalogue */
    struct raft_id own;               /* the replica that belongs to this disk; node 0: none */
    uint64_t ended_term;              /* the leader of this term must hand over */
    struct placed_repair repair;
};
/* Read a CatalogStream. `disk` is this node's disk. It is used to find ret_placed->own, and may be
 * NULL if the caller does not need that. */
void placed_read(struct span told, uint32_t node, const struct uuid *disk,
                 struct placed *ret_placed);

/* Has the catalogue given up this replica for good? */
bool placed_gives_up(const struct placed *placed, struct raft_id id);
/* Has this group members that a recovery of the catalogue has lost? Its leader must report them
 * before it adds a replica: placed_gives_up relies on that. */
bool placed_lacks(const struct placed *placed, const struct raft_members *group);

/* Where the catalogue places a stream. `told` is its CatalogStream, `node` this node's number. */
enum place {
    PLACE_ALONE,     /* the only replica is on this node, and always was */
    PLACE_MEMBER,    /* one of several replicas is on this node */
    PLACE_ELSEWHERE, /* no replica is on this node */
};
enum place place_of(struct span told, uint32_t node);
/* Unless PLACE_ELSEWHERE: open the replica, if it is not open. A new replica needs the disk that
 * the catalogue names. Returns false while that disk has data of earlier replicas: call it again. */
bool place_begin(struct stream *stream, struct span told, uint32_t node);
/* If the stream's only replica belongs on this node but cannot be used, answer the request with
 * cause and remedy, and return true. */
bool place_refuse(const struct stream *stream, uint64_t ticket);
/* If the stream no longer needs its replica on this disk, mark the replica for removal. Call
 * place_leave for each stream, before place_begin. After all streams of a message, call place_end,
 * which removes the marked replicas. While the cluster is on hold, only a repair removes a stopped
 * replica. */
enum place_next {
    PLACE_OPENS,        /* a replica may be opened */
    PLACE_OPENS_LATER,  /* the old replica is not removed yet: call it again */
    PLACE_STAYS_CLOSED, /* the catalogue has no replica for this disk newer than a removal */
};
enum place_next place_leave(struct logd *logd, struct span told, uint64_t log_group, uint32_t node);
void place_end(struct logd *logd);
/* For PLACE_ELSEWHERE: drop the chunks of a removed replica that a start has found again, so that
 * they keep no files. The list of removed replicas on this disk decides; the catalogue only tells
 * the stream's id. */
void place_clean(struct logd *logd, struct span id, uint64_t log_group);
/* The stream was deleted for good: remove its replica soon. */
void place_give_up(struct stream *stream);

#endif
