/* key_check: does a master key open what a restore of this cluster would read? */
#ifndef ADMINCTL_STORE_KEY_CHECK_H
#define ADMINCTL_STORE_KEY_CHECK_H

#include "common/base/span.h"

struct ctl;

/* Read the copy of the catalogue and the newest state of each stream with these master keys, and
 * the objects with recent changes. It needs the role root. Returns 0, or an exit code after
 * printing the error. `remedy` is for a key that does not fit. */
int key_check_run(struct ctl *ctl, struct span masters, const char *remedy);

#endif
