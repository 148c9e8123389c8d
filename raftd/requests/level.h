/* level: raises the level of the cluster (common/wire/mode.h), and ends its hold. A cluster raises
 * its level only when an operator says so, because older releases cannot run on its data
 * afterwards. */
#ifndef RAFTD_REQUESTS_LEVEL_H
#define RAFTD_REQUESTS_LEVEL_H

#include "common/wire/client.pb-c.h"
#include "raftd/base/level_need.h"
#include "raftd/catalog/log.h"

struct raftd;

/* Shut out the releases that do not support the catalogue's level: from the bus, and from the
 * journal. Call it at the start, and when the mode has changed. */
void level_enforce(struct raftd *raftd, struct catalog_log *log);

/* A command that changes the mode is applied. */
void level_reply(struct raftd *raftd, uint64_t ticket);

#endif
