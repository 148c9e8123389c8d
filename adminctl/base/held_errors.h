/* held_errors: keeps errors back until it is known whether they matter. Implemented in ctl.c. */
#ifndef ADMINCTL_BASE_HELD_ERRORS_H
#define ADMINCTL_BASE_HELD_ERRORS_H

#include "adminctl/base/ctl.h"

/* From now on, append this thread's errors to `place` instead of printing them, and do not repeat
 * a note. NULL ends that. */
void ctl_hold_errors(struct buf *place);
void ctl_print_held(const struct buf *errors);
/* Connect. If that fails, ctl_connect reports it later, so that wrong arguments come first. */
bool ctl_try_connect(struct ctl *ctl);

#endif
