/* slow_subscriber: slows down publishers while a subscriber with the policy WAIT has much output,
 * and closes the connection of one that does not read. Other frontds learn of it as load (load.c).
 * @thread loop */
#ifndef FRONTD_TOPICS_SWITCH_SLOW_SUBSCRIBER_H
#define FRONTD_TOPICS_SWITCH_SLOW_SUBSCRIBER_H

#include "frontd/session/session.h"
#include "frontd/topics/switch/subscription.h"

enum { WAIT_OUTBOUND_BYTES_MAX = 64 << 20 };

/* Set in the ids of subscriptions with the policy WAIT, so that every frontd can tell. */
#define WAIT_ID_BIT (UINT64_C(1) << 63)

/* It is not slow before it has so much output, unless the frontd has too much in all. */
void slow_subscriber_allow_lag(struct session *subscriber, uint64_t bytes);
/* So many bytes of the run were added to the subscriber's output. */
void slow_subscriber_sent(struct session *subscriber, const struct run *run, uint64_t bytes);
/* The run was forwarded to these subscriptions of another frontd. */
void slow_subscriber_forwarded(const struct run *run, const uint64_t *ids, uint32_t count);
/* The session's output has become shorter. Returns true if it was slow, and is not any more. */
bool slow_subscriber_has_caught_up(struct session *subscriber);

#endif
