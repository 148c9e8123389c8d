/* appends: transactions with a conditional output (Output.key_offset). Only the target can check
 * the condition, so the target decides whether the whole transaction happens.
 *
 * 1. The source logs only the append. The append waits in the outbox, and carries the *rest* of the
 *    transaction: the acknowledgements and the other outputs. Its inputs are *undecided*: they may
 *    be delivered again, but no other transaction takes them, and their group cannot seek.
 * 2. The source forwards the append alone. The target logs either the records or a refusal, so each
 *    repeat gets the same *verdict* (logd/ids/received.h).
 * 3. One entry of the source removes the append from the outbox and, unless it was refused, has the
 *    rest. Until that entry is applied, the source forwards nothing later to that target: the
 *    target remembers only its newest verdicts.
 *
 * tests/unit/logd/appends_model_test.c tries these rules with lost messages and new leaders. */
#ifndef LOGD_TXN_APPENDS_H
#define LOGD_TXN_APPENDS_H

#include "logd/consumers/groups.h"
#include "logd/records/outbox.h"

/* The undecided inputs of this group; NULL: it has none. Only for the leader. */
const struct ranges *appends_undecided(struct groups *groups, uint64_t group_id);
/* An append with this `rest` was proposed. */
void appends_proposed(struct groups *groups, struct span rest);
/* Propose the entry of step 3, once the target has answered. Returns 0 with its index, or an error
 * of stream_propose_shared. */
int appends_propose_verdict(struct groups *groups, const struct outbox_target *target,
                            const struct outbox_output *append, uint64_t *ret_index);
/* This replica leads no more. */
void appends_end(struct groups *groups);

#endif
