/* offsets: the requests about the committed offsets of Kafka's consumer groups. */
#ifndef FRONTD_KAFKA_OFFSETS_OFFSETS_H
#define FRONTD_KAFKA_OFFSETS_OFFSETS_H

#include "frontd/kafka/core/call.h"

kafka_step_fn offsets_commit, offsets_commit_in_txn, offsets_fetch, offsets_delete;

#endif
