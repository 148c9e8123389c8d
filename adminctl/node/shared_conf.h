/* shared_conf: the nodes of a machine share the first node's configuration. Each further node reads
 * a copy in its folder "shared", so that it needs no other disk than its own. */
#ifndef ADMINCTL_NODE_SHARED_CONF_H
#define ADMINCTL_NODE_SHARED_CONF_H

#include "adminctl/node/disks.h"

/* Copy the configuration files, and the files that they name by $NODE_DIR. Returns false with the
 * reason in `problem`, also if one of the disks is not there. It may hang. */
bool shared_conf_copy(const struct disk *from, const struct disk *to, struct buf *problem);

#endif
