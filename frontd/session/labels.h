/* labels: keeps a user's labels and the gateways' state (common/gateways/gateway_state.h) apart.
 *
 * - A user changes only the labels, and a gateway only its fields.
 * - A user may repeat the gateways' state, and may give it to a new object, as a restore does.
 * - A user may add existing streams to a topic's partitions. That mends a topic that lost them.
 * - An operator may change the gateways' fields under Ensure.unchanged_since, as an import does.
 * - A mirror's copy gets both from its source. */
#ifndef FRONTD_SESSION_LABELS_H
#define FRONTD_SESSION_LABELS_H

#include "common/gateways/gateway_state.h"

#include "frontd/session/session.h"

/* Rewrite the packed Ensure in `body`, whose names are valid, by these rules. Returns 0 or
 * FRAME_ANSWERED. */
MUST_USE int labels_fit_ensure(struct session *session, const struct frame_view *view,
                               struct buf *body);

/* Return the specification of a group that a consumer creates, with only such state as a gateway
 * would write: `spec` itself, or bytes in the empty buffer `room`. */
struct span labels_fit_new_group(struct span spec, struct buf *room);

#endif
