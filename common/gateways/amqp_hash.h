/* amqp_hash: how an x-consistent-hash exchange chooses one destination for a message. No I/O.
 *
 * It uses weighted rendezvous hashing: each destination gets a score from its name, its weight and
 * the message's hash, and the highest score wins. So the choice needs no stored ring, and does not
 * depend on the order of the bindings. A destination that comes or goes moves only its own keys.
 *
 * The scores must never change: nodes of two releases would split one key between two queues. */
#ifndef COMMON_GATEWAYS_AMQP_HASH_H
#define COMMON_GATEWAYS_AMQP_HASH_H

#include "common/gateways/amqp_declared.h"
#include "common/gateways/amqp_message.h"

#define AMQP_HASH_ARGUMENTS "hash-header hash-property"

/* If these two return false, they have appended the words for code 406. */
bool amqp_hash_check_arguments(const struct amqp_declared *exchange, struct buf *problem);
bool amqp_hash_check_weight(struct span binding_key, struct buf *problem);

/* The weight that a binding's key stands for; 0: the key is not a valid weight. */
double amqp_hash_weight(struct span binding_key);
/* Hash the routing key, or the header or property that the exchange's `arguments` name. All
 * messages that lack the header or property get the same hash. */
uint64_t amqp_hash_message(struct span arguments, const struct amqp_message *message);
/* `name` is the destination's native name. The score is above 0 if the weight is. A score below
 * `best` may be returned as 0, which saves computing a logarithm for nearly every destination. */
double amqp_hash_score(uint64_t message_hash, struct span name, bool is_exchange, double weight,
                       double best);

#endif
