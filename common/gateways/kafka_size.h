/* kafka_size: what Kafka counts for records whose compressed form we do not see. */
#ifndef COMMON_GATEWAYS_KAFKA_SIZE_H
#define COMMON_GATEWAYS_KAFKA_SIZE_H

#include <stdint.h>

#include "common/base/span.h"

/* A low estimate of the size of a RecordBatch in Kafka, whatever the codec. It compresses the
 * batch once. @thread any */
uint64_t kafka_size_estimate(struct span batch);

#endif
