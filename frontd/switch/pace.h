/* pace: slows down publishers while a subscriber with the policy WAIT has much output, and closes
 * the connection of one that does not read. @thread loop */
#ifndef FRONTD_SWITCH_PACE_H
#define FRONTD_SWITCH_PACE_H

#include "frontd/session/session.h"

enum { PACE_OUTBOUND_BYTES_MAX = 64 << 20 };

/* So many bytes were added to the subscriber's output. `publisher` is NULL on another frontd. */
void pace_sent(struct session *subscriber, struct session *publisher, uint64_t bytes);
/* The session's output has become shorter. */
void pace_room(struct session *subscriber);

#endif
