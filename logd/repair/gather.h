/* gather: reads the store's objects with recent changes (common/chunk/recents.h) for repairs. There
 * may be thousands, and all streams share them. So they are kept while repairs go on, and each
 * round reads only the new ones. @thread loop */
#ifndef LOGD_REPAIR_GATHER_H
#define LOGD_REPAIR_GATHER_H

#include "common/base/list.h"
#include "common/chunk/recents.h"

struct gatherer;
struct logd;

struct gatherer *gatherer_new(struct logd *logd); /* after the shipper */

struct gather_wait {
    struct list link; /* remove it to stop waiting */
    void (*done)(struct gather_wait *self, int error);
};
/* Call `done` after a round that begins from now on, never inside this call. */
void gather(struct gatherer *self, struct gather_wait *wait);
/* Does the round under way read many objects? */
bool gatherer_is_busy(const struct gatherer *self);
/* What was read; NULL: it was freed. Valid until the end of the turn. */
struct recents *gatherer_recents(struct gatherer *self);

#endif
