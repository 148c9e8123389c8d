/* expiry: removes the expired records of a table. It uses the clock of retention, and waits
 * whenever retention does. With `tombstone_ms`, a tombstone replaces the newest value of a key. */
#ifndef LOGD_STREAM_EXPIRY_H
#define LOGD_STREAM_EXPIRY_H

#include "logd/stream/key_index.h"

struct batch_record;
struct stream;

/* When a record with this stored time expires, in ms of the stream's steady clock; 0: never. */
uint64_t expiry_of(const struct stream *stream, const struct batch_record *record, uint64_t ts_us);
/* Call it in the leader's turn, if the index has all records. *round_ms is the earliest time of the
 * next round; 0 at first. */
void expiry_turn(struct stream *stream, struct key_index *index, uint64_t *round_ms);

#endif
