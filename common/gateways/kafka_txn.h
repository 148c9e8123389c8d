/* kafka_txn: what the Kafka gateway, copiers and adminctl know about the table of transactions. */
#ifndef COMMON_GATEWAYS_KAFKA_TXN_H
#define COMMON_GATEWAYS_KAFKA_TXN_H

#include "common/wire/kafka.pb-c.h"
#include "common/wire/kafka.view.h"

#define KAFKA_TXN_TABLE "__transaction_state"
#define KAFKA_TXN(name) RAILGUN__KAFKA_TXN__STATE__##name

/* The key of a record that names the *settled* offset: no row below it is unfinished. */
#define KAFKA_TXN_SETTLED "\xffsettled"

/* No transaction has this number. Its end only tells a stream of a producer at another site. */
enum { KAFKA_TXN_ELSEWHERE = 1 };

/* The key of an ID's row. It is the ID itself, unless that is long or reserved. */
struct span kafka_txn_key(struct span id, struct buf *room);
/* Append an Ensure that creates the table. Its keys are on disk. */
void kafka_txn_put_ensure(struct buf *out);
/* A number that changes with each epoch, transaction and decision. */
uint64_t kafka_txn_version(const struct kafka_txn_view *row);

static inline bool kafka_txn_is_finished(const struct kafka_txn_view *row)
{
    return row->state != KAFKA_TXN(OPEN) && row->streams.size == 0;
}

/* Has a switch brought the row, and has nobody used it since? */
static inline bool kafka_txn_is_copy(const struct kafka_txn_view *row)
{
    return row->copied_version == kafka_txn_version(row);
}

/* Begin the next epoch, as after a timeout. This aborts an open transaction. The row must not have
 * the streams of a commit. */
static inline void kafka_txn_fence(struct kafka_txn_view *row)
{
    row->previous_producer = row->producer;
    row->previous_epoch = row->epoch++;
    if (row->guest_producer == row->producer && row->guest_epoch >= row->epoch) {
        row->epoch = row->guest_epoch + (row->guest_epoch < INT16_MAX);
    }
    row->state = KAFKA_TXN(ABORT);
    row->committer = 0;
}

/* Does this publish have a row about a transaction that has begun earlier? A full disk must not
 * keep that open. It refuses new transactions and epochs, which would use up its reserve. */
bool kafka_txn_is_urgent(struct span stream, struct span expect, struct span batch);

#endif
