/* relays: a vhost's dead letters and delayed messages arrive in one stream. Each gateway runs a
 * *relay* for it, which routes these *letters* to their queues. The stream's group is exclusive, so
 * one relay is active. That one also deletes auto-delete exchanges. */
#ifndef FRONTD_AMQP_RELAY_RELAYS_H
#define FRONTD_AMQP_RELAY_RELAYS_H

#include "frontd/amqp/routing/sender.h"

/* `routing` is borrowed. The owner must end after all connections have closed. */
void amqp_relays_start(struct frontd *frontd, struct owner *owner,
                       const struct amqp_routing *routing);
/* Return the WaitingLetters.relay of the relay's stream with this ID. */
uint64_t amqp_relay_number(struct span stream_id);

#endif
