/* audit: checks that the store still has all objects of a stream, and mends what it has lost.
 *
 * Missing records are uploaded again from this disk (resend.h). If they are not here any more, the
 * other replicas are asked for them first (cluster/repair.h). What nobody has stays in the stream's
 * `ship.missing`, for the health and for adminctl, and is looked for again after growing pauses.
 * If the newest head is lost, the leader uploads a new one. */
#ifndef LOGD_SHIP_AUDIT_H
#define LOGD_SHIP_AUDIT_H

#include "logd/ship/due.h"
#include "logd/ship/store.h"
#include "logd/stream/ship_state.h"

struct auditor;

struct auditor *auditor_new(struct logd *logd, struct store *store, struct due_queue *due);

/* Check the stream. Checks that read objects go first, because a command waits for them. */
void auditor_check(struct auditor *self, struct stream *stream, enum ship_check depth);
/* Find the streams that are to be checked again, and those that this node leads after their repair,
 * or if the store has a new address. Call it once a second. */
void auditor_look(struct auditor *self);
/* Go on with the checks. Call it at the end of each turn. */
void auditor_turn(struct auditor *self);
/* The store or its state has changed: missing records may be there now. */
void auditor_forget(struct auditor *self);
/* Is it working with this stream? */
bool auditor_uses(const struct auditor *self, const struct stream *stream);

#endif
