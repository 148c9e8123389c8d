/* wakeup: lets an event loop pull messages with a timeout of 0. Not part of the public API. */
#ifndef CLIENT_CONSUME_WAKEUP_H
#define CLIENT_CONSUME_WAKEUP_H

#include <stdbool.h>
#include <stdint.h>

struct rg_consumer;
struct rg_nack;

/* `wake` is called whenever rg_consumer_next may have a new message. It runs on any thread, with
 * the client's lock held: it must not call the library. `consumer` may be NULL. */
void consumer_set_wakeup(struct rg_consumer *consumer, void (*wake)(void *ud), void *ud);

/* The program has failed while it held several messages. rg_consumer_close then gives back those
 * that it has not taken, and the server treats the others as after a crash. `consumer` may be
 * NULL. */
void consumer_count_close_as_loss(struct rg_consumer *consumer);

/* The default window was used up, so more may be on its way. Wait this long before you tell a
 * program that there is nothing. Without a wakeup, rg_consumer_next does that itself. */
uint64_t consumer_expects_us(struct rg_consumer *consumer);

/* Like rg_nack without a failure, for messages that the program has not worked on. Their delivery
 * is no attempt. With a delay, that holds only for a push. */
int consumer_nack_unseen(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                         uint64_t delay_ms);

/* The messages that were taken are no longer needed: free their memory before the next call of
 * rg_consumer_next. */
void consumer_free_taken(struct rg_consumer *consumer);

/* Has the program taken a message, and not settled it? `consumer` may be NULL. */
bool consumer_has_in_hand(struct rg_consumer *consumer);

/* Returns what is left of the time limit of rg_consumer_drain. Cut off no job before that: a drain
 * also ends when the messages of running jobs are removed. `consumer` may be NULL. */
uint64_t consumer_drain_left_us(struct rg_consumer *consumer);

/* Is the group's order strict? */
bool consumer_is_strict(const struct rg_consumer *consumer);
/* Are these two offsets of the same partition? */
bool consumer_orders_together(const struct rg_consumer *consumer, uint64_t one, uint64_t other);
/* Does an acknowledgement include all earlier messages? */
bool consumer_is_cumulative(const struct rg_consumer *consumer);

/* An offset alone does not name a delivery: the message may have come again since. So keep the
 * stamp of each message, which the thread that has just taken it gets here. Do not settle or commit
 * a message that is stale: that would hit its newer delivery. */
uint64_t consumer_stamp(const struct rg_consumer *consumer);
bool consumer_is_stale(struct rg_consumer *consumer, uint64_t offset, uint64_t stamp);

/* Like rg_nack_with, but also give back later messages up to `returned_last`, without a failure.
 * In strict order, a second call could hit their next delivery. */
int consumer_nack_and_return(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                             const struct rg_nack *nack, uint64_t returned_last);

/* What has made the group leave out offsets, other than its filter and its dead letters. It is
 * current for every message that was taken before the call, although events may still be queued. */
struct consumer_losses {
    uint64_t restarts;  /* counts seeks, and how often the consumer became active */
    uint64_t lost_last; /* the highest offset that was reported as removed or damaged */
};
struct consumer_losses consumer_losses_of(const struct rg_consumer *consumer);

#endif
