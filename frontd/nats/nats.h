/* nats: serves clients of NATS. Subjects are topics of the default exchange (docs/use/nats.md). */
#ifndef FRONTD_NATS_NATS_H
#define FRONTD_NATS_NATS_H

#include "frontd/gateway/ports.h"

extern const struct gateway_module nats_module;

#endif
