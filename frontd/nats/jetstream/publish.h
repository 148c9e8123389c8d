/* publish: stores a connection's messages in streams, and acknowledges each. */
#ifndef FRONTD_NATS_JETSTREAM_PUBLISH_H
#define FRONTD_NATS_JETSTREAM_PUBLISH_H

#include "common/run/log.h"

#include "frontd/gateway/publisher.h"
#include "frontd/nats/jetstream/held_acks.h"
#include "frontd/nats/jetstream/jetstream.h"

struct jet_store {
    struct gateway_publisher *publisher;
    unsigned rollups;   /* messages whose stream is not purged yet */
    struct list purges; /* for those of them that are stored */
    struct held_acks held;
    struct log_limit refusal_log;
};

void jet_store_begin(struct jet *self);
/* As gateway_publisher_is_blocked, also for the stream's schedules. */
bool jet_store_is_blocked(const struct jet *self, struct span stream, bool is_awaited);
void jet_store(struct jet *self, struct span stream, const struct nats_message *message);
/* Tell the client that its open messages get no acknowledgements. */
void jet_store_abandon(struct jet *self);
/* The connection has closed. */
void jet_store_end(struct jet *self);

#endif
