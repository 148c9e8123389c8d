/* awaits: does a client still wait for the answer to its change? Only then may frontd ask again for
 * a change that a daemon has refused as superseded (frontd/base/line.h). */
#ifndef FRONTD_SESSION_AWAITS_H
#define FRONTD_SESSION_AWAITS_H

#include "frontd/base/line.h"

/* The request must have its session. */
lines_is_awaited_fn session_awaits;

#endif
