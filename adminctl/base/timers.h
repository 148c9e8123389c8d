/* timers: asks about the timers of a stream. */
#ifndef ADMINCTL_BASE_TIMERS_H
#define ADMINCTL_BASE_TIMERS_H

#include "common/base/name.h"
#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

void timers_warn_if_held(const char *stream, const Railgun__TimersState *state);

/* Visit the waiting timers, until `visit` returns false. Unless `what` is NULL, a warning says why
 * they do not fire. Returns errors like ask. */
typedef bool timers_visit_fn(void *ud, const Railgun__TimerInfo *info);
int timers_walk(struct ctl *ctl, const char *stream, const char *what, timers_visit_fn *visit,
                void *ud);

/* The name that matchers see: that of the stream whose table of timers has or will have this name,
 * in `room`. For an ordinary stream, its own. May ask the server; in doubt, it is a table. */
struct span timers_chosen_as(struct ctl *ctl, struct span stream, char room[NAME_SIZE_MAX]);

#endif
