/* producer_txns: the open transactions of Kafka's producers in one stream. An OPEN entry begins
 * one, and all batches of its producer belong to it until an END entry. Readers stop at the oldest
 * of these records (stream_stable_offset). An abort adds them to the removed set.
 *
 * The stream never decides to end a transaction. txn/transact.h takes the requests. */
#ifndef LOGD_STREAM_PRODUCER_TXNS_H
#define LOGD_STREAM_PRODUCER_TXNS_H

#include "common/base/list.h"
#include "common/wire/client.view.h"
#include "common/wire/log.view.h"
#include "common/wire/offset_set.h"
#include "logd/base/origin.h"

struct stream;

struct producer_txn {
    struct list node;
    struct transaction_view is; /* points into `bytes` */
    struct buf bytes;
    struct buf positions; /* an EntryOpen with only these fields */
    struct offset_set offsets;
    uint64_t ts_us;
};

/* A request for an OPEN or END entry. */
struct transact_request {
    struct list node;
    uint64_t ticket;
    uint16_t type;
    uint8_t kind;
    struct buf entry;
    struct transaction_view is; /* points into `entry` */
    uint64_t index;             /* it waits for this entry: its own, or one that must come first */
    uint64_t floor;             /* for the answer to a position: the group's present one */
    bool is_proposed;
};

struct producer_txns {
    /* Replicated: */
    struct list open;     /* oldest first */
    uint64_t hidden_from; /* the lowest offset in them; 0: none */
    uint64_t first_index; /* of the stream's first transactional batch ever; 0: none */
    uint32_t open_count;
    /* On the leader: */
    uint32_t request_count;
    struct list requests;   /* oldest first */
    struct hash64 *current; /* the oldest request of each producer; NULL: there has been none */
};

/* Is a transaction open, or about to be? */
bool producer_txns_any(const struct stream *stream);
/* The producer's open transaction; NULL: none. */
struct producer_txn *producer_txns_find(const struct stream *stream, uint64_t producer);
/* Would the commit of an open transaction move this group? */
bool producer_txns_has_position(const struct stream *stream, uint64_t group_id);
/* Among these positions; 0: none has a rank. */
uint64_t producer_txns_highest_rank(const struct stream *stream, uint64_t group_id);
/* May the batch be proposed? Returns 0, ERR_FENCED, ERR_STALE_DELIVERY, or ERR_AGAIN if that
 * depends on an entry in flight. `id` is the transactional ID for which the gateway has checked the
 * rights, or empty. Others can learn a producer's number, so that alone must not be enough. */
int producer_txns_admit(const struct stream *stream, const struct origin *origin,
                        bool is_transactional, struct span id);
/* Append the stable offset and the oldest transactions to a StreamInfo. */
void producer_txns_append_info(const struct stream *stream, struct buf *info);
/* Append a TransactOk with a page of the producers above `after`. */
void producer_txns_list(const struct stream *stream, uint64_t after, struct buf *out);

/* Apply an OPEN or END entry, also during recovery. Returns 0 or ERR_BAD_FORMAT. */
int producer_txns_apply(struct stream *stream, const struct journal_entry *entry);
/* The same for a batch of this producer. */
void producer_txns_apply_batch(struct stream *stream, uint64_t producer,
                               const struct journal_entry *entry);
/* Find the stable offset again, as when first_offset has risen. Wakes the readers if it moves. */
void producer_txns_update(struct stream *stream);

void producer_txns_free_request(struct stream *stream, struct transact_request *request);
/* End all requests with this error, also proposed ones: they can be repeated. 0: no answers. */
void producer_txns_refuse(struct stream *stream, int error);
void producer_txns_release(struct stream *stream);

/* Append the transactions to a StreamState, and take those of one. Release them before the
 * stream's origins, and load them after. */
void producer_txns_save(const struct stream *stream, struct buf *out);
int producer_txns_load(struct stream *stream, const struct stream_state_view *state);

#endif
