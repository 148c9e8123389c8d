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

/* Rewrite the packed Ensure in `body`, whose names are valid, by these rules. Returns false if the
 * frame was refused. */
bool labels_fit_ensure(struct session *session, const struct frame_view *view, struct buf *body);

/* These return like gateway_spec_as: a consumer's new group as the cluster's level stores it, and
 * a stored specification as the client reads it. */
struct span labels_fit_new_group(const struct session *session, struct span spec, struct buf *room);
struct span labels_show(const struct session *session, enum gateway_kind kind, struct span spec,
                        struct buf *room);

#endif
