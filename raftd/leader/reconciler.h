/* reconciler: on the catalogue's leader, makes a plan every second (plan.h) and proposes its
 * changes. The leaders of the streams carry them out (logd/cluster/regroup.h). Also saves how long
 * nodes were down, and removes those that are empty. @thread loop */
#ifndef RAFTD_LEADER_RECONCILER_H
#define RAFTD_LEADER_RECONCILER_H

#include "common/run/loop.h"
#include "common/run/owner.h"
#include "raftd/catalog/catalog.h"

struct raftd;
struct reconciler;

struct reconciler *reconciler_new(struct owner *owner, struct raftd *raftd, struct loop *loop);

/* This node has begun to lead the catalogue. */
void reconciler_lead(struct reconciler *self);
/* Accepts NULL. */
void reconciler_on_change(struct reconciler *self, const struct catalog_change *change);

/* Choose the nodes of a new stream. Chooses none if logd has not run on `count` nodes yet. */
void reconciler_found(struct reconciler *self, unsigned count,
                      struct catalog_replicas *ret_replicas);

/* A client waits for the removal of this node, and asks again in a moment. Returns how many of its
 * replicas can move. */
uint32_t reconciler_empty(struct reconciler *self, uint32_t node);

/* Append the fields of a ClusterPlan. */
void reconciler_write_plan(struct reconciler *self, struct buf *out);
/* Append the metrics, in Prometheus' format. Accepts NULL. */
void reconciler_put_metrics(const struct reconciler *self, struct buf *out);

#endif
