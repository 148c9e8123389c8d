/* daemon_report: writes the parts of a DaemonReport (report.proto). */
#ifndef COMMON_DAEMON_REPORT_H
#define COMMON_DAEMON_REPORT_H

#include "common/base/buf.h"
#include "common/bus/bus.h"
#include "common/daemon/status.h"
#include "common/wire/report.pb-c.h"

/* Append what every daemon reports: its state, and the daemons that it cannot reach. */
void daemon_report_write(const struct daemon_status *status, const struct bus *bus,
                         struct buf *out);
void daemon_report_unreachable(struct buf *out, uint32_t node, const char *daemon);
/* Append the problem if `number` is not 0. */
void daemon_report_problem(struct buf *out, Railgun__DaemonProblem__Kind kind, uint64_t number);
/* Append the problem if `cause` is not empty. */
void daemon_report_cause(struct buf *out, Railgun__DaemonProblem__Kind kind, const char *cause);

#endif
