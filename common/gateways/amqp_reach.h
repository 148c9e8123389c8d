/* amqp_reach: finds the exchanges from which a message can reach certain queues: by a binding, also
 * through other exchanges, or by an alternate exchange. A copy of the queues needs them. No I/O. */
#ifndef COMMON_GATEWAYS_AMQP_REACH_H
#define COMMON_GATEWAYS_AMQP_REACH_H

#include "common/wire/view.h"

struct amqp_reach;

/* `exchanges` is the ListOk of a vhost's exchanges. It must stay. */
struct amqp_reach *amqp_reach_new(struct span exchanges);
void amqp_reach_destroy(struct amqp_reach **self);

/* Add all that leads to a queue with these bindings. */
void amqp_reach_add_queue(struct amqp_reach *self, struct span bindings);
/* Add the exchange that clients know by this name, and all that leads to it. */
void amqp_reach_add_exchange(struct amqp_reach *self, struct span exchange);
/* `native` is a name in the list. */
bool amqp_reach_has(const struct amqp_reach *self, struct span native);

#endif
