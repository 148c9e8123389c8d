/* seals: JetStream's settings `sealed`, `deny_delete` and `deny_purge` hold for the clients of all
 * protocols, whatever their rights. logd refuses the publishes to a sealed stream. */
#ifndef FRONTD_SESSION_SEALS_H
#define FRONTD_SESSION_SEALS_H

#include "frontd/session/session.h"

/* Refuses the frame if it returns false. */
bool seals_allow_frame(struct session *session, const struct frame_view *view);

#endif
