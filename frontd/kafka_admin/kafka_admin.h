/* kafka_admin: Kafka's requests about consumer groups, committed offsets, topics and settings. */
#ifndef FRONTD_KAFKA_ADMIN_KAFKA_ADMIN_H
#define FRONTD_KAFKA_ADMIN_KAFKA_ADMIN_H

#include "frontd/kafka/call.h"

struct kafka_part *kafka_admin_new(struct frontd *frontd);
/* Call it with the part's `state`, after the connections have closed. */
void kafka_admin_free(void *state);

#endif
