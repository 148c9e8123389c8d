/* copy_report: how the mirrors are doing, judged by the streams that this logd leads. */
#ifndef LOGD_COPY_REPORT_H
#define LOGD_COPY_REPORT_H

#include "common/base/buf.h"

struct logd;

/* Append DaemonReport.problems, at most three for each mirror. Returns the highest lag in ms. */
uint64_t copy_report_write(const struct logd *logd, struct buf *out);

#endif
