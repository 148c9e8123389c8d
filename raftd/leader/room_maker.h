/* room_maker: ends deleted streams before their grace period does, so that the chance to undelete
 * them never costs a living stream anything. The oldest deletions go first, and only as many as are
 * needed:
 * - A command was refused at a limit or a quota that deleted streams help to fill. The leader
 *   proposes their end, and then the command again.
 * - A namespace has more than CATALOG_DELETED_QUEUES deleted queues. Each new queue then takes the
 *   place of one, so that a queue for each job does not fill logd's memory.
 * A stream stays while it holds outputs of transactions, and while the catalogue may have lost
 * changes. For bytes, disks and memory, see logd/catalog/grace.h. @thread loop */
#ifndef RAFTD_LEADER_ROOM_MAKER_H
#define RAFTD_LEADER_ROOM_MAKER_H

#include "common/run/loop.h"
#include "common/run/owner.h"
#include "raftd/catalog/catalog.h"

struct raftd;
struct room_maker;

struct room_maker *room_maker_new(struct owner *owner, struct raftd *raftd, struct loop *loop);

/* The command of a request was applied. Returns true if it lacked room and will be proposed again:
 * then leave the request unanswered. */
bool room_maker_take(struct room_maker *self, uint64_t ticket, struct span command,
                     const struct catalog_outcome *outcome);
/* Accepts NULL. */
void room_maker_on_change(struct room_maker *self, const struct catalog_change *change);
/* This node has become the leader, so its earlier proposals may be lost. */
void room_maker_lead(struct room_maker *self);

#endif
