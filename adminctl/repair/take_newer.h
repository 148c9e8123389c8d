/* take_newer: takes what the object store has beyond this cluster (left_behind.h). */
#ifndef ADMINCTL_REPAIR_TAKE_NEWER_H
#define ADMINCTL_REPAIR_TAKE_NEWER_H

#include "adminctl/repair/left_behind.h"

/* Restore the families that are to be taken, and give other streams the store's newer groups and
 * positions. *ret_is_complete is false if notes have named what the store has lost. Returns 0, or
 * an exit code after printing the error. */
int take_newer_streams(struct left_behind *found, bool *ret_is_complete);

#endif
