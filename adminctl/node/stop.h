/* stop: asks the supervisors of nodes to stop, and waits for them. */
#ifndef ADMINCTL_NODE_STOP_H
#define ADMINCTL_NODE_STOP_H

#include "adminctl/node/disks.h"

/* These return 0, or an exit code after printing the error. */
int stop_node(const char *dir, pid_t owner);
/* Stop those that have a supervisor, all at once, and no others. */
int stop_nodes(const struct disk *disks, size_t count);
/* For a node without a supervisor. If that was killed, its daemons finish their work and stop: wait
 * for them. Returns false if some still run after the time for that. */
bool stop_wait_for_orphans(const char *dir);
/* Print an error of node_signal. */
int stop_fail_signal(const char *dir, pid_t owner, int error);

#endif
