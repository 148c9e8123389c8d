/* partitions: makes the name of a Kafka topic mean all its partitions, for every client that does
 * not choose partitions itself. A frame about a whole topic becomes frames about its streams, and
 * their answers become one answer. These frames go through the client's own session, so rights,
 * quotas and the audit log apply to each partition. */
#ifndef FRONTD_STREAM_PARTITIONS_PARTITIONS_H
#define FRONTD_STREAM_PARTITIONS_PARTITIONS_H

#include "frontd/session/session.h"

/* On the channel of a whole topic, each offset is a position: the partition, then the offset. Whole
 * topics are limited so that a position fits into a number of JavaScript. */
enum { POSITION_OFFSET_BITS = 40, POSITION_PARTITIONS_MAX = 1 << 13 };
#define POSITION_OFFSET_MAX ((UINT64_C(1) << POSITION_OFFSET_BITS) - 1)

static inline uint64_t position_make(uint32_t partition, uint64_t offset)
{
    return ((uint64_t) partition << POSITION_OFFSET_BITS) + offset;
}

/* Append the Read.cursor for a reader that was at this offset when its stream became a topic. */
void partitions_cursor_at(struct buf *out, uint64_t offset);

/* Check that the client may send this frame. Returns a frame result. */
typedef int partitions_admit_fn(struct session *session, const struct frame_view *view);
/* Handle any frame of a client. `handle` gets the frames about single streams, now or later, and
 * all frames that are about no stream. Returns like `handle`. */
int partitions_frame(struct session *session, const struct frame_view *view, struct payload *owner,
                     partitions_admit_fn *admit, session_handler_fn *handle);
/* The session ends. Call it before its channels are closed. */
void partitions_close(struct session *session);
/* Let consumers follow their topics into new partitions. */
void partitions_catalog_changed(struct frontd *frontd, session_handler_fn *handle);

#endif
