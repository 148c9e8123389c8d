/* txn: accepts transactions, and answers them when their outputs are stored. Only for this folder;
 * groups.h has the handlers. */
#ifndef LOGD_CONSUMERS_TXN_H
#define LOGD_CONSUMERS_TXN_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"

struct bus_link;
struct groups;

/* Part of struct groups. In the leader's memory only. */
struct txns {
    struct list waiting;     /* for room in the log, oldest first */
    struct list open;        /* proposed and not answered; oldest first */
    struct hash64 *by_index; /* the open ones; NULL: there was none yet */
    uint64_t log_at_ms;      /* when to log the answers of targets; 0: there are none */
    bool holds_groups;       /* some get no messages, because their outputs wait */
};

void txns_init(struct txns *self);
/* This replica leads no more, or the stream ends: answer everything. */
void txns_end(struct groups *groups);
void txns_link_down(struct groups *groups, const struct bus_link *link);
/* Returns the loop time of the next call; UINT64_MAX: after the next event. */
uint64_t txns_turn(struct groups *groups);
/* Is none about to be answered? */
bool txns_are_settled(const struct groups *groups);
/* The entry `index` was applied, or one of its outputs was stored or dropped. */
void txns_part_settled(struct groups *groups, uint64_t index, bool is_stored);

#endif
