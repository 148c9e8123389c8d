/* monitor: the routes of RabbitMQ's HTTP API that scalers and probes read
 * (docs/operate/monitor.md). */
#ifndef FRONTD_AMQP_MONITOR_MONITOR_H
#define FRONTD_AMQP_MONITOR_MONITOR_H

#include "frontd/gateway/ports.h"

extern const struct gateway_module amqp_monitor_module;

#endif
