/* confirm: BUS_CATALOG_CONFIRM: which nodes have a change of the catalogue in effect? In a large
 * cluster, frontd asks this instead of each logd. The leader asks the raftd of every node, which
 * asks its logd. frontd itself asks the nodes that are missing in the answer. @thread loop */
#ifndef RAFTD_CLUSTER_CONFIRM_H
#define RAFTD_CLUSTER_CONFIRM_H

#include "common/bus/bus.h"

struct raftd;

/* Answer the request, now or later. Returns false if it must be passed on to the leader. */
bool confirm_answer(struct raftd *raftd, const struct bus_message *message);

#endif
