/* knock: finds out whether a node without sessions is *stopped*, or only cut off or hung. It is
 * stopped if its machine refuses connections to the ports of its raftd and of all its frontds. A
 * firewall that rejects connections looks the same. @thread the loop's own */
#ifndef COMMON_BUS_KNOCK_H
#define COMMON_BUS_KNOCK_H

#include "common/bus/bus.h"

enum knock_verdict {
    KNOCK_OPEN, /* there is no answer yet, and there may never be one */
    KNOCK_STOPPED,
    KNOCK_MAY_RUN,
};

struct knock;
struct knock *knock_start(struct bus *bus, uint32_t node);
enum knock_verdict knock_verdict(const struct knock *self);
/* Accepts NULL. */
void knock_destroy(struct knock **self);

#endif
