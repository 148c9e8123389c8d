/* reports: answers `adminctl stream repair`, which asks every logd what its disk has of the streams
 * (repair.proto). Changes nothing on the disk. A replica that is paused for the choice votes again by
 * itself after a minute, so an interrupted command leaves nothing behind. @thread loop */
#ifndef LOGD_REPAIR_REPORTS_H
#define LOGD_REPAIR_REPORTS_H

#include "logd/base/request.h"

struct logd;
struct reports;

struct reports *reports_new(struct logd *logd);

/* Answer a BUS_LOG_REPAIR. */
void reports_answer(const struct request *request);

#endif
