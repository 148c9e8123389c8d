/* nodes: several processes with one replica each of the same group, in one test: real journals,
 * virtual time, a network that the test controls. What they apply is compared. */
#ifndef TESTS_UNIT_COMMON_REPLICA_NODES_H
#define TESTS_UNIT_COMMON_REPLICA_NODES_H

#include "common/base/rand.h"
#include "common/replica/replica.h"

enum {
    NODES = 4,
    NODES_GROUP = 9,
    NODES_ENTRIES = 20000,
    NODES_MESSAGES = 4096,
    NODES_IDLE_US = 200000, /* after this time without work, replicas sleep */
};

struct node_state { /* the state machine: all values so far */
    uint64_t index;
    uint64_t count;
    uint64_t hash;
};

struct node {
    struct nodes *nodes;
    unsigned number;
    char dir[200];
    struct fs_ops ops;
    _Atomic int64_t writes_left; /* how many writes succeed before the process dies */
    struct journal *journal;     /* NULL: the node does not run */
    struct replica_set *set;
    struct replica *replica;
    struct raft_id id;
    struct replica_found found;
    struct node_state state;
    struct node_state saved; /* the saved state, which survives the process */
    bool leads;
    uint64_t behind; /* the node must copy a state with at least this index; 0: none */
    uint64_t cuts;
    uint64_t restores;
};

struct nodes {
    struct prng prng;
    raft_time now;
    struct node node[NODES + 1]; /* [0] is unused */
    bool cut[NODES + 1];         /* neither sends nor receives */
    bool drops_large[NODES + 1]; /* receives no message with entries */
    bool sends_small[NODES + 1]; /* its messages with entries are lost */
    struct {
        uint32_t to;
        uint32_t from;
        struct payload *bytes;
    } message[NODES_MESSAGES];
    unsigned message_count;
    unsigned loss;  /* lost messages per thousand */
    uint64_t sent;  /* all messages except heartbeats between nodes */
    uint64_t beats; /* heartbeats between nodes */
    uint64_t epoch;
    /* the value first applied at each index; 0: an entry of the core */
    uint64_t value_at[NODES_ENTRIES];
    uint64_t last;
    uint64_t next_value;
    size_t large_bytes; /* not 0: the size of each proposed entry */
    uint64_t queue_bytes_max;
};

struct nodes *nodes_new(uint64_t seed);
void nodes_free(struct nodes **self);
/* Create the group with members 1..count. */
void nodes_found(struct nodes *self, unsigned count);
/* Open the replica in the node's journal. `is_alone`: the group has no other member. `founders`:
 * the first members; NULL: a restart, or a new member that waits for the leader. */
void node_open(struct nodes *self, unsigned number, bool is_alone,
               const struct raft_members *founders);
/* Kill the process after this many more writes to its disk. */
void node_kill(struct nodes *self, unsigned number, unsigned writes);
void nodes_step(struct nodes *self);
void nodes_run(struct nodes *self, raft_time us);
/* returns 0 if no node leads */
unsigned nodes_leader(const struct nodes *self);
unsigned nodes_wait_leader(struct nodes *self);
/* returns 0 with the index, or an error */
int node_propose(struct nodes *self, unsigned number, uint64_t *ret_index);
/* Propose to the leader until this many more values are applied there. */
void nodes_put(struct nodes *self, unsigned count);
/* Change the members step by step, and wait until it is done. */
void nodes_change(struct nodes *self, const unsigned *numbers, unsigned count);
/* Check that all running replicas have applied the same entries up to the last one. */
void nodes_agree(struct nodes *self);

#endif
