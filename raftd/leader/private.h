/* What the parts of a plan share. */
#ifndef RAFTD_LEADER_PRIVATE_H
#define RAFTD_LEADER_PRIVATE_H

#include "common/wire/machines.h"
#include "raftd/leader/plan.h"

enum {
    PERCENT_TARGET = 80, /* of a disk */
    PERCENT_FULL = 85,
    PERCENT_URGENT = 95,
};

/* What a new replica needs. */
struct need {
    uint16_t others[CATALOG_REPLICAS_MAX]; /* the replicas that stay */
    unsigned other_count;
    uint16_t avoided; /* PLAN_NONE: none */
    uint16_t leader;  /* it sends the copy */
    uint64_t bytes;
    uint64_t uploaded_bytes; /* of these: an urgent copy needs no room for them */
    unsigned percent;        /* of its disk that the target may fill */
    bool is_urgent;          /* a node that has just come up is better than none */
    bool keeps_pair;         /* the machine of `avoided` may keep its number of replicas */
};

/* The first node on this node's machine. */
static inline size_t plan_machine(const struct plan *self, size_t node)
{
    return cluster_machine_index(node, self->nodes[node].machine);
}

/* --- loads.c --- */

/* Compute the results of all nodes. */
void loads_count(struct plan *self);
/* Count a stream's placement on its nodes (sign 1), or stop counting it (-1). */
void loads_put(struct plan *self, const struct plan_stream *stream, int sign);
/* Give a stream another placement. `source` loses its replica. */
void loads_change(struct plan *self, struct plan_stream *stream, const uint16_t *nodes,
                  unsigned count, uint16_t source);
/* How many replicas the stream should have now. An only replica can move between the nodes of one
 * or two machines. Such a move ends before the stream grows, or a source could get a sibling. */
unsigned plan_due(const struct plan *self, const struct plan_stream *stream);
bool plan_may_change(const struct plan *self);
/* `stream` may be NULL. */
void plan_wait(struct plan *self, enum plan_wait kind, const struct plan_stream *stream);
/* The given time, but at most repair_after. */
uint64_t plan_delay_ms(const struct plan *self, uint64_t ms);
bool plan_stays(const struct plan_node *node);
bool plan_is_full(const struct plan_node *node);
bool plan_is_cut(const struct plan *self, uint16_t node, uint16_t other);
/* A bit for each new replica of the placement that has no link with the stream's leader. */
unsigned plan_cut_off(const struct plan *self, const struct plan_stream *stream);

/* --- targets.c --- */

/* The need of a replica that takes the position `at` of the stream's placement. */
struct need target_need(const struct plan_stream *stream, unsigned at, unsigned percent);
bool target_fits(const struct plan *self, const struct need *need, uint16_t node);
/* The best node that fits; PLAN_NONE: there is none. */
uint16_t target_choose(struct plan *self, const struct need *need);
/* Is one of the other replicas on this node's machine? */
bool target_is_paired(const struct plan *self, const struct need *need, uint16_t node);
/* How many of the other replicas are in this node's zone. */
unsigned target_crowd(const struct plan *self, const struct need *need, uint16_t node);
/* How many partners this would add to nodes that have enough. */
unsigned target_strangers(const struct plan *self, const struct need *need, uint16_t node);
/* Has this node so much that streams with one replica should go to another machine? A few stay
 * together, because each machine that has some stops them when it is down. */
bool target_sheds_singles(const struct plan *self, const struct plan_node *node);

/* Put the node first that leads the fewest streams. */
void target_order(const struct plan *self, uint16_t *nodes, unsigned count);

/* --- balance.c --- */

/* May the replica at this position move, although it is intact and its node stays? */
bool balance_may_move(const struct plan *self, const struct plan_stream *stream, unsigned at);
/* Steps 4 and 5. */
void balance_all(struct plan *self);

#endif
