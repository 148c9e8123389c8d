/* generation: keeps raftds of different generations apart. The catalogue begins a new generation
 * each time it is recovered after the loss of its majority.
 *
 * Raftds tell each other their generation before anything else, and exchange messages of Raft only
 * within one. A raftd that meets the leader of a later generation gives up its log, and joins that
 * one. During a recovery, a raftd *leaves* its generation: it then exchanges no such messages at
 * all, until the next generation has begun, or its own has a leader again. @thread loop */
#ifndef RAFTD_CLUSTER_GENERATION_H
#define RAFTD_CLUSTER_GENERATION_H

#include "common/bus/bus.h"
#include "common/daemon/daemon.h"
#include "common/run/owner.h"
#include "raftd/catalog/new_generation.h"
#include "raftd/catalog/log.h"

struct generation;
struct raftd;

/* Borrows everything. Returns 0, or an error that has been logged. */
int generation_open(struct owner *owner, struct raftd *raftd, struct daemon_context *context,
                    const struct catalog_log *log, struct generation **ret_generation);

/* Call it before anything else is sent in a new session. */
void generation_on_up(struct generation *self, struct bus_link *link);
/* Show it every message. Returns true if nobody else may handle the message. */
bool generation_on_message(struct generation *self, struct bus_link *link,
                           const struct bus_message *message);
/* Tell the other raftds what has changed. Call it in each turn, before the log sends. */
void generation_announce(struct generation *self);

/* The node that leads the catalogue, if it is this one or has a session with it; 0: none. */
uint32_t generation_leader(const struct generation *self);
/* The generation that this raftd waits for; 0: it has not left its own. */
uint64_t generation_awaited(const struct generation *self);
/* Leave for this generation. Returns 0 when that is on disk, or an error of the file system. */
int generation_leave(struct generation *self, uint64_t next);
/* Restart with this CatalogCopy in place of log and database. Returns the same. */
int generation_restart_with(struct generation *self, struct span copy);
/* Fetch the catalogue of the leader, and restart with it as a new member, even if ours seems newer.
 * Call it again as long as the process runs. */
void generation_rejoin(struct generation *self, uint32_t leader);

/* The highest numbers that the other daemons of this node have mentioned. */
struct catalog_known generation_known(const struct generation *self);
const struct catalog_log *generation_log(const struct generation *self);

#endif
