/* readers: answers BUS_LOG_READ. Reads at the end of a stream wait for more records. */
#ifndef LOGD_READERS_READERS_H
#define LOGD_READERS_READERS_H

#include "common/bus/bus.h"
#include "logd/base/request.h"

struct logd;
struct readers;
struct stream;

struct readers *readers_new(struct logd *logd);

/* Answer the read as soon as there is something to read, at the latest when its waiting time is
 * over. */
void readers_handle(const struct request *request);
/* Go on with the reads that have waited for room (unsent.h). Call it in each turn. */
void readers_turn(struct readers *self);

/* Records were committed: answer waiting reads. */
void readers_wake(struct stream *stream);
/* In a table, a read that waits for one key is a *watcher*, which readers_wake passes over. Let it
 * see the watchers of a key, or all of them. They have missed nothing below `offset`. */
void readers_wake_key(struct stream *stream, struct span key, uint64_t offset);
void readers_wake_watchers(struct stream *stream, uint64_t offset);
/* Answer all waiting reads of the stream with this error, and all that waits in read_index.h. */
void readers_refuse(struct stream *stream, int error);
/* The same without an answer. */
void readers_forget(struct stream *stream);

#endif
