/* command: `adminctl stream repair`, and its parts of `cluster resume` and `store take-over`. */
#ifndef ADMINCTL_REPAIR_COMMAND_H
#define ADMINCTL_REPAIR_COMMAND_H

#include "adminctl/base/ctl.h"

/* Refuse to end the hold while `stream repair --all` has something to do. Returns 0, or an exit
 * code after printing the error. If `ret_is_due` is given, it is set instead of that refusal. */
int stream_repair_check_hold(struct ctl *ctl, bool *ret_is_due);
/* Take the changes that only the store's catalogue has, unless a stream needs a repair first. With
 * `may_wait`, that is no error, but sets *ret_waits. Returns an exit code. */
int stream_repair_catch_up(struct ctl *ctl, bool may_wait, bool *ret_waits);

#endif
