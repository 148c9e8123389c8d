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

/* Only the leader ends grace periods, and only if it knows all changes. */
bool reaper_may_end_streams(struct raftd *raftd);
/* Propose to end the grace periods of these streams. Returns how many of them were proposed. */
size_t reaper_end_now(struct raftd *raftd, uint64_t *log_groups, size_t count);

#endif
