/* monitor: RabbitMQ's management HTTP API (docs/use/amqp-api.md). */
#ifndef FRONTD_AMQP_MONITOR_MONITOR_H
#define FRONTD_AMQP_MONITOR_MONITOR_H

#include "frontd/gateway/ports.h"

extern const struct gateway_module amqp_monitor_module;

#endif
