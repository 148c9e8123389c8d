/* restore: adds records of a backup to a stream that was created for it (`restoring` in its
 * configuration), with their offsets and times. Records may also stay in the object store. Copies
 * get their records in the same way. */
#ifndef LOGD_STREAM_RESTORE_H
#define LOGD_STREAM_RESTORE_H

#include "common/bus/bus.h"
#include "logd/base/request.h"

struct answer_error;
struct journal_entry;
struct stream;

/* A restore or a mirror may move a stream to an offset up to this one. Some readers of the log
 * refuse offsets above INT64_MAX, so later publishes must never get there. */
#define RESTORE_OFFSET_MAX (UINT64_C(1) << 62)

/* Handle BUS_LOG_RESTORE. Answers when the records are durable. */
void restore_handle(const struct request *request);
/* Its steps, which a Copy shares. They return 0 or the error for the sender. Propose an encoded
 * Restore, or its beginning; those of a set of removed offsets that are new; one blank. */
int restore_propose_page(struct stream *stream, struct span page, struct answer_error *ret_refusal);
int restore_propose_removed(struct stream *stream, struct span removed);
int restore_propose_skip(struct stream *stream);
/* Give a table of timers this TimerMark, even if it is lower than its own. */
int restore_propose_mark(struct stream *stream, struct span mark);
/* Send the refusal if it has an error. Otherwise answer when all proposed entries are applied. */
void restore_answer(const struct request *request, struct answer_error *refusal);
/* Apply the part of an EntryShipped that is only for a stream that is being restored. Returns 0 or
 * ERR_BAD_FORMAT. */
int restore_apply(struct stream *stream, const struct journal_entry *entry);
/* An entry was applied. */
void restore_applied(struct stream *stream, uint64_t index);

#endif
