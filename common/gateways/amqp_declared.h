/* amqp_declared: a queue or an exchange as a client has declared it, and how the field `gateway`
 * keeps that. amqp_queue.h and amqp_exchange.h say what it means. No I/O.
 *
 *     amqp.type=topic                 only of an exchange
 *     amqp.flags=durable auto-delete internal
 *     amqp.arguments=TABLE            see amqp_text.h
 *     amqp.defaults=TABLE             from a policy */
#ifndef COMMON_GATEWAYS_AMQP_DECLARED_H
#define COMMON_GATEWAYS_AMQP_DECLARED_H

#include "common/gateways/amqp_codec.h"

#define AMQP_UNSUPPORTED " is not supported by Railgun"

/* It borrows all its bytes. */
struct amqp_declared {
    struct span name;  /* the client's */
    struct span vhost; /* only for the words of errors; it is not stored */
    struct span type;  /* of an exchange */
    struct span owner; /* of an exclusive queue: a word for its connection */
    struct span arguments;
    struct span policy; /* its definition: see amqp_policy_find */
    uint64_t binds;     /* of an auto-delete exchange: it rises with each new binding from it */
    bool is_exchange;
    bool is_durable;
    bool is_auto_delete;
    bool is_internal;
};

/* The result borrows from `gateway`, and from `room`, whose content is replaced. */
struct amqp_declared amqp_declared_read(struct span native, struct span gateway, struct buf *room);
/* Append the text of `gateway`. Of the policy it keeps only what `names` has, which are separated
 * by spaces. Arguments with other names are kept if they have at most 1 KiB together. */
void amqp_declared_put(struct buf *gateway, const struct amqp_declared *self, const char *names);

struct amqp_value amqp_declared_argument(const struct amqp_declared *self, const char *name);
/* The policy's value for an argument. There, names have no "x-". */
struct amqp_value amqp_declared_default(const struct amqp_declared *self, const char *name);
/* The argument if it is a string, else the policy's string. Without either, `data` is NULL. */
struct span amqp_declared_text(const struct amqp_declared *self, const char *name);

/* Append "queue 'jobs' in vhost '/'". */
void amqp_declared_show(struct buf *out, const struct amqp_declared *self);

/* If these return false, they have appended RabbitMQ's words for code 406. */
/* Is this argument absent, or the name of an exchange? */
bool amqp_declared_check_exchange(const struct amqp_declared *self, const char *name,
                                  struct buf *problem);
/* Have both the same type, flags, and arguments of these `names`? */
bool amqp_declared_agrees(const struct amqp_declared *wanted, const struct amqp_declared *stored,
                          const char *names, struct buf *problem);

#endif
