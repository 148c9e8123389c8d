/* level: what raftd does about the level of the cluster (common/wire/mode.h).
 *
 * This version serves at levels 6 and 7. While the catalogue is below level 6, a leader puts the
 * command "raise the level to 6" before each command that it proposes. A log only ever loses its
 * end, so none of these commands is applied below level 6. A follower just replays and votes.
 *
 * Only `adminctl cluster upgrade` raises a cluster to level 7, because release 0.5.0 cannot run on
 * its data afterwards. */
#ifndef RAFTD_BASE_LEVEL_H
#define RAFTD_BASE_LEVEL_H

#include "common/base/buf.h"
#include "raftd/catalog/catalog.h"
#include "raftd/catalog/log.h"

struct bus;

/* Is the catalogue below the lowest level at which this version serves? */
bool level_is_old(const struct catalog *catalog);

/* Appends one command to the catalogue's log. Returns 0 or an error. */
typedef int level_append_fn(void *ud, Railgun__CatalogCommand *command);
/* For the leader: append the raise to level 6 if the level is old, and then `command`, unless that
 * is NULL. Returns the first error of `append`. */
int level_raise_and_append(const struct catalog *catalog, Railgun__CatalogCommand *command,
                           level_append_fn *append, void *ud);

/* Returns 0 if the cluster is at level 7. Otherwise returns ERR_UNSUPPORTED, and `detail` says that
 * `feature` needs `adminctl cluster upgrade`. */
int level_need_seven(const struct catalog *catalog, const char *feature, struct buf *detail);

/* Shut out the releases that do not support the catalogue's level: from the bus, and from the
 * journal. Call it at the start, and when the mode has changed. */
void level_enforce(const struct catalog *catalog, struct bus *bus, struct catalog_log *log);

#endif
