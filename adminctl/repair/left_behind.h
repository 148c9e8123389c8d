/* left_behind: finds records of this cluster's streams that are only in the object store, and that
 * the streams do not know. After a take-over, their uploads would hide these records. */
#ifndef ADMINCTL_REPAIR_LEFT_BEHIND_H
#define ADMINCTL_REPAIR_LEFT_BEHIND_H

struct ctl;

/* Returns 0 if there are none, or if a repair will take them or has given them up. Else returns an
 * exit code after printing what to do. A script gets a warning instead. */
int left_behind_check(struct ctl *ctl);

#endif
