/* dead_copies: a removal of records also removes their dead letters. Otherwise `dlq ls` would show
 * a removed record, and a replay would deliver it again.
 *
 * An errand first removes the records, so that none of them can become a dead letter afterwards.
 * Then, for each group, it removes the copies from the dead-letter stream, and last drops the dead
 * letters from the group's list. In this order, a repeated request finds each copy that is left. */
#ifndef FRONTD_RGP_DEAD_COPIES_H
#define FRONTD_RGP_DEAD_COPIES_H

#include "frontd/session/session.h"

/* Take a Remove whose stream has groups with dead letters. Returns a frame result; 0: the usual
 * handler must take the frame. */
int dead_copies_take(struct session *session, const struct frame_view *view);

#endif
