/* router: hosts (examples/raft/host.h) of one group in one process, with memory storages, virtual
 * time and a network that can be cut. Its tests cover the interface of a host: requests and their
 * answers, members, metrics, restarts. (cluster.h tests the core message by message.) */
#ifndef TESTS_UNIT_COMMON_RAFT_ROUTER_H
#define TESTS_UNIT_COMMON_RAFT_ROUTER_H

#include "common/base/buf.h"
#include "examples/raft/host.h"
#include "examples/raft/memory.h"

enum { ROUTER_NODES = 8 }; /* numbered from 1 */

struct router_node {
    struct router *router;
    uint32_t number;
    struct raft_memory *memory;
    struct raft_host *host; /* NULL: not running */
    /* the state machine: the number of applied entries, and a hash of them in order */
    uint64_t count;
    uint64_t hash;
    raft_index last;     /* the last entry that was applied or restored */
    uint64_t applies;    /* calls of apply since the start */
    unsigned restores;   /* calls of the callback `restore` */
    unsigned changes;    /* calls of the callback `changed` */
    int apply_result;    /* what the application returns for every entry */
    bool snapshot_fails; /* the application cannot make a snapshot now */
    struct raft_host_metrics watched;
};

struct packet;

struct router {
    raft_time now;
    struct router_node node[ROUTER_NODES];
    struct packet *head;
    struct packet **tail;
    bool isolated[ROUTER_NODES];
    bool deaf[ROUTER_NODES]; /* sends, but does not receive */
    uint64_t packets;        /* number of sent packets */
    uint64_t types[RAFT_MESSAGE_TYPE_COUNT];
    uint64_t token; /* the token of the last READ */
    void (*configure)(struct raft_host_options *options);
};

/* A request and its result. */
struct answer {
    unsigned calls;
    int error;
    raft_index index;
    char response[32];
    char payload[32];
    struct raft_id leader;
};

struct router *router_new(unsigned count, void (*configure)(struct raft_host_options *options));
void router_free(struct router **self);
void router_start(struct router *self, uint32_t node); /* start a node, also after router_stop */
void router_close(struct router *self, uint32_t node);
void router_stop(struct router *self, uint32_t node); /* the node keeps its disk */
static inline struct raft_members router_members(const uint32_t *nodes, unsigned count)
{
    struct raft_members members = {0};
    for (unsigned i = 0; i < count; i++) {
        (void) raft_members_put(&members, (struct raft_id){nodes[i], 1}, RAFT_VOTER, 1);
    }
    return members;
}
#define ROUTER_MEMBERS(...)                                                                        \
    router_members((const uint32_t[]){__VA_ARGS__},                                                \
                   sizeof((const uint32_t[]){__VA_ARGS__}) / sizeof(uint32_t))
/* Initialize nodes 1..count in parallel. Returns the leader. */
uint32_t router_form(struct router *self, unsigned count);

/* Deliver messages and run turns until nothing happens any more. No time passes. */
void router_settle(struct router *self);
void router_run(struct router *self, raft_time us);
uint32_t router_leader(const struct router *self); /* the leader with the highest term, or 0 */
uint32_t router_wait_leader(struct router *self);
struct raft_host_metrics router_metrics(const struct router *self, uint32_t node);

void router_answer(void *ud, const struct raft_host_outcome *outcome); /* a raft_host_done */
int router_write(struct router *self, uint32_t node, const char *text, struct answer *answer);
/* Write `count` entries through the leader. All must succeed. */
void router_fill(struct router *self, unsigned count);
/* Change the members through the leader, and wait until it is done. */
void router_change(struct router *self, const struct raft_members *target);
/* Check that this node has neither received nor sent anything. */
void router_expect_pristine(const struct router *self, uint32_t node);
/* Check that nodes 1..count run and agree: the same term, the same last, committed and applied
 * entry, the same state machine and members, no joint phase, and one leader. */
void router_expect_stable(struct router *self, unsigned count, raft_term term, raft_index last);

/* Options for router_new: a snapshot after ten entries, and no entry is kept. */
void router_small_logs(struct raft_host_options *options);

#endif
