/* decision: the state that the checks of one health_decide share. */
#ifndef RAFTD_HEALTH_DECISION_H
#define RAFTD_HEALTH_DECISION_H

#include "raftd/health/health.h"
#include "raftd/health/reasons.h"

enum health_wait {
    HEALTH_WAIT_LEADER,
    HEALTH_WAIT_FREEZE,
    HEALTH_WAIT_PROMOTE,
    HEALTH_WAIT_RESTORE,
    HEALTH_WAITS
};

struct decision {
    const struct health_input *input;
    const struct reports *reports;
    const struct health_memory *before;
    struct health_memory after;
    struct reasons *reasons;
    uint32_t leaderless;
    uint32_t incomplete;
    bool *is_catching_up;             /* for each report */
    uint32_t full[CLUSTER_NODES_MAX]; /* the nodes whose logd has a full disk */
    size_t full_count;
};

/* Remember that something is so for this group. Returns for how long it has been. */
uint64_t decision_lasted_ms(struct decision *self, enum health_wait wait, uint64_t group);

static inline struct reason about(enum reason_kind kind, uint32_t node)
{
    return (struct reason){.kind = kind, .state = HEALTH_DEGRADED, .node = node};
}

#endif
