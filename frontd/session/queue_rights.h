/* queue_rights: what requests about queues, bindings and routing exchanges need. A route needs
 * `consume` for its source and `pub` for its target. The AMQP gateway checks that itself. */
#ifndef FRONTD_SESSION_QUEUE_RIGHTS_H
#define FRONTD_SESSION_QUEUE_RIGHTS_H

#include "frontd/session/session.h"

/* Returns ERR_AGAIN while a lone node goes to the level that this Ensure needs, else 0. */
int queue_rights_raise_level(struct session *session, struct span ensure);

/* These return false if the frame was refused. The names of the Ensure are valid. */
bool queue_rights_allow_ensure(struct session *session, const struct frame_view *view,
                               const Railgun__Ensure *ensure);
/* The end of a queue's group is that of its stream. Other groups need nothing here. */
bool queue_rights_allow_end(struct session *session, const struct frame_view *view,
                            struct span stream, struct span group);
/* Would dead letters with this dlq.stream and dlq.note go to the relay, which may not exist yet? */
bool queue_rights_feeds_relay(const struct session *session, struct span stream, struct span note);

#endif
