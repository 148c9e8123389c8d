/* readiness: decides whether this node is ready, and tells its daemons, which answer /readyz.
 *
 * Ready means that clients may come here, and that the next node may stop. So after a start, a node
 * must catch up, and must take over the vote and the replicas of a member that it replaces. A node
 * in the wrong cluster is never ready. Without a quorum only raftd is not ready: that stops a
 * rolling restart, while a load balancer that asks frontd still sends clients. @thread loop */
#ifndef RAFTD_HEALTH_READINESS_H
#define RAFTD_HEALTH_READINESS_H

#include "common/daemon/daemon.h"
#include "common/run/owner.h"

struct raftd;
struct readiness;

struct readiness *readiness_new(struct owner *owner, struct raftd *raftd,
                                struct daemon_context *context);
/* Take the newest Verdict (report.proto). */
void readiness_update(struct readiness *self, struct span verdict, bool is_removed);
/* A daemon of this node has connected. */
void readiness_tell(const struct readiness *self, struct bus_link *link);

#endif
