/* describe_node: one answer from the status of all daemons of the node. */
#ifndef FRONTD_RGP_DESCRIBE_NODE_H
#define FRONTD_RGP_DESCRIBE_NODE_H

#include "frontd/session/session.h"

/* Answer a Describe of the node when all daemons have answered, or after half a second.
 * `is_cluster`: as KIND_CLUSTER says.
 * Returns a frame result. */
MUST_USE int describe_node(struct session *self, const struct frame_view *view, bool is_cluster);
/* Append the status of this frontd, as a field `daemons` of NodeInfo. */
void describe_node_own_status(struct buf *out, struct frontd *frontd);

#endif
