/* cmd_repair: `adminctl stream repair`, and its check for `adminctl cluster resume`. */
#ifndef ADMINCTL_CMD_REPAIR_H
#define ADMINCTL_CMD_REPAIR_H

#include "adminctl/ctl.h"

int stream_repair(struct ctl *ctl, int argc, char **argv);

/* Refuse to end the hold while `stream repair --all` has something to do. Returns 0, or an exit code
 * after printing the error. */
int stream_repair_check_hold(struct ctl *ctl);

#endif
