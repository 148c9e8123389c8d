/* sweep: deletes the objects with recent changes (common/chunk/recent.h) when the streams' own
 * objects have these changes.
 *
 * After each daily round of uploads, a node reads its objects again. It drops a part if the newest
 * head of its stream replaces it, or if the stream has no head any more. It copies the other parts
 * into a new object, and then deletes the old ones. Only what is in the store decides. So it does
 * the same with the objects of other nodes, if they have left them for two days.
 *
 * A node that was restarted may not know when its last round was. So the next one begins when its
 * oldest object is a day old, at the latest.
 *
 * Between the sweeps, it looks for lost objects once per `store.max_lag` (patrol.h). Only a damaged
 * object tells a restore that something is missing. So it stays for a week, unless the caller knows
 * that its changes were uploaded again. It always stays while a stream that it may have had can be
 * undeleted. An object of a newer format is never deleted. */
#ifndef LOGD_SHIP_SWEEP_H
#define LOGD_SHIP_SWEEP_H

#include "logd/ship/patrol.h"
#include "logd/ship/requests.h"

struct sweeper;

struct sweeper *sweeper_new(struct logd *logd);

/* This node has written another object. */
void sweeper_note_written(struct sweeper *self, const struct writing *written);
/* Begin what is due. Returns true, once, if the store has lost objects of this node. */
bool sweeper_look(struct sweeper *self);

/* Let the next look begin a patrol. After PATROL_ALL, the damaged objects are swept. */
void sweeper_check(struct sweeper *self, enum patrol_reach reach);
/* How has it ended? ERR_INCOMPLETE: not yet. */
int sweeper_check_error(const struct sweeper *self);

/* Has the last patrol found damaged objects, and can they be swept now? */
bool sweeper_has_damaged(const struct sweeper *self);
void sweeper_sweep_damaged(struct sweeper *self);

#endif
