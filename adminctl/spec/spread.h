/* spread: the catalogue gives new partitions the groups of their topic, but it does not know which
 * of these are paused. */
#ifndef ADMINCTL_SPEC_SPREAD_H
#define ADMINCTL_SPEC_SPREAD_H

#include "adminctl/base/ctl.h"

/* If the topic has grown, pause in its new partitions the groups that are paused in all old ones.
 * Returns 0, or an exit code after printing the error. */
int spread_pauses(struct ctl *ctl, const char *topic, uint32_t old_count);

#endif
