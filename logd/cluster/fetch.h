/* fetch: copies entries from the leader's journal to replicas that are so far behind that the
 * leader no longer has these entries in memory. They are copied in pieces, at the
 * rate of copy_rate.h. If the leader's copy of an entry is damaged, another node is asked.
 * Meanwhile these replicas follow and vote as before. A crash loses nothing: what was copied is
 * part of the log.
 *
 * If the leader's journal has released some of these entries, the copy also needs a snapshot and
 * the message IDs of the released records (ids/copy.h). Then it counts only as a whole, and is
 * loaded at its end, as recovery would load it.
 *
 * Copies for streams that lack no replica, as when they are balanced, get half of the rate, and
 * their entries in smaller pieces. */
#ifndef LOGD_CLUSTER_FETCH_H
#define LOGD_CLUSTER_FETCH_H

#include "logd/base/request.h"

struct fetcher;
struct logd;
struct stream;

struct fetcher *fetcher_new(struct logd *logd);

/* The stream's replica lacks entries (replica_handlers.behind). */
void fetch_begin(struct fetcher *self, struct stream *stream);

/* This node's journal could release entries if the stream had a newer snapshot: let the leader
 * write one. Ask again if none comes. */
void fetch_ask_snapshot(const struct stream *stream);

/* BUS_LOG_FETCH: answer with the next piece. */
void fetch_answer(const struct request *request);

#endif
