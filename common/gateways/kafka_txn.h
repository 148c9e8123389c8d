/* kafka_txn: what the Kafka gateway and adminctl both know about the table of transactions. */
#ifndef COMMON_GATEWAYS_KAFKA_TXN_H
#define COMMON_GATEWAYS_KAFKA_TXN_H

#include "common/wire/kafka.pb-c.h"
#include "common/wire/kafka.view.h"

#define KAFKA_TXN_TABLE "__transaction_state"
#define KAFKA_TXN(name) RAILGUN__KAFKA_TXN__STATE__##name

/* Begin the next epoch, as after a timeout. This aborts an open transaction. The row must not have
 * the streams of a commit. */
static inline void kafka_txn_fence(struct kafka_txn_view *row)
{
    row->previous_producer = row->producer;
    row->previous_epoch = row->epoch++;
    row->state = KAFKA_TXN(ABORT);
    row->committer = 0;
}

/* Does this publish have a row about a transaction that has begun earlier? A full disk must not
 * keep that open. It refuses new transactions and epochs, which would use up its reserve. */
bool kafka_txn_is_urgent(struct span stream, struct span expect, struct span batch);

#endif
