/* report: what logd tells raftd about its disk and its streams (report.proto). */
#ifndef LOGD_REPORT_H
#define LOGD_REPORT_H

#include "common/base/buf.h"
#include "common/run/metrics.h"

struct logd;

/* For daemon_program.report; `ud` is the logd. */
void report_write(void *ud, struct span ask, struct buf *out);

/* Add the numbers of replicas and leaders on this node. */
void report_add_gauges(struct metrics *metrics, struct logd *logd);

#endif
