/* spread: gives a group to partitions of its topic that lack it. It gets the settings of the first
 * partition that has it, and is paused if it is in all of those. Functions return 0, or an exit
 * code after printing the error. */
#ifndef ADMINCTL_SPEC_SPREAD_H
#define ADMINCTL_SPEC_SPREAD_H

#include "adminctl/base/ctl.h"
#include "adminctl/spec/planfile.h"

/* For the partitions that the user has chosen. `from` NULL: it starts at the first record. Does
 * nothing for a push, or if no partition has the group. */
int spread_group(struct ctl *ctl, const char *group, const char *from);

/* `topic` is an object of `file`, which was just applied. If it has grown, give the new partitions
 * the native groups that all old ones have, and warn about pushes. */
int spread_after_growth(struct ctl *ctl, const struct planfile *file,
                        const struct planfile_object *topic, uint32_t old_count);

#endif
