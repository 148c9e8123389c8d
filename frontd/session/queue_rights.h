/* queue_rights: what requests about queues, bindings and routing exchanges need. A route needs
 * `consume` for its source and `pub` for its target. The AMQP gateway checks that itself. */
#ifndef FRONTD_SESSION_QUEUE_RIGHTS_H
#define FRONTD_SESSION_QUEUE_RIGHTS_H

#include "frontd/session/session.h"

/* The checks return 0 or FRAME_ANSWERED. */

/* Check the routes that an Ensure adds. The names in the Ensure must be valid. */
MUST_USE int queue_rights_check_ensure(struct session *session, const struct frame_view *view,
                                       const Railgun__Ensure *ensure);
/* Check a request that ends a group. A queue ends with its group, so that needs `manage` for the
 * queue's stream. Other groups need nothing here. */
MUST_USE int queue_rights_check_end(struct session *session, const struct frame_view *view,
                                    struct span stream, struct span group);
/* Would dead letters with this dlq.stream and dlq.note go to the relay, which may not exist yet? */
bool queue_rights_feeds_relay(const struct session *session, struct span stream, struct span note);

#endif
