/* segments: a stream that came from Kafka (KAFKA_NOTE_SEGMENT) expires no sooner than it would
 * there. Kafka removes whole segments, the oldest first, once their highest timestamp has expired.
 * We do not know where they ended, only how large they can be. */
#ifndef LOGD_STREAM_SEGMENTS_H
#define LOGD_STREAM_SEGMENTS_H

#include <stdint.h>

struct stream;

/* By their stored times, the records below `cut` have expired. Returns the first offset to keep.
 * It may be too low while records must be read: ask again later. */
uint64_t segments_cut(struct stream *stream, uint64_t cut);
/* For how long must all tombstones still stay? Kafka counts their time only from the first
 * compaction after their segment was closed, which may be long after the promotion. */
uint64_t segments_tombstone_wait_ms(const struct stream *stream);

#endif
