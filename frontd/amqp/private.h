/* The parts of the AMQP gateway.
 *
 *   input --> commands of a channel, in order --> handler --> frames for the session
 *
 * A command is a method with its content. A channel runs one command at a time, and other channels
 * go on meanwhile. A handler ends its command, or names the next step: with gateway_then on the
 * channel's call, amqp_when_fresh or amqp_repeat. */
#ifndef FRONTD_AMQP_PRIVATE_H
#define FRONTD_AMQP_PRIVATE_H

#include "common/gateways/amqp_method.h"
#include "common/gateways/amqp_names.h"

#include "frontd/amqp_routing/sender.h"
#include "frontd/gateway/consumer.h"

/* For "%.*s". */
#define AMQP_TEXT(span) (int) (span).size, (span).size != 0 ? (const char *) (span).data : ""

struct amqp {
    struct frontd *frontd;
    struct amqp_routing routing;
};

struct amqp_client {
    struct gateway_client gateway; /* the first member */
    struct amqp *amqp;
    char *login; /* these two as the client has sent them */
    char *vhost;
    struct gateway_consumers members; /* of consumers and gets */
    struct amqp_owned *owned;
};

struct amqp_channel {
    struct gateway_call call; /* of the running command; the first member */
    struct amqp_client *client;
    uint16_t number;
    struct amqp_method method; /* of the running command; its handler may change it */
    void *work;                /* for that handler; NULL at first */
    /* The first Error since the last step, or else the last answer. A handler that needs more sets
     * call.on_answer, which lasts until its command ends. */
    int error;
    struct buf answer;
    struct buf last_queue; /* the last one that was declared */
};

static inline struct amqp_channel *amqp_channel_of(struct gateway_call *call)
{
    return (struct amqp_channel *) call;
}

/* --- channel.c: for the steps of a command --- */

/* End the command. The client gets `reply`, unless that is NULL or the method has no_wait. */
void amqp_done(struct amqp_channel *self, const struct amqp_method *reply);
/* End the command with an exception. 403 to 406 close the channel, other codes the connection. The
 * code's name is put before the text. */
__attribute__((format(printf, 3, 4))) void amqp_fail(struct amqp_channel *self, enum amqp_code code,
                                                     const char *format, ...);
/* Go on when the catalogue has all changes that were made until now. */
void amqp_when_fresh(struct amqp_channel *self, gateway_step_fn *next);
/* The same after a pause, which grows with each call. After a minute, the connection is closed. */
void amqp_repeat(struct amqp_channel *self, gateway_step_fn *next);
/* Handle `error`: repeat from `again` after a passing fault, a conflict, or if a stream is gone;
 * else fail with the Error's words. Returns false if there is no error. */
bool amqp_has_failed(struct amqp_channel *self, gateway_step_fn *again);

/* --- reply_to.c --- */

/* Is it AMQP_REPLY_QUEUE, or an address below that? */
bool amqp_is_reply_queue(struct span name);

#endif
