/* restore: adds records of a backup to a stream that was created for it (`restoring` in its
 * configuration), with their offsets and times. Records may also stay in the object store. */
#ifndef LOGD_STREAM_RESTORE_H
#define LOGD_STREAM_RESTORE_H

#include <stdint.h>

#include "common/bus/bus.h"
#include "logd/base/request.h"

struct journal_entry;
struct stream;

/* Handle BUS_LOG_RESTORE. Answers when the records are durable. */
void restore_handle(const struct request *request);
/* Apply the part of an EntryShipped that is only for a stream that is being restored. Returns 0 or
 * ERR_BAD_FORMAT. */
int restore_apply(struct stream *stream, const struct journal_entry *entry);
/* An entry was applied. */
void restore_applied(struct stream *stream, uint64_t index);

#endif
