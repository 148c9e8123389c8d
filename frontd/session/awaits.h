/* awaits: does a client still wait for the answer to its change? Only then may frontd ask again for
 * a change that a daemon has refused as superseded (frontd/base/line.h). */
#ifndef FRONTD_SESSION_AWAITS_H
#define FRONTD_SESSION_AWAITS_H

#include "frontd/base/request.h"

/* The request must have its session. */
bool session_awaits(const struct request *request);

#endif
