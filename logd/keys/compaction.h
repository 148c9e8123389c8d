/* compaction: removes the displaced records of a stream that has per_key but is no table. The
 * leader does that in *passes* over the records that are older than compact_after_ms. A logd runs
 * one pass at a time, and needs no memory for keys between passes.
 *
 * A pass is due when these records have doubled. It is also due after a pause, if there are new
 * records or expired tombstones. The pause grows with the stream's size, up to a day. It is short
 * if publishers wait for the space.
 *
 * A finished pass logs a Swept. A tombstone expires tombstone_ms after the first pass that covered
 * it. So a reader that got an older value of its key has that long to reach the tombstone. */
#ifndef LOGD_KEYS_COMPACTION_H
#define LOGD_KEYS_COMPACTION_H

struct stream;

/* Call it in the leader's turn. It arranges the turns that it needs. */
void compaction_turn(struct stream *stream);
/* Give up the stream's pass, if there is one. */
void compaction_stop(struct stream *stream);

#endif
