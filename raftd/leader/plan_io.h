/* plan_io: describes the catalogue and the reports of the nodes as the input of a plan, and the plan
 * as an answer for operators. */
#ifndef RAFTD_LEADER_PLAN_IO_H
#define RAFTD_LEADER_PLAN_IO_H

#include "raftd/catalog/catalog.h"
#include "raftd/health/reports.h"
#include "raftd/leader/plan.h"

/* Fill an empty plan. Its nodes have the order of the catalogue's table. `reports` may be NULL.
 * `now_us` is the wall clock. */
void plan_io_read(struct plan *plan, const struct catalog *catalog, const struct reports *reports,
                  uint64_t now_us);
/* Free all that a plan has, and make it empty. */
void plan_io_release(struct plan *plan);

/* Append the fields of a ClusterPlan (client.proto). */
void plan_io_write(const struct plan *plan, const struct catalog *catalog, struct buf *out);
/* Append a PlanWait which says that there is no plan yet, as a field of a ClusterPlan. */
void plan_io_write_none(struct buf *out);
const char *plan_io_wait_name(enum plan_wait kind); /* "no_target" */

#endif
