/* timers: asks about the timers of a stream. */
#ifndef ADMINCTL_BASE_TIMERS_H
#define ADMINCTL_BASE_TIMERS_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

/* Visit the waiting timers, until `visit` returns false. Unless `what` is NULL, a warning says why
 * they do not fire. Returns errors like ask. */
typedef bool timers_visit_fn(void *ud, const Railgun__TimerInfo *info);
int timers_walk(struct ctl *ctl, const char *stream, const char *what, timers_visit_fn *visit,
                void *ud);

#endif
