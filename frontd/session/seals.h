/* seals: JetStream's settings `sealed`, `deny_delete` and `deny_purge` hold for the clients of all
 * protocols, whatever their rights. logd refuses the publishes to a sealed stream. */
#ifndef FRONTD_SESSION_SEALS_H
#define FRONTD_SESSION_SEALS_H

#include "frontd/session/session.h"

/* Check an Ensure, Purge or Remove against these settings. Returns 0 or FRAME_ANSWERED. */
MUST_USE int seals_check_frame(struct session *session, const struct frame_view *view);

#endif
