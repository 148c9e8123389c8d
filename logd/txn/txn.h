/* txn: accepts transactions, and answers them when their outputs are stored (outputs.h). */
#ifndef LOGD_TXN_TXN_H
#define LOGD_TXN_TXN_H

#include "logd/consumers/groups.h"
#include "logd/records/outbox.h"

extern const struct txn_listeners TXN_LISTENERS; /* for groups_new */

/* A transaction with receipts, or one of an attached consumer. */
void txns_handle(const struct request *request);
/* The entry `index` was applied, or one of its outputs was stored or dropped. */
void txns_part_settled(struct groups *groups, uint64_t index, bool is_stored);
/* The entry `index` has the verdict on this append: its request now waits for that entry. */
void txns_decided(struct groups *groups, const struct outbox_output *append, bool is_refused,
                  uint64_t index);

#endif
