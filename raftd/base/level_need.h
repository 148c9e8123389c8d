/* level_need: whether the level of the cluster (common/wire/mode.h) allows a feature. */
#ifndef RAFTD_BASE_LEVEL_NEED_H
#define RAFTD_BASE_LEVEL_NEED_H

#include <stdint.h>

#include "common/base/buf.h"

/* Follows the name of a daemon or node that is too old. */
#define LEVEL_RESTART ". Install version " RAILGUN_VERSION " there, and restart it"

struct raftd;

/* For the leader, before it proposes something that needs `level`. Returns 0 if the cluster has it,
 * or if this node is alone: then it goes to that level first, and no higher. Otherwise returns an
 * error, usually ERR_UNSUPPORTED, and `detail` says that `feature` needs `adminctl cluster
 * upgrade`. */
typedef int level_fn(struct raftd *raftd, uint32_t level, const char *feature, struct buf *detail);
level_fn level_need;
/* Returns the same, but never raises the level. */
level_fn level_check;

#endif
