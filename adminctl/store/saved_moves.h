/* saved_moves: completes the moves between restored streams: dead letters, what AMQP's relay has
 * routed, runs of timers, and outputs of transactions. The streams were uploaded at different
 * moments, so a target may lack what its source calls done. The source has kept that
 * (logd/stream/keep.h).
 *
 * `all` are the streams of a namespace, after their records were restored. Functions return 0, or
 * an exit code after printing the error. */
#ifndef ADMINCTL_STORE_SAVED_MOVES_H
#define ADMINCTL_STORE_SAVED_MOVES_H

#include "adminctl/store/saved_streams.h"

/* Set the groups of `source` back to the messages that their targets lack, and print how far. Remove
 * the other kept messages. Adds to *lost how many messages may be in neither stream. */
int lost_moves_rewind(struct ctl *ctl, struct lost_stream *source, const struct lost_stream *all,
                      size_t count, uint64_t *lost);
/* Append the runs and outputs that `target` lacks, except those that their groups make again. Call
 * it after lost_moves_rewind for all streams. */
int lost_moves_send(struct ctl *ctl, const struct lost_stream *target,
                    const struct lost_stream *all, size_t count);

#endif
