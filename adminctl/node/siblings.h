/* siblings: asks the running nodes of this machine, through their Unix sockets, where their owner
 * needs no login. A new disk joins the cluster in this way. Call disks_look first. */
#ifndef ADMINCTL_NODE_SIBLINGS_H
#define ADMINCTL_NODE_SIBLINGS_H

#include "common/wire/client.pb-c.h"

#include "adminctl/node/disks.h"

/* Ask the node of a folder for the state of the cluster. Returns the node's own entry in
 * *ret_status, which the caller frees in any case; or NULL. Prints nothing. */
const Railgun__ClusterNodeInfo *siblings_ask(const struct disks *disks, const struct disk *disk,
                                             Railgun__ClusterOk **ret_status);
bool siblings_is_ready(const struct disks *disks, const struct disk *disk);
/* Does the first node run without the machine's name, which a new disk waits for? */
bool siblings_lack_machine(const struct disks *disks);

/* Make the node of a new folder a member. Waits as long as another node of the machine runs.
 * Returns 0, or an exit code after printing the error. */
int siblings_join(const struct ctl *ctl, struct disks *disks, const struct disk *disk);

#endif
