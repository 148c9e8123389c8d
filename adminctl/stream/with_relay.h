/* with_relay: the relay's stream has the dead letters of all queues, so it switches with them. */
#ifndef ADMINCTL_STREAM_WITH_RELAY_H
#define ADMINCTL_STREAM_WITH_RELAY_H

#include "adminctl/base/request.h"
#include "common/base/key_filter.h"

/* If the matchers choose a lasting queue, let them choose that stream. Returns an exit code. */
int with_relay(struct ctl *ctl, struct key_filter **matchers);

#endif
