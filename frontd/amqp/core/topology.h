/* topology: the methods that declare, bind and delete, and what consumers need of a queue. */
#ifndef FRONTD_AMQP_CORE_TOPOLOGY_H
#define FRONTD_AMQP_CORE_TOPOLOGY_H

#include "frontd/amqp/core/private.h"

/* These handlers begin with a fresh catalogue, when the channel's earlier publishes and
 * acknowledgements are in effect. */
gateway_step_fn amqp_queue_declare;
gateway_step_fn amqp_queue_purge;
gateway_step_fn amqp_queue_delete;
gateway_step_fn amqp_exchange_declare;
gateway_step_fn amqp_exchange_delete;
gateway_step_fn amqp_bind; /* binds and unbinds queues and exchanges */

/* RabbitMQ's three permissions, for the client's name of a queue or an exchange. A refusal is
 * logged, and fails the command. */
enum amqp_access { AMQP_CONFIGURE, AMQP_WRITE, AMQP_READ };
bool amqp_allows_queue(struct amqp_channel *channel, enum amqp_access access, struct span name);
bool amqp_allows_exchange(struct amqp_channel *channel, enum amqp_access access, struct span name);
/* May the client go on consuming, after its rights have changed? If not, that is logged. */
bool amqp_may_read(struct amqp_client *client, const struct catalog_stream *stream);

struct amqp_source {
    const struct catalog_stream *stream;
    uint64_t consumer_timeout_ms; /* the consumer's own; 0: none */
    bool is_quorum;
    bool is_auto_delete;
    bool has_single_consumer;
};
/* Find method.queue for a consumer or a get. An empty name becomes that of the last queue. If it is
 * missing, locked, forbidden or no queue, the command fails, now or in a later step. */
bool amqp_source_find(struct amqp_channel *channel, struct amqp_source *ret_source);
/* An auto-delete queue has a consumer, so it must end even if this gateway dies. If that needs a
 * change, ask for it on the channel's call. */
void amqp_source_arm(struct amqp_channel *channel, const struct catalog_stream *stream);

/* --- owned.c: a connection's exclusive queues, and its brief visits to others --- */

/* Their channels of the session are above this number. */
enum { AMQP_OWNED_CHANNELS_ABOVE = 1 << 30 };

struct amqp_owned *amqp_owned_new(struct amqp_client *client);
void amqp_owned_destroy(struct amqp_owned **self);
/* A frame on one of those channels, for which no call waits. */
void amqp_owned_frame(struct amqp_owned *self, const struct gateway_answer *frame);
/* The connection ends: ask on `call` to end all its exclusive queues. It may be repeated. */
void amqp_owned_end(struct amqp_owned *self, struct gateway_call *call);

#endif
