/* resend: uploads records again that the store has lost, from the chunks on this disk.
 *
 * The new objects get the mark and the folder of the lost ones, so the stream's state stays as it
 * is. Therefore any replica can do it, without a leader: all have the same records below
 * `shipped.end`. The objects are not read back here. Nothing relies on them before a proof has read
 * them. */
#ifndef LOGD_SHIP_RESEND_H
#define LOGD_SHIP_RESEND_H

#include "logd/ship/store.h"

struct resender;

struct resender *resender_new(struct logd *logd, struct store *store);

/* Upload those of the stream's missing records that are in chunks here. It ends early if the store
 * fails. */
void resender_begin(struct resender *self, struct stream *stream);
/* Go on with it. Returns true if it has ended. */
bool resender_turn(struct resender *self);
/* Has it stored an object since resender_begin? */
bool resender_has_sent(const struct resender *self);

#endif
