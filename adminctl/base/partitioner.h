/* partitioner: chooses the partition for a key, as Kafka's Java producer does by default. */
#ifndef ADMINCTL_BASE_PARTITIONER_H
#define ADMINCTL_BASE_PARTITIONER_H

#include "client/railgun.h"

uint32_t partition_of_key(struct rg_bytes key, uint32_t count);

#endif
