/* confirm: tells a frontd whether a change of the catalogue is in effect on this node. logd also
 * asks the frontds of its node, or all daemons of the nodes that the frontd cannot reach itself. A
 * daemon that is asked and lacks the change stops what depends on it (common/daemon/freshness.h). */
#ifndef LOGD_CATALOG_CONFIRM_H
#define LOGD_CATALOG_CONFIRM_H

#include "logd/base/request.h"

/* Answer BUS_LOG_SEEN. */
void confirm_answer(const struct request *request);

#endif
