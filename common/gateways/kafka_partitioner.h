/* kafka_partitioner: chooses the partition for a key, as Kafka's Java producer does by default. */
#ifndef COMMON_GATEWAYS_KAFKA_PARTITIONER_H
#define COMMON_GATEWAYS_KAFKA_PARTITIONER_H

#include <stdint.h>

#include "common/base/span.h"

uint32_t kafka_partition_of_key(struct span key, uint32_t count);

#endif
