/* group_deaths: decides which messages become dead letters, and why. Part of the state machine of
 * group.h, in the leader's memory. The reasons:
 *
 *   MAX_FAILED  it failed max_failed times
 *   DISTANCE    it was delivered, is not acknowledged, and is max_distance or more behind the
 *               highest acknowledged message; not in strict order
 *   MAX_AGE     it is older than max_age when it would be delivered
 *   REJECTED    the member that holds it rejected it
 *   MAX_READY   it is the head of a queue in which too many messages wait
 *
 * DISTANCE and MAX_AGE do not apply to replayed messages: they would become dead letters again
 * before anybody saw them. A dead letter counts as settled at once. A log entry follows. When this
 * entry is applied, logd/consumers/dead_move.h copies the message into the dead-letter stream. */
#ifndef LOGD_GROUP_DEATHS_H
#define LOGD_GROUP_DEATHS_H

#include "common/base/buf.h"
#include "logd/group/breaker.h"

struct group;

/* What the newest configuration says about a dead-letter stream, if it is not applied yet. */
enum group_dlq_change { GROUP_DLQ_AS_APPLIED, GROUP_DLQ_COMES, GROUP_DLQ_GOES };

/* Part of struct group. */
struct group_deaths {
    struct buf news;         /* fields of OfGroup to be proposed, in this order */
    bool is_blocked;         /* the dead-letter stream refuses messages, and the group must wait */
    uint64_t acked_highest;  /* the highest acknowledged offset */
    uint64_t distance_done;  /* DISTANCE was checked up to this offset */
    uint64_t seeks_proposed; /* seeks applied or proposed since the process started */
    uint64_t count;          /* messages that became dead letters since the process started */
    uint64_t discarded;      /* see group_take_discarded */
    struct span error;       /* reason given by the member that returns messages; borrowed */
    struct span consumer;
    struct group_breaker breaker;
    enum group_dlq_change change;
};

/* --- for the daemon --- */

/* Set the reason and consumer to record if a message becomes a dead letter. The spans are borrowed
 * until the next call. */
void group_blame(struct group *self, struct span error, struct span consumer);
/* How many messages count as settled, but are not in the dead-letter stream yet? */
uint64_t group_dying_count(const struct group *self);
/* The lowest of those; 0: there is none. */
uint64_t group_dying_lowest(const struct group *self);
/* Tell the group of its newest configuration, which decides whether rejections are accepted.
 * A share group discards nothing while the newest or the applied configuration has a dead-letter
 * stream. */
void group_expect_dead_letters(struct group *self, enum group_dlq_change change);
/* Does the newest configuration have a dead-letter stream? */
bool group_has_dlq(const struct group *self);
/* How many messages has a share group discarded since the last call? */
uint64_t group_take_discarded(struct group *self);
/* Call after acknowledgements: messages too far behind become dead letters (DISTANCE). */
void group_check_distance(struct group *self);
/* The first `count` messages from `first` on are too old: make them dead letters, but only up to
 * the first replayed one. `is_again`: see struct group_page. Returns how many became dead
 * letters. */
uint64_t group_die_of_age(struct group *self, uint64_t first, uint64_t count, bool is_again);
/* These messages, which are ready or the next new ones, become dead letters. */
void group_die_waiting(struct group *self, uint64_t first, uint64_t last, uint32_t reason);
/* Is this message replayed? The answer is the same for all messages in [offset, *ret_last]. */
bool group_is_reopened(const struct group *self, uint64_t offset, uint64_t last,
                       uint64_t *ret_last);
/* The replayed message at `offset` cannot be read any more: count it as a gap. */
void group_die_unread(struct group *self, uint64_t offset);
/* Returns true once each time the breaker opens: the group must be paused. */
bool group_breaker_opened(struct group *self);
/* Set whether the group must wait because the dead-letter stream refuses messages. */
void group_block_dead(struct group *self, bool is_blocked);

/* Note for the next log entry that these messages are in the dead-letter stream from dlq_first on;
 * 0: they are lost. */
void group_note_moved(struct group *self, uint64_t first, uint64_t last, uint64_t dlq_first,
                      uint64_t dlq_log_group);
/* Note for the next log entry that an operator replays or drops dead letters. */
void group_note_replayed(struct group *self, uint64_t first, uint64_t last);
void group_note_dropped(struct group *self, uint64_t first, uint64_t last);
/* Make replayed messages ready, after an entry was applied. Returns true if there were any. */
bool group_take_reopened(struct group *self);

/* --- for the other files of the group --- */

void deaths_start(struct group *self);
void deaths_release(struct group *self);
void deaths_seek(struct group *self);
/* Call it when [first, last] was acknowledged. */
void deaths_acked(struct group *self, uint64_t first, uint64_t last);
/* Append changes up to `size_max`, at least one if there is any. Returns the bytes appended. */
size_t deaths_encode(const struct group *self, struct buf *out, size_t size_max);
void deaths_proposed(struct group *self, size_t bytes, bool has_seek);
/* Must the group wait for the dead-letter stream? */
bool deaths_hold_up(const struct group *self);
/* The messages [first, last] come back from a member, with `more` failures that are not counted
 * yet. *ret_dies: does the message `first` become a dead letter? Returns the last offset for which
 * the answer is the same. */
uint64_t deaths_part(const struct group *self, uint64_t first, uint64_t last, uint32_t more,
                     bool *ret_dies);
/* Make the messages [first, last] dead letters. They must not be held, ready or delayed. `reason`
 * is a Dead.Reason. */
void deaths_die(struct group *self, uint64_t first, uint64_t last, uint32_t reason);

#endif
