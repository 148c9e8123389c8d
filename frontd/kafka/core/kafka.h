/* kafka: serves clients of Kafka's protocol. Each connection is a client inside the process: its
 * requests become frames of a session. Keeps nothing durable. call.h says how to add a request. */
#ifndef FRONTD_KAFKA_CORE_KAFKA_H
#define FRONTD_KAFKA_CORE_KAFKA_H

#include "frontd/kafka/core/call.h"

/* `more` has the requests of another room, and must outlive the result. */
struct kafka *kafka_new(struct frontd *frontd, struct owner *owner, const struct kafka_part *more);

/* See gateway_module.begin. */
void kafka_begin(void *kafka, struct session *session);

#endif
