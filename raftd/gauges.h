/* gauges: raftd's numbers for monitoring, from the catalogue and the verdict on its health. */
#ifndef RAFTD_GAUGES_H
#define RAFTD_GAUGES_H

#include "common/base/buf.h"
#include "common/run/metrics.h"

struct raftd;

void gauges_add(struct metrics *metrics, struct raftd *raftd);
/* For daemon_program.put_metrics; `ud` is the raftd. */
void gauges_put_health(void *ud, struct buf *out);

#endif
