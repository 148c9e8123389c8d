/* first_partition: decides for a client whether NAME._p0 stands for the stream NAME. */
#ifndef FRONTD_SESSION_FIRST_PARTITION_H
#define FRONTD_SESSION_FIRST_PARTITION_H

#include "frontd/session/session.h"

/* The name of the stream that the client means. It is `name`, or the beginning of `name`. A gateway
 * that marks corrs checks rights itself: auth_may goes by this name, too. */
struct span session_real_name(const struct session *session, struct span name);

#endif
