/* long_report: for a daemon whose DaemonReport takes more than one turn. It uses these functions of
 * daemon.c instead of daemon_program.report. */
#ifndef COMMON_DAEMON_LONG_REPORT_H
#define COMMON_DAEMON_LONG_REPORT_H

#include <stdint.h>

#include "common/base/span.h"

struct daemon_context;

/* Borrows `ask`, a ReportAsk. Must lead to one call of daemon_end_report. */
typedef void daemon_begin_report_fn(void *ud, uint64_t ticket, struct span ask);
void daemon_use_long_reports(struct daemon_context *context, daemon_begin_report_fn *begin,
                             void *ud);
/* Answer with the common fields and the daemon's own `fields`. */
void daemon_end_report(struct daemon_context *context, uint64_t ticket, struct span fields);

#endif
