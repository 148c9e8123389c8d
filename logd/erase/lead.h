/* lead: the steps of a stream's leader in an erasure: the three entries in its log, and the work in
 * the object store. docs/internals/erasure.md lists the steps with their reasons. */
#ifndef LOGD_ERASE_LEAD_H
#define LOGD_ERASE_LEAD_H

#include "logd/erase/private.h"

struct erase_lead;
struct wanted;

struct erase_lead *erase_lead_new(struct logd *logd, const struct wanted *wanted);
/* Take the steps that are possible towards the erasure `number`. Returns what the stream waits for;
 * NODE: this node's round. */
erase_place erase_lead_step(struct erase_lead *self, struct stream *stream, uint64_t number);
/* Forget the streams that need no steps of this node any more. */
void erase_lead_tidy(struct erase_lead *self);
/* Call it at the end of each turn. */
void erase_lead_turn(struct erase_lead *self);

#endif
