/* nats: serves clients of NATS. Subjects are topics of the default exchange (docs/use/nats.md). */
#ifndef FRONTD_NATS_CORE_NATS_H
#define FRONTD_NATS_CORE_NATS_H

#include "frontd/gateway/ports.h"

enum {
    NATS_PING_HEARTBEATS = 12, /* two minutes, as clients expect */
    NATS_PINGS_MAX = 2,
};

extern const struct gateway_module nats_module;
/* The same over WebSocket. It starts after nats_module. */
extern const struct gateway_module nats_websocket_module;

#endif
