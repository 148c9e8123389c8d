/* erasures: what the nodes' reports say about the cluster's erasures (docs/internals/erasure.md).
 * Reads no clock, and sends nothing. */
#ifndef RAFTD_HEALTH_ERASURES_H
#define RAFTD_HEALTH_ERASURES_H

#include "raftd/health/decision.h"

/* The number up to which every node has finished; 0 if a node has not said so. It is never above
 * the catalogue's newest erasure. */
uint64_t erasures_finished(const struct catalog *catalog, const struct reports *reports);
/* When the oldest open erasure is overdue; 0: none is open. */
uint64_t erasures_due_us(const struct cluster_mode *mode);
bool erasures_are_overdue(const struct cluster_mode *mode, uint64_t now_us);
/* Has a logd lately been unable to deliver outputs to this log group? */
bool erasures_target_refuses(const struct reports *reports, uint64_t log_group);

/* Append the fields of an ErasuresOk. Streams are named "namespace/name". */
void erasures_write(const struct catalog *catalog, const struct reports *reports, struct buf *out);
/* Add a reason for each place that an overdue erasure waits for. */
void erasures_check(struct decision *decision);

#endif
