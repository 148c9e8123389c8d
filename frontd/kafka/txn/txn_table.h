/* txn_table: the rows of Kafka's transactions (KafkaTxn), in a table for each namespace. A gateway
 * keeps nothing that matters, so any number of them may work on a row. Each change has these steps:
 *
 *   read the row --> end its streams --> decide --> write, if the row --> end its streams --> done
 *        ^           if it is decided               is still the same     if it is decided
 *        '------------------------------------------------' it is not
 *
 * Each gateway also watches all tables. It aborts expired transactions, and finishes decided ones.
 * The gateway that has last used a row does so first.
 *
 * The table is a compacted stream, so that its rows cost no memory. The table has no age limit,
 * which would also remove unfinished rows. Instead, the gateways purge the table below the
 * *settled* offset, where all rows are finished. A gateway that starts reads from there on. */
#ifndef FRONTD_KAFKA_TXN_TXN_TABLE_H
#define FRONTD_KAFKA_TXN_TXN_TABLE_H

#include "common/gateways/kafka_txn.h"

#include "frontd/kafka/core/call.h"

enum { UUID_SIZE = sizeof(struct uuid) };

/* Change the row or leave it, and return the error for the client. A changed row is written even
 * with an error. It may be called several times. Only an open row has streams, and a missing row
 * has no producer. */
typedef int txn_decide_fn(struct kafka_call *call, struct kafka_txn_view *row);

/* The first member of call->state. */
struct txn_change {
    struct span id;
    struct span key; /* kafka_txn_key */
    txn_decide_fn *decide;
    kafka_step_fn *next;
    struct txn_job *job;
    uint64_t number; /* for `decide`: that of a new transaction */
    /* for `next`: */
    int error;                 /* of `decide`; COORDINATOR_NOT_AVAILABLE: the outcome is unknown */
    struct kafka_txn_view row; /* its spans are not valid */
};

struct txn_tables *txn_tables_new(struct frontd *frontd);
void txn_tables_free(struct txn_tables *self);

/* Make the change in call->state, then call its `next`. Replaces call->on_end. */
void txn_tables_change(struct txn_tables *self, const struct catalog_stream *table,
                       struct kafka_call *call);
/* Does this gateway know that all streams of the row have ended? */
bool txn_tables_has_ended(const struct txn_tables *self, struct span key,
                          const struct kafka_txn_view *row);
/* Is the row finished, and unused for kafka.transactional_id_expiry? It is then like none. */
bool txn_row_has_expired(const struct frontd *frontd, const struct kafka_txn_view *row);
/* The table's settled offset; 0: it is not known. */
uint64_t txn_tables_settled(const struct txn_tables *self, const struct catalog_stream *table);
/* Append a Read for the row with this key. With an empty key: for all rows from this offset on, or
 * from the first one if the offset is 0. */
void txn_table_put_read(struct buf *out, const struct catalog_stream *table, struct span key,
                        uint64_t offset);

#endif
