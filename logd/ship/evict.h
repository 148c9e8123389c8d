/* evict: deletes old records of which the store has a copy, if this disk has too many of them, or
 * too little room. */
#ifndef LOGD_SHIP_EVICT_H
#define LOGD_SHIP_EVICT_H

#include <stdbool.h>

#include "logd/ship/proof.h"

/* Returns whether the disk still has too many. */
bool evict_look(struct logd *logd, struct proof *proof);

#endif
