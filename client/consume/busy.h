/* busy: tells the server what the program works on, and gives back what it does not get to. */
#ifndef CLIENT_CONSUME_BUSY_H
#define CLIENT_CONSUME_BUSY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/wire/hot.h"

struct rg_consumer;

/* Part of struct rg_consumer. The client's lock guards all but `untaken`. */
struct busy {
    /* The next offset of the current delivery; UINT64_MAX: the program has taken all of it. */
    _Atomic uint64_t untaken;
    struct hot_delivery current; /* offsets and flags; `skips` points into the next field */
    struct buf skips;
    _Atomic uint64_t jobs; /* between rg_job_begin and rg_job_end */
    uint64_t asks;       /* grows when the program asks for a message with the lock held */
    bool is_told;        /* the server knows that the program is busy */
    bool is_guarded;     /* the program takes no record of the current delivery without the lock */
    bool is_overdue;     /* a message has passed work_ms since the program last asked */
    bool awaits_turn;    /* see busy_may_begin */
    bool closes_as_loss; /* see consumer_count_close_as_loss */
    uint64_t work_ms;    /* see rg_consumer_limit_work; 0: no limit */
    uint64_t seen;       /* `asks` plus `untaken` at the last check */
    uint64_t still_us;   /* since then, the program has left messages waiting */
    uint64_t batch_us;   /* messages taken until then were in a batch that passed work_ms */
    uint64_t check_us;   /* when to check again */
    uint64_t turn_us;    /* the same, while it has or awaits the turn; otherwise 0 */
    pthread_t taker;     /* of the message that was announced last */
    uint64_t alone_us; /* that is a suspect, and other threads wait for it until then; 0: not so */
    bool has_waiters;  /* such a thread has asked for a message */
};

/* All functions need the client's lock. */

/* This delivery becomes the current one. */
void busy_open(struct rg_consumer *self, const struct hot_delivery *delivery);
/* The program asks for a message. */
void busy_end(struct rg_consumer *self);
/* The consumer has lost its attachment. */
void busy_reset(struct rg_consumer *self);
/* May the program get the next message of the current delivery (turn.h)? If not, `awaits_turn` is
 * set, until the consumer is woken to try again. */
bool busy_may_begin(struct rg_consumer *self);
/* The program is about to get this message. It may end the process, so the server must know
 * before. May release the lock for a moment. */
void busy_announce(struct rg_consumer *self, uint64_t offset);
/* Give back all that the program has not taken. It must not be taking a record without the lock. */
void busy_give_back(struct rg_consumer *self);
/* Check whether the program has stalled, or has held a message for too long. Returns when to call
 * it again. */
uint64_t busy_check(struct rg_consumer *self, uint64_t now_us);

#endif
