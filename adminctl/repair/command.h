/* command: `adminctl stream repair`, and its check for `adminctl cluster resume`. */
#ifndef ADMINCTL_REPAIR_COMMAND_H
#define ADMINCTL_REPAIR_COMMAND_H

#include "adminctl/base/ctl.h"

/* Refuse to end the hold while `stream repair --all` has something to do. Returns 0, or an exit
 * code after printing the error. */
int stream_repair_check_hold(struct ctl *ctl);

#endif
