/* clocks: the wall clocks of the nodes with which this logd shares streams. One of them may be
 * wrong, this node's too, so times come from the median. The nodes of a machine have one clock, and
 * count as one node. @thread loop */
#ifndef LOGD_BASE_CLOCKS_H
#define LOGD_BASE_CLOCKS_H

#include "common/base/span.h"
#include "common/raft/members.h"

struct clocks;
struct logd;

enum { CLOCKS_TOLERATED_S = 60 };

struct clocks *clocks_new(struct logd *logd);
/* Take the machines of the nodes from a ClusterTable. `own` is this node. */
void clocks_take_nodes(struct clocks *self, struct span nodes, uint32_t own);

/* The node's wall clock showed `real_us` at some moment between these two times of this node's
 * steady clock. Returns true if the node did not answer before. */
bool clocks_note(struct clocks *self, uint32_t node, uint64_t real_us, uint64_t from_us,
                 uint64_t until_us);
/* The node cannot be asked any more. */
void clocks_lose(struct clocks *self, uint32_t node);

/* How far this node's wall clock is ahead of the median of all nodes that answer; of two, the other
 * one counts. */
int64_t clocks_error_s(struct logd *logd);
/* The wall clock for what belongs to no group of replicas: the median of all nodes that answer, if
 * there are at least three, or else this node's. */
uint64_t clocks_real_us(struct logd *logd);
/* A date that most machines that answer have reached. 0: no other machine answers. */
uint64_t clocks_agreed_us(struct logd *logd);
/* Does any known clock differ noticeably from this node's? If not, this node's is the median. */
bool clocks_any_differs(struct logd *logd);

/* The median of the wall clocks of these members, or this node's if that is nearly the same. Of an
 * even number, the one of the two middle clocks counts that is nearer to `expected_us`. */
uint64_t clocks_median_us(struct logd *logd, const struct raft_members *members,
                          uint64_t expected_us);

/* Another clock is known only within the round trip of a message. Of an even number of clocks, two
 * are in the middle. */
struct clocks_middle {
    uint64_t reached_us; /* the lower one shows at least this, */
    uint64_t lower_us;   /* and at most this */
    uint64_t upper_us;   /* the upper one shows at most this */
};
/* The middle clocks of the voters' machines, as exactly as they are known. If these disagree, or
 * there is only one machine, other nodes help. Returns false until most voters were heard. */
bool clocks_find_middle(struct logd *logd, const struct raft_members *members,
                        struct clocks_middle *ret_middle);

#endif
