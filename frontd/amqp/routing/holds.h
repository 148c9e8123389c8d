/* holds: makes publishes wait while their vhost is on hold, because its routes may be
 * incomplete. */
#ifndef FRONTD_AMQP_ROUTING_HOLDS_H
#define FRONTD_AMQP_ROUTING_HOLDS_H

#include "frontd/gateway/gateway.h"

struct amqp_holds *amqp_holds_new(struct frontd *frontd, struct owner *owner);

/* Begin with list_init(&link), and end with list_remove(&link). */
struct amqp_hold_waiter {
    struct list link;
    struct gateway_client *client;
    uint64_t free_revision; /* a catalogue in which its vhost's relay is not on hold; 0: none */
};
/* Has this mark of the read barrier passed, and is the client's vhost not on hold? If not, the
 * client is woken later, and should call again. */
bool amqp_holds_may_route(struct amqp_holds *self, uint64_t mark, struct amqp_hold_waiter *waiter);

#endif
