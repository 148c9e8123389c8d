/* cluster_lib: three complete logds in this process, each as on a node of its own, with real
 * sessions between them. The test plays frontd and raftd of each. */
#ifndef TESTS_UNIT_LOGD_CLUSTER_LIB_H
#define TESTS_UNIT_LOGD_CLUSTER_LIB_H

#include <stdatomic.h>

#include "common/bus/nodes.h"
#include "tests/unit/logd/node_lib.h"

enum {
    TRIO = 3,
    TRIO_NODES_MAX = 6,
    TRIO_STREAM = 2000, /* a stream with a replica on each node */
    TRIO_INCARNATIONS = 32,
    TRIO_MEMBERS_MAX = 8, /* the most members that the catalogue lists, as in raftd */
};

struct trio_node {
    struct node node;
    struct bus_identity identity;
    uint16_t cluster_port;
    struct uuid disk;
    struct fs_ops ops;
    _Atomic int64_t writes_left; /* how many writes succeed before the process dies */
    bool runs;
    struct wheel_timer read_rate;
};

/* What the catalogue says about the stream's replicas. All fields are 0 if it says nothing. */
struct trio_replicas {
    struct raft_members wanted;
    struct raft_members members;
    unsigned members_max;
    struct uuid disks[TRIO_NODES_MAX][TRIO_INCARNATIONS];
    uint64_t report;
    uint32_t incarnation; /* the highest one that was given */
    bool is_settled;
};

struct trio {
    struct trio_node nodes[TRIO_NODES_MAX];
    unsigned count;     /* with more than three, node N shares its machine with node N + 3 */
    bool is_single;     /* the stream begins with one replica, on the first node */
    bool has_ids;       /* the stream remembers message IDs */
    uint64_t restoring; /* version in which the stream is being restored; 0: never */
    uint64_t version;   /* 0: 1 */
    uint32_t level;     /* 0: 6 */
    struct trio_replicas replicas;
    unsigned reports; /* from leaders to the catalogue */
    bool is_deleted;
};

/* Make the folders of three nodes. Their options can be changed before trio_open. */
void trio_init(struct trio *self);
void trio_init_nodes(struct trio *self, unsigned count);
/* Start the nodes, with the stream in their catalogue. */
void trio_open(struct trio *self);
void trio_begin(struct trio *self); /* trio_init and trio_open */
void trio_end(struct trio *self);
void trio_start(struct trio *self, unsigned number);
/* Kill a node's logd after this many more writes to its journal. */
void trio_kill(struct trio *self, unsigned number, unsigned writes);

/* trio_place changes the replicas in the catalogue: `incarnations` has the incarnation on each
 * node, or 0 for no replica. trio_settle waits until the leader has made these replicas the
 * members. */
void trio_place(struct trio *self, const uint32_t *incarnations);
void trio_settle(struct trio *self);
void trio_tell(struct trio *self, unsigned number); /* tell one node what the catalogue says */
void trio_tell_all(struct trio *self);
void trio_delete(struct trio *self); /* the catalogue deletes the stream for good */

void trio_turn(void *ud); /* runs one turn of all nodes */
void trio_run_until(struct trio *self, node_until_fn *is_true, void *ud);
/* Let a node save its state in its database. */
void trio_save(struct trio *self, unsigned number);
/* Wait for a leader of the stream. Returns its index. */
unsigned trio_leader(struct trio *self);
/* Publish to the leader, and repeat it if the leader has changed. Returns the base offset. */
uint64_t trio_publish(struct trio *self, uint64_t first, uint32_t count);
/* Check the records [1, to) at the leader; see node_check_records. */
void trio_check_records(struct trio *self, uint64_t to);
/* Wait until all running nodes have applied the same entries, and compare their state. */
void trio_agree(struct trio *self);

/* Start the node again, with a raftd that knows what the catalogue says now. */
void trio_restart(struct trio *trio, unsigned number);

#endif
