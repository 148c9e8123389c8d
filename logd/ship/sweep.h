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

struct sweep_erasure {
    /* The number of the stream's unfinished erasure; 0: it has none. */
    uint64_t (*wanted)(void *ud, const struct uuid *stream);
    /* Does another node of the cluster sweep the objects of this disk? */
    bool (*is_member)(void *ud, const struct uuid *disk);
    void *ud;
};
/* Let the next look begin a sweep for an erasure. That sweep also takes the objects of disks that
 * have left the cluster. */
void sweeper_erase(struct sweeper *self, struct sweep_erasure erasure);
/* How has it ended? 0: no object has a part from before an unfinished erasure; ERR_AGAIN: some may;
 * ERR_INCOMPLETE: not yet. */
int sweeper_erase_error(const struct sweeper *self);

/* Has the last patrol found damaged objects, and can they be swept now? */
bool sweeper_has_damaged(const struct sweeper *self);
void sweeper_sweep_damaged(struct sweeper *self);

#endif
