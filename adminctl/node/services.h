/* services: has systemd run the nodes of a machine's list. systemd/railgun-generator makes their
 * units from /etc/railgun/disks. */
#ifndef ADMINCTL_NODE_SERVICES_H
#define ADMINCTL_NODE_SERVICES_H

#include "adminctl/node/disks.h"

/* Returns 0 if this process can change the services, or an exit code after printing why not. */
int services_check(void);
/* Stop the nodes that are only in the list `before`, while their units still exist. */
void services_stop_forgotten(const struct disks *before, struct disks *now);
/* Let new folders join, and start the nodes without a fault. Returns the exit code. */
int services_start(const struct ctl *ctl, struct disks *disks, uint64_t timeout_ms);

#endif
