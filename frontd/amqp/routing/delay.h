/* delay: a message that waits at an x-delayed-message exchange is a timer of the relay's stream. */
#ifndef FRONTD_AMQP_ROUTING_DELAY_H
#define FRONTD_AMQP_ROUTING_DELAY_H

#include "common/gateways/amqp_message.h"
#include "common/gateways/amqp_names.h"

#define AMQP_DELAY_TABLE  AMQP_RELAY_STREAM "._timers"
#define AMQP_DELAY_HEADER "rg-delayed-at" /* the exchange where routing goes on */

/* Append the key and the `headers` (batch_append) of that record. Its payload is the body. */
void amqp_delay_put(const struct amqp_message *message, struct span delayer, uint64_t delay_ms,
                    struct buf *key, struct buf *headers);

#endif
