/* lead: what changes for a stream when this replica or another one begins to lead it. A stream
 * without other replicas always leads.
 *
 * All replicas apply the same entries. Only the leader proposes them, and only it answers requests,
 * delivers to consumers and removes records. When a leader loses that role, some of its entries may
 * be proposed and not committed. Each of them is either applied later, which answers its request,
 * or cut. @thread loop */
#ifndef LOGD_STREAM_LEAD_H
#define LOGD_STREAM_LEAD_H

#include <stdbool.h>
#include <stdint.h>

struct stream;

bool stream_leads(const struct stream *self);
/* Does this replica lead after a handover, and not after a failover? */
bool stream_was_handed_over(const struct stream *self);
/* Should this replica report what happens now, in events and counters? Each entry is reported by
 * the replica that has proposed it, and everything else by the leader. */
bool stream_reports(const struct stream *self);
/* The error for new requests while this logd ends: NOT_LEADER if another replica can take them,
 * else GOING_AWAY. */
int stream_leave_error(const struct stream *self);

/* Does this error of replica_propose concern only this stream, and not all streams? Yes while the
 * stream's other replicas are behind, while it gets another leader, or while it gets its second
 * replica. */
bool stream_waits_alone(const struct stream *self, int error);

/* This replica leads in `term`, and all entries of earlier leaders are applied. */
void stream_lead(struct stream *self, uint64_t term);
/* This replica does not lead. Call it also for a new replica, which has never led. Consumers are
 * cancelled with NOT_LEADER. Requests that have proposed nothing get the same error. */
void stream_follow(struct stream *self);
/* The entries that were proposed from this index on will never be applied. Requests that wait for
 * them get NOT_LEADER, because nothing was done. */
void stream_cut(struct stream *self, uint64_t from);

#endif
