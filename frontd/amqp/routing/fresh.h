/* fresh: tells when this frontd's catalogue has all changes that were made before some moment. It
 * asks the catalogue's leader, and never takes silence for a yes. One question is open at a time,
 * and all who come meanwhile share the next. */
#ifndef FRONTD_AMQP_ROUTING_FRESH_H
#define FRONTD_AMQP_ROUTING_FRESH_H

#include "frontd/gateway/gateway.h"

struct amqp_fresh *amqp_fresh_new(struct frontd *frontd, struct owner *owner);

/* Names the present moment, and asks nothing. Never 0. */
uint64_t amqp_fresh_mark(const struct amqp_fresh *self);

/* Begin with list_init(&link), and end with list_remove(&link). */
struct amqp_fresh_waiter {
    struct list link;
    struct gateway_client *client;
    uint64_t free_revision; /* a catalogue in which its vhost's relay is not on hold; 0: none */
};
/* Has the catalogue all that was changed before the mark? If not, the question is repeated until it
 * has an answer, and then the waiter's client is woken. It should call again. */
bool amqp_fresh_has(struct amqp_fresh *self, uint64_t mark, struct amqp_fresh_waiter *waiter);
/* The same, but also false while the client's vhost is on hold: its routes may be incomplete. */
bool amqp_fresh_may_route(struct amqp_fresh *self, uint64_t mark, struct amqp_fresh_waiter *waiter);

#endif
