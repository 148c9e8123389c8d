/* reaper: proposes to remove deleted streams whose grace period is over. @thread loop */
#ifndef RAFTD_LEADER_REAPER_H
#define RAFTD_LEADER_REAPER_H

#include "common/run/loop.h"
#include "common/run/owner.h"

struct raftd;
struct reaper;

struct reaper *reaper_new(struct owner *owner, struct raftd *raftd, struct loop *loop);

/* Call this after streams were deleted, undeleted or removed. The time of the next removal may have
 * changed. */
void reaper_look(struct reaper *self);
/* The same for one deleted stream, whose grace period begins now. */
void reaper_expect(struct reaper *self, uint64_t grace_ms);

#endif
