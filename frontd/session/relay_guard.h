/* relay_guard: keeps the stream and the group of AMQP's relay from being deleted by mistake.
 * Without them, dead letters and delayed messages would stop in the whole vhost. */
#ifndef FRONTD_SESSION_RELAY_GUARD_H
#define FRONTD_SESSION_RELAY_GUARD_H

#include "frontd/session/session.h"

/* Returns false if the frame was refused. The names of the Delete are valid. */
bool relay_guard_allows(struct session *session, const struct frame_view *view,
                        const Railgun__Delete *what);

#endif
