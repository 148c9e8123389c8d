/* outboxes: what the outboxes of all streams of a logd hold together. Each outbox enters its own
 * part (logd/records/outbox.h). @thread loop */
#ifndef LOGD_BASE_OUTBOXES_H
#define LOGD_BASE_OUTBOXES_H

#include <stdint.h>

#include "common/base/list.h"

struct outboxes {
    uint64_t bytes;      /* their memory */
    struct list targets; /* links outbox_target.in_all */
};

#endif
