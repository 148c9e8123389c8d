/* level: raises the level of the cluster (common/wire/mode.h), and ends its hold. A cluster raises
 * its level only when an operator says so, because older releases cannot run on its data
 * afterwards. */
#ifndef RAFTD_REQUESTS_LEVEL_H
#define RAFTD_REQUESTS_LEVEL_H

#include "common/wire/client.pb-c.h"
#include "raftd/catalog/log.h"

struct raftd;

/* For the leader, before it proposes something that needs `level`. Returns 0 if the cluster has it,
 * or if this node is alone: then it goes to that level first, and no higher. Otherwise returns an
 * error, usually ERR_UNSUPPORTED, and `detail` says that `feature` needs `adminctl cluster
 * upgrade`. */
typedef int level_fn(struct raftd *raftd, uint32_t level, const char *feature, struct buf *detail);
level_fn level_need;
/* Returns the same, but never raises the level. */
level_fn level_check;

/* Shut out the releases that do not support the catalogue's level: from the bus, and from the
 * journal. Call it at the start, and when the mode has changed. */
void level_enforce(struct raftd *raftd, struct catalog_log *log);

/* A command that changes the mode is applied. */
void level_reply(struct raftd *raftd, uint64_t ticket);

#endif
