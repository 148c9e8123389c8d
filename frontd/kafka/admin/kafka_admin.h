/* kafka_admin: Kafka's requests about topics, settings, users and the cluster. As the highest of
 * Kafka's rooms, it also lists the handlers for groups, transactions, offsets and share groups. */
#ifndef FRONTD_KAFKA_ADMIN_KAFKA_ADMIN_H
#define FRONTD_KAFKA_ADMIN_KAFKA_ADMIN_H

#include "frontd/kafka/core/call.h"

struct kafka_part *kafka_admin_new(struct frontd *frontd);
/* Call it after the connections have closed. */
void kafka_admin_free(void *part);

#endif
