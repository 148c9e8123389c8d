/* cmd_restore: the parts of `adminctl restore` that `store take-over` uses, too. Functions return
 * 0, or an exit code after printing the error. */
#ifndef ADMINCTL_STORE_CMD_RESTORE_H
#define ADMINCTL_STORE_CMD_RESTORE_H

#include "adminctl/store/live_streams.h"

/* Connect as root in this namespace. Call namespaces_leave in any case. */
int restore_enter(struct ctl *ctl, const char *namespace_, struct ctl *ret_inside);

/* Restore the missing exchanges, and the streams that are not `is_open`. A stream whose restore
 * has begun has its `end`. *ret_is_complete is false if notes have named what is missing. */
int restore_streams(struct ctl *ctl, struct span masters, struct lost_live *live,
                    bool *ret_is_complete);

#endif
