/* amqp_death: turns a message into a dead letter, with RabbitMQ's header x-death. No I/O. */
#ifndef COMMON_GATEWAYS_AMQP_DEATH_H
#define COMMON_GATEWAYS_AMQP_DEATH_H

#include "common/gateways/amqp_message.h"

struct amqp_death {
    struct span queue;
    const char *reason; /* "rejected", "expired", "maxlen" or "delivery_limit" */
    uint64_t time_s;
    struct span exchange; /* where the dead letter goes */
    struct span key;      /* its `data` is NULL if the message keeps its keys */
};

/* Note the death in the headers, remove the expiration, and set the new exchange and key. `room` is
 * used as in amqp_message_set_header. */
void amqp_death_apply(const struct amqp_death *self, struct amqp_message *message,
                      struct buf *room);
/* Has this dead letter died in the queue before, without a rejection then or since? */
bool amqp_death_is_cycle(const struct amqp_message *letter, struct span queue);

#endif
