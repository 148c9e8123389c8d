/* amqp: the gateway for clients of RabbitMQ, which use AMQP 0-9-1. */
#ifndef FRONTD_AMQP_CORE_AMQP_H
#define FRONTD_AMQP_CORE_AMQP_H

#include "frontd/gateway/ports.h"

extern const struct gateway_module amqp_module;

/* What the management API uses of the gateway, which must be on. */
struct amqp_shared {
    struct amqp_routes *routes;
    struct amqp_policies *policies;
};
struct amqp_shared amqp_shared_of(const struct frontd *frontd);

#endif
