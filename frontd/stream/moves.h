/* moves: which publishes take the place of other records. These *moves* may go on when a disk is
 * full (common/store/working_room.h) or a quota of bytes is reached. Otherwise a worker that
 * publishes a result for each job could never make room.
 *
 * A job is a message from a stream that removes what is acknowledged. A session earns an
 * *allowance* with each job that it finishes. It gets that amount in advance while it holds the
 * job, so it can publish all results of a batch before it acknowledges. A job that is given back
 * earns nothing, so a worker that retries it for ever cannot publish for ever.
 *
 * Each publish spends from the allowance, also while there is room. So a client that mostly
 * publishes has none left when the disk is full. */
#ifndef FRONTD_STREAM_MOVES_H
#define FRONTD_STREAM_MOVES_H

#include "frontd/session/session.h"

struct channel;

/* Does the stream remove the records that are acknowledged? */
bool moves_has_jobs(const struct catalog_stream *stream);
/* The consumer gets so many jobs, which have `bytes` together. Call it before its ledger knows. */
void moves_hold(struct channel *channel, uint64_t jobs, uint64_t bytes);
/* The consumer may hold fewer jobs than before: its ledger has changed. */
void moves_let_go(struct channel *channel);
/* The session has finished so many jobs. */
void moves_earn(struct session *session, uint64_t jobs, uint64_t bytes);
/* Does the session's frame with this corr come from AMQP's relay? */
bool moves_is_relay(const struct session *session, uint64_t corr);
/* Is the session's frame with this corr a move? */
bool moves_allow(const struct session *session, uint64_t corr);
/* The same for any frame that adds records. */
bool moves_allow_frame(const struct session *session, const struct frame_view *view);
/* A publish is sent. Returns what it has cost: give that to moves_refund if it is not stored. */
uint64_t moves_spend(struct session *session, uint64_t bytes);
void moves_refund(struct session *session, uint64_t cost);

/* How far moves have made a namespace grow beyond its quota. Zeroed while it is below. */
struct moves_overdraft {
    uint64_t since_ms;
    uint64_t lowest_bytes;
};
/* The namespace has `bytes`, which is at least its quota. May a move add to that? */
bool moves_fit_quota(struct moves_overdraft *self, uint64_t bytes, uint64_t quota_bytes,
                     uint64_t now_ms);

#endif
