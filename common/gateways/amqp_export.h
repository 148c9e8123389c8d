/* amqp_export: makes the items of RabbitMQ's definitions, for `adminctl amqp export` and for the
 * management API, which adds further fields. The caller owns each result. No I/O. */
#ifndef COMMON_GATEWAYS_AMQP_EXPORT_H
#define COMMON_GATEWAYS_AMQP_EXPORT_H

#include <jansson.h>

#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_policy.h"

/* The release whose API and files these are. Libraries choose their requests by it. */
#define AMQP_RABBITMQ_VERSION "4.2.5"
/* The first members of the definitions. */
#define AMQP_EXPORT_HEAD                                                                           \
    "\"rabbit_version\":\"" AMQP_RABBITMQ_VERSION                                                  \
    "\",\"rabbitmq_version\":\"" AMQP_RABBITMQ_VERSION                                             \
    "\",\"product_name\":\"Railgun\",\"product_version\":\"" RAILGUN_VERSION "\""

/* Append the name of a namespace as a vhost, for a user whose own namespace is `home`. */
void amqp_export_vhost_name(struct buf *out, struct span namespace_, struct span home);

/* `settings` is the field `gateway` of the vhost's relay. */
json_t *amqp_export_vhost(struct span vhost, struct span settings);
/* In definitions, an operator policy is a parameter. */
json_t *amqp_export_policy(struct span vhost, const struct amqp_policy *policy,
                           bool is_for_definitions);
json_t *amqp_export_queue(struct span vhost, const struct amqp_declared *queue);
json_t *amqp_export_exchange(struct span vhost, const struct amqp_declared *exchange);
/* The first makes what all bindings of a destination share. The second borrows that. */
json_t *amqp_export_destination(struct span vhost, struct span name, bool is_exchange);
json_t *amqp_export_binding(json_t *destination, const struct amqp_binding *binding);

#endif
