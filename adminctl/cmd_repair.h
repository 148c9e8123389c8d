/* cmd_repair: `adminctl stream repair`. */
#ifndef ADMINCTL_CMD_REPAIR_H
#define ADMINCTL_CMD_REPAIR_H

#include "adminctl/ctl.h"

int stream_repair(struct ctl *ctl, int argc, char **argv);

#endif
