/* relay_guard: keeps the stream and the group of AMQP's relay from being deleted by mistake.
 * Without them, dead letters and delayed messages would stop in the whole vhost. */
#ifndef FRONTD_SESSION_RELAY_GUARD_H
#define FRONTD_SESSION_RELAY_GUARD_H

#include "frontd/session/session.h"

/* Check a Delete, whose names must be valid. Returns 0 or FRAME_ANSWERED. */
MUST_USE int relay_guard_check(struct session *session, const struct frame_view *view,
                               const Railgun__Delete *what);

#endif
