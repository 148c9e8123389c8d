/* transactions: the requests about Kafka's transactions. txn_table.h keeps their state. */
#ifndef FRONTD_KAFKA_TXN_TRANSACTIONS_H
#define FRONTD_KAFKA_TXN_TRANSACTIONS_H

#include "frontd/kafka/core/partition_list.h"
#include "frontd/kafka/txn/txn_table.h"

#define PRODUCER_BIT (UINT64_C(1) << 63) /* makes our producer from Kafka's producer ID */

/* The first member of call->state, for the requests of a transactional producer. */
struct txn_request {
    struct txn_change change;
    int64_t producer;
    int64_t epoch;
    struct partitions list;
    int64_t timeout_ms; /* InitProducerId */
    int64_t commits;    /* EndTxn */
    bool knows_fenced;  /* the version has PRODUCER_FENCED */
};

/* The table of the client's namespace, or NULL. */
const struct catalog_stream *txn_find_table(const struct kafka_call *call);
/* Add the partitions of a TxnOffsetCommit to the row, unless change.error is set. */
void txn_add_positions(struct kafka_call *call, kafka_step_fn *next);
/* The IDs of the streams to which the row's transaction may write records. */
struct span txn_written(struct kafka_call *call, const struct kafka_txn_view *row);
struct transaction_view txn_for_stream(const struct txn_change *change);

/* Give this error to the partitions that are being frozen, because a freeze waits for open
 * transactions. But not while it also waits for members, who need them to finish their work. */
void txn_refuse_frozen(struct kafka_call *call, const struct partitions *list, int error);

/* --- the handlers --- */

kafka_step_fn txn_init_producer_id, txn_add_partitions, txn_add_offsets, txn_end;
kafka_step_fn txn_describe, txn_list;
kafka_step_fn txn_describe_producers, txn_write_markers;

#endif
