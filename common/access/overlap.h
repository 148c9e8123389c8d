/* overlap: finds the subscriptions after which nats-server checks every message for a connection,
 * stored ones included. No I/O. */
#ifndef COMMON_ACCESS_OVERLAP_H
#define COMMON_ACCESS_OVERLAP_H

#include "common/access/rules.h"

/* Has this subscription a wildcard or a queue, and a subject that is denied for any queue? */
bool overlap_with_deny(const struct rules *rules, const struct rules_wish *wish);

#endif
