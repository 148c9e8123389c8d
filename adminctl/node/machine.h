/* machine: `up` for a machine with one disk or more. */
#ifndef ADMINCTL_NODE_MACHINE_H
#define ADMINCTL_NODE_MACHINE_H

#include "adminctl/node/disks_change.h"
#include "adminctl/node/start.h"

/* Change the list as wished, and start the nodes that do not run. If `dir` is a further disk, start
 * only its node; if it is in no list, it is a single node. Returns the exit code. */
int machine_up(struct ctl *ctl, const char *dir, const struct up_options *up,
               const struct disks_wish *wish);

#endif
