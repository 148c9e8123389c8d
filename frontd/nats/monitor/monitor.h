/* monitor: NATS's monitoring port, with /healthz, /varz, /connz and /jsz (docs/use/nats.md). */
#ifndef FRONTD_NATS_MONITOR_MONITOR_H
#define FRONTD_NATS_MONITOR_MONITOR_H

#include "frontd/gateway/ports.h"

/* It starts after nats_module. */
extern const struct gateway_module nats_monitor_module;

#endif
