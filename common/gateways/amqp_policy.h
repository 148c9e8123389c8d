/* amqp_policy: RabbitMQ's policies, as defaults for new queues and exchanges. Each is a line in the
 * field `gateway` of the relay's stream; amqp_text.h has the syntax. No I/O.
 *
 *     amqp.policy=NAME PATTERN APPLY-TO PRIORITY dead-letter-exchange=failed message-ttl=60000
 *
 * An operator policy's line begins with `amqp.operator_policy=`. The best one of each kind counts,
 * and the operator's limits the other. */
#ifndef COMMON_GATEWAYS_AMQP_POLICY_H
#define COMMON_GATEWAYS_AMQP_POLICY_H

#include "common/gateways/amqp_declared.h"

struct amqp_policy {
    struct span name;
    struct span pattern;  /* a regular expression, which may match any part of a name */
    struct span apply_to; /* all, exchanges, queues, classic_queues, quorum_queues or streams */
    int64_t priority;
    struct span definition; /* a table */
    bool is_operators;
};

/* Can we obey it? Hints about storage and placement are ignored. If not, append a reason. */
bool amqp_policy_check(const struct amqp_policy *self, struct buf *problem);
/* Add a checked policy to that text, or replace the one of its name. */
void amqp_policy_set(struct buf *gateway, const struct amqp_policy *self);
/* These two look only at the name and the kind. */
bool amqp_policy_is_same(const struct amqp_policy *self, const struct amqp_policy *other);
void amqp_policy_remove(struct buf *gateway, const struct amqp_policy *self);
/* Read the next policy of that text. The result borrows from `room`, whose content is replaced. */
bool amqp_policy_next(struct span *gateway, struct buf *room, struct amqp_policy *ret_policy);

/* Matches queues and exchanges with policies. It keeps the policies of the last text, with their
 * compiled patterns, because callers match many objects with the same text. */
struct amqp_policies *amqp_policies_new(void);
void amqp_policies_destroy(struct amqp_policies **self);

struct amqp_policy_match {
    /* The best policy of each kind; empty: there is none. Valid until the next match. */
    struct span name;
    struct span operators_name;
    struct span definition; /* both merged, for `object->policy` */
};
/* The definition borrows from `room`, whose content is replaced. */
struct amqp_policy_match amqp_policies_match(struct amqp_policies *self, struct span gateway,
                                             const struct amqp_declared *object, struct buf *room);

/* The vhost's default type of queues is another line of that text: `amqp.queue_type=quorum`. */
void amqp_default_type_set(struct buf *gateway, bool is_quorum);
bool amqp_default_type_is_quorum(struct span gateway);
/* Give a queue without x-queue-type the default type, if its flags allow that. Its new arguments
 * are then in `room`, whose content is replaced. */
void amqp_default_type_apply(struct span gateway, struct amqp_declared *queue, struct buf *room);

#endif
