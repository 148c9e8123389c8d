/* store_hold: the hold (common/wire/hold.h) of a cluster that uses the store of another one. All
 * functions return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_STORE_STORE_HOLD_H
#define ADMINCTL_STORE_STORE_HOLD_H

#include "adminctl/base/ctl.h"

/* Before a restore creates anything. A cluster that owns its store is in use, and gets no hold. */
int store_hold_begin(struct ctl *ctl);
/* Before a take-over replaces streams. An exchange would drop the messages for a missing queue. */
int store_hold_replace(struct ctl *ctl);
/* After a take-over. The hold of `cluster recover` remains. */
int store_hold_end(struct ctl *ctl);

#endif
