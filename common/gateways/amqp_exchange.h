/* amqp_exchange: an exchange of AMQP is a native one with a type in its `gateway`. No I/O. */
#ifndef COMMON_GATEWAYS_AMQP_EXCHANGE_H
#define COMMON_GATEWAYS_AMQP_EXCHANGE_H

#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_declared.h"

enum amqp_matching {
    AMQP_BY_NOTHING,
    AMQP_BY_KEY,
    AMQP_BY_FANOUT,
    AMQP_BY_TOPIC,
    AMQP_BY_HEADERS,
    /* The rest choose one destination for a message: see amqp_hash.h. They need level 7. */
    AMQP_BY_HASH,
    AMQP_BY_KEY_HASH, /* all destinations have the same weight */
    AMQP_BY_CHANCE,
};

/* Returns false if the ExchangeSpec is none of AMQP. For `room`, see amqp_declared_read. */
bool amqp_exchange_read(struct span native, struct span spec, struct buf *room,
                        struct amqp_declared *ret_exchange);
/* Each vhost has amq.direct and its like. They are stored only for their own `bindings`, or for a
 * policy. Returns false for other names, and for the default exchange. */
bool amqp_exchange_implied(struct span name, struct amqp_declared *ret_exchange);

enum amqp_matching amqp_exchange_matching(const struct amqp_declared *self);
bool amqp_matching_chooses_one(enum amqp_matching matching);
/* Is it an x-delayed-message exchange? That needs the relay's stream (amqp_queue.h). */
bool amqp_exchange_delays(const struct amqp_declared *self);
/* The client's name of its alternate exchange; `data` is NULL if it has none. */
struct span amqp_exchange_alternate(const struct amqp_declared *self);

/* If these return false, they have appended the words for code 406. */
bool amqp_exchange_check_type(struct span type, struct buf *problem);
bool amqp_exchange_check(const struct amqp_declared *self, struct buf *problem);
bool amqp_exchange_check_binding(const struct amqp_declared *self,
                                 const struct amqp_binding *binding, struct buf *problem);
bool amqp_exchange_agrees(const struct amqp_declared *wanted, const struct amqp_declared *stored,
                          struct buf *problem);

/* Append the fields of its ExchangeSpec, without `bindings`. */
void amqp_exchange_put_spec(struct buf *spec, const struct amqp_declared *self);

#endif
