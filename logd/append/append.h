/* append: takes publishes into the log: checks them, gives them offsets, proposes them, and answers
 * when they are committed. Publishes wait here in order when the journal has no room. */
#ifndef LOGD_APPEND_APPEND_H
#define LOGD_APPEND_APPEND_H

#include "common/base/payload.h"
#include "common/bus/bus.h"
#include "common/wire/log.view.h"
#include "common/store/journal.h"

struct append;
struct forwarded;
struct logd;
struct stream;

struct append *append_new(struct logd *logd);

/* Handle BUS_LOG_PUBLISH. Answers now or later, and keeps the message's credit until then. */
void append_handle(struct append *self, struct bus_link *link, struct bus_message *message,
                   struct stream *stream);

bool append_has_waiting(const struct append *self);
/* Try waiting publishes again: there may be room. */
void append_retry(struct append *self);
/* At the end of a turn: retry publishes that wait until message IDs are written
 * (ids_pool_is_behind). Returns true if there were any. */
bool append_retry_ids(struct append *self);
/* The sender's link is lost: drop its waiting publishes. */
void append_link_down(struct append *self, const struct bus_link *link);

/* Append a batch made by the daemon itself. The batch waits for room. Fences and record limits do
 * not apply. `done` is called once: with 0 and the offset of each record, or with an error if
 * nothing was stored. A repeat of the record with its ID is not stored again. Its offset is that of
 * the original, even if the stream rejects duplicates. Another record with a known ID is stored.
 * `done` may be called before this function returns, and is not called when the process ends first.
 * Takes its own reference to the batch. */
typedef void append_own_fn(void *ud, int error, const uint64_t *offsets, uint32_t count);
void append_own(struct append *self, struct stream *stream, const struct slice *batch,
                append_own_fn *done, void *ud);

/* Like append_own, for the outputs of a sender's transactions. They are stored, in one entry with
 * the index forward->last, only if the stream has none of them yet. `done` gets no offsets:
 * stream->received says what is stored, or refused by forward->key_offset. A record without an ID
 * is accepted. A fence refuses them. So does a stream that is already full, with `heeds_limits` or
 * if it is a table of timers. */
void append_outputs(struct append *self, struct stream *stream, const struct forward_view *forward,
                    const struct slice *batch, append_own_fn *done, void *ud);

/* The number of publishes not answered yet. */
uint64_t append_open_count(const struct append *self);

/* --- called by the stream (stream/listeners.h) --- */

/* A batch was committed. Returns false if it was not published here, but at an earlier leader. */
bool append_applied(struct stream *stream, const struct journal_entry *entry);
/* Propose tombstones without IDs, ahead of all publishes that wait, and also on a full disk.
 * Returns 0 if it is in flight. */
int append_now(struct stream *stream, struct span batch);
/* Another replica leads: refuse the publishes that are not proposed. */
void append_follow(struct stream *stream);
/* Refuse the publishes whose entries are at this index or later: these entries will never be
 * applied. */
void append_cut(struct stream *stream, uint64_t from);
/* The stream is destroyed: drop its publishes without an answer. */
void append_forget(struct stream *stream);

#endif
