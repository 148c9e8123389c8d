/* cluster_storm: three nodes, each with a network, a disk and a clock of its own, that programs use
 * while faults come and go. Needs root.
 *
 *   cluster_storm.c          the nodes and the programs
 *   cluster_storm_faults.c   the faults, and what an operator is told during them
 *   cluster_storm_catalog.c  changes of the catalogue during a fault
 *   cluster_storm_disasters.c  lost objects and lost majorities, which an operator mends */
#ifndef TESTS_SYSTEM_LIB_CLUSTER_STORM_H
#define TESTS_SYSTEM_LIB_CLUSTER_STORM_H

#include "common/base/rand.h"
#include "tests/system/lib/cluster.h"

enum { STORM_NODES = 3, STORM_LOADS = 2 };

enum fault {
    NO_FAULT,
    CUT_OFF,   /* the node and the others lose all packets to each other */
    STILL,     /* all daemons of the node are stopped, and continue later */
    FULL_DISK, /* the node's disk is full */
    CRASHED,   /* all daemons of the node are killed */
    PARTED, /* the node and the next one lose their packets to each other; the third reaches both */
    SLOW_DISK, /* the node's disk is slow */
    MUTE,      /* the node's packets are lost, but it gets those of the others */
    SLOW,      /* the node can send only little */
    DEAF,      /* packets to the node are lost, but the others get those that it sends */
    ONE_WAY,   /* only packets from the node to the next one are lost */
    /* one daemon is stopped, and continues later */
    RAFTD_HANGS,
    LOGD_HANGS,
    FRONTD_HANGS,
    ROUTERD_HANGS,
    /* The following ones need a cluster without another fault. */
    DRAINED,     /* the node is drained and stopped */
    LOGD_WIPED,  /* the node crashes, and returns without the data of logd */
    REPLACED,    /* the node crashes, is removed, and joins again with an empty disk */
    OLD_COPY,    /* the node crashes, and returns with an old copy of its disk */
    OLD_WITNESS, /* the same, and at first it meets only a node that has missed records, too */
    DAMAGED,     /* the node crashes, and one of its files is damaged, cut short or deleted */
    FAULTS,
};

struct storm {
    struct cluster cluster;
    struct prng prng;
    struct node *nodes[STORM_NODES];
    unsigned numbers[STORM_NODES]; /* a node that is replaced gets a new one */
    struct history *histories[STORM_LOADS];
    struct load *loads[STORM_LOADS];
    struct sync_consumer *consumers[STORM_NODES];
    struct packer *packer;
    struct pipeline *pipeline;
    unsigned probes; /* how many streams were made for changes of the catalogue */
};

/* Start the nodes and the programs. Publishers wait `pause_us` between two batches. Returns false,
 * and says why, if this machine does not allow it. */
bool storm_begin(struct storm *self, uint64_t seed, unsigned pause_us);
/* Stop everything. The test fails if a program saw something wrong, or replicas differ. */
void storm_end(struct storm *self);
void storm_wait_for_progress(struct storm *self);
/* Wait until all nodes say `ok`. */
void storm_wait_ok(struct storm *self);
/* Ask a node for its number. */
void storm_learn_number(struct storm *self, int node);
/* Write a line with the time to the output of the test. */
__attribute__((format(printf, 1, 2))) void storm_tell(const char *format, ...);
/* Like cluster_shell, but the test fails if the exit code is not 0. */
#define STORM_MUST(self, node, ...)                                                                \
    storm_expect_success((self), cluster_shell(&(self)->cluster, (node), __VA_ARGS__), __FILE__,   \
                         __LINE__)
void storm_expect_success(struct storm *self, int code, const char *file, int line);

/* --- faults --- */

/* Both accept NO_FAULT. */
void fault_begin(struct storm *self, enum fault fault, int node);
void fault_end(struct storm *self, enum fault fault, int node);
/* Set the clock of some node. It is wrong until it is set again. */
void fault_set_some_clock(struct storm *self);
/* Returns a node that reaches the catalogue's majority and all leaders during this fault. */
int fault_spared_node(int node);
/* Wait until every node has noticed the fault. */
void fault_wait_noticed(struct storm *self, enum fault fault, int node);
/* After fault_wait_noticed: no node may say `ok` while the fault lasts. */
void fault_check_health(struct storm *self, enum fault fault, int node);
/* After fault_wait_noticed: if the fault has left two replicas, an operator who tries to drain or
 * remove one of them must be stopped. */
void fault_check_operator(struct storm *self, enum fault fault, int node);

/* --- disasters, in a cluster without another fault --- */

void disaster_set_store(struct storm *self);
/* Remove objects from the store, and have them uploaded again through this node. */
void disaster_lose_objects(struct storm *self, int node);
/* The other two nodes lose the disks of logd, which needs `stream repair`; or everything, which
 * needs `cluster recover`, too. */
void disaster_lose_majority(struct storm *self, int survivor, bool with_catalog);

/* --- changes of the catalogue: one that was answered with OK is in effect on all nodes --- */

enum change { RAISED_LIMIT, REPLACED_STREAM, NEW_GROUP, NEW_FENCE, CHANGES };

struct probe {
    enum change change;
    char stream[32];
    bool is_confirmed;           /* the change was answered with OK */
    bool is_stored[STORM_NODES]; /* the publish through this node was acknowledged afterwards */
};

/* Before the fault: make a stream that this node leads. */
void probe_prepare(struct probe *self, struct storm *storm, enum change change, int leader);
/* During the fault: change the stream through this node, then publish through all nodes. */
void probe_change(struct probe *self, struct storm *storm, int node);
/* After the fault: the test fails if an acknowledged record is missing. */
void probe_check(const struct probe *self, struct storm *storm);

#endif
