/* round: cleans this node's files of erased records: the journal, chunks, summaries of keys, the
 * database, and the node's objects with recent changes. One round serves all streams that are ready
 * when it begins, and all streams that have left the node. */
#ifndef LOGD_ERASE_ROUND_H
#define LOGD_ERASE_ROUND_H

#include "logd/erase/private.h"

struct erase_round;
struct wanted;

struct erase_round *erase_round_new(struct logd *logd, struct wanted *wanted);
/* Begin or continue a round. Returns false if none is needed; otherwise *ret_place is what it waits
 * for. */
bool erase_round_step(struct erase_round *self, erase_place *ret_place);
/* The files have nothing that the erasures up to this number cover, except in present replicas. */
uint64_t erase_round_done(const struct erase_round *self);

#endif
