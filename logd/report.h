/* report: what logd tells raftd about its disk and its streams (report.proto). */
#ifndef LOGD_REPORT_H
#define LOGD_REPORT_H

#include "common/base/buf.h"
#include "common/run/metrics.h"

enum { REPORT_STEP_STREAMS = 128 };

struct logd;
struct reporter;

/* Gets logd's own fields of a DaemonReport. */
typedef void reporter_done_fn(void *ud, uint64_t ticket, struct span fields);
/* It ends with logd, and drops the reports that are not done. */
struct reporter *reporter_new(struct logd *logd, reporter_done_fn *done, void *ud);
/* Report on the streams that exist now. `ask` is a ReportAsk. The first step is taken at once, the
 * others as a chore. */
void reporter_begin(struct reporter *self, uint64_t ticket, struct span ask);

/* Add the numbers of replicas and leaders on this node. */
void report_add_gauges(struct metrics *metrics, struct logd *logd);

#endif
