/* timers: the Timers request, and what other requests need to know about timers. */
#ifndef FRONTD_RGP_TIMERS_H
#define FRONTD_RGP_TIMERS_H

#include "frontd/session/session.h"

/* Does this Timers.op change nothing? */
bool timers_only_asks(uint32_t op);
/* Call in the `done` of a Describe, with the stream's StreamInfo. Returns true if the stream has
 * timers: the request is then held, and answered with their state. */
bool timers_describe(struct request *request, struct span info);

#endif
