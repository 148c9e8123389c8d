/* mesh_metrics: what a daemon shows about the mesh. */
#ifndef COMMON_DAEMON_MESH_METRICS_H
#define COMMON_DAEMON_MESH_METRICS_H

#include "common/base/buf.h"
#include "common/bus/bus.h"
#include "common/run/metrics.h"

/* Add the sums. Borrows the bus. Does nothing in daemons that never join the mesh. */
void mesh_metrics_add(struct metrics *metrics, struct bus *bus, const char *name);
/* Append one line for each link and each relayed session that this daemon has opened,
 * as text for Prometheus. */
void mesh_metrics_put(const struct bus *bus, struct buf *out);

#endif
