/* pace: does this disk lag, so that publishers would be better off with another leader? It does if
 * its syncs keep taking far longer than those of the other nodes, or very long by any measure. Only
 * quick syncs clear it again: a disk without work proves nothing. Reads no clock. */
#ifndef LOGD_CLUSTER_PACE_H
#define LOGD_CLUSTER_PACE_H

#include "common/store/journal.h"

enum { PACE_LOOK_MS = 1000 };

/* Zero at first. */
struct pace {
    uint64_t sync_us; /* of the last syncs, less what their bytes explain; 0: none lately */
    uint64_t slow_us; /* the last such time that was too long */
    bool lags;
    unsigned doubt; /* grows with each look that finds slow syncs */
    unsigned idle_looks;
    struct journal_stats before;
};

/* Call it every PACE_LOOK_MS. `others_us`: the usual sync_us of other nodes; 0: not known. */
void pace_look(struct pace *self, const struct journal_stats *stats, uint64_t others_us);

#endif
