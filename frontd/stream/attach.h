/* attach: makes a consumer a member of its group at logd, and answers Consume. */
#ifndef FRONTD_STREAM_ATTACH_H
#define FRONTD_STREAM_ATTACH_H

#include "common/base/buf.h"
#include "common/base/span.h"

#include "frontd/stream/channel.h"

/* Compare two valid GroupSpecs: append a Diff message, as field `number`, for each field of
 * `wanted` (may be empty) that is set and differs from `stored`. Returns the number of Diffs. */
unsigned attach_differs(struct buf *out, uint32_t number, struct span wanted, struct span stored);

/* End the channel before it is open: the client gets an Error if it waits for ConsumeOk, else a
 * Cancel. Removes the channel without telling logd. */
void attach_refuse(struct channel *channel, int error, const char *detail);

/* Users have changed: close the channels of pushes whose makers may no longer read. */
void attach_check_pushes(struct frontd *frontd);

#endif
