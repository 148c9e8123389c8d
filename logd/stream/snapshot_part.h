/* snapshot_part: one part of a snapshot (logd/recovery/snapshot.h) in the log: an EntryState of
 * log.proto. Pure. */
#ifndef LOGD_STREAM_SNAPSHOT_PART_H
#define LOGD_STREAM_SNAPSHOT_PART_H

#include "common/wire/log.view.h"

/* Returns 0 or ERR_BAD_FORMAT. */
int snapshot_part_read(struct span payload, struct entry_state_view *ret_part);

#endif
