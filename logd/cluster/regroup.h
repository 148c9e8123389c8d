/* regroup: changes the members of a stream's group until they are those that the catalogue wants.
 * Only the stream's leader does that, in steps. It reports new members to the catalogue and adds
 * them. When one has copied the records, it lets it vote, and then removes one that is not wanted,
 * but only while a majority of the remaining voters is caught up. At the end it reports which
 * members remain. A replica that was alone begins a group first. Publishes and consumers go on
 * meanwhile. Two replicas on one machine swap their roles in one joint step. */
#ifndef LOGD_CLUSTER_REGROUP_H
#define LOGD_CLUSTER_REGROUP_H

#include <stdint.h>

#include "common/base/span.h"

struct logd;
struct placed;
struct regroup;

struct regroup *regroup_new(struct logd *logd);

/* Take what the catalogue says about a stream that has, or had, a replica here. */
void regroup_take(struct regroup *self, uint64_t log_group, const struct placed *placed);
/* Take the machines of the nodes from a ClusterTable. */
void regroup_take_nodes(struct regroup *self, struct span nodes);

#endif
