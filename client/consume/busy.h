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

/* Part of struct rg_consumer. The client's lock guards all that is not atomic. */
struct busy {
    /* The next offset of the current delivery; UINT64_MAX: the program has taken all of it. */
    _Atomic uint64_t untaken;
    struct hot_delivery current; /* offsets and flags; `skips` points into the next field */
    struct buf skips;
    _Atomic uint64_t jobs; /* between rg_job_begin and rg_job_end */
    uint64_t asks;         /* grows when the program asks for a message with the lock held */
    bool is_told;          /* the server knows that the program is busy */
    atomic_bool
        is_guarded;      /* the program takes no record of the current delivery without the lock */
    bool is_overdue;     /* a message has passed work_ms since the program last asked */
    bool closes_as_loss; /* see consumer_count_close_as_loss */
    uint64_t work_ms;    /* see rg_consumer_limit_work; 0: no limit */
    uint64_t seen;       /* `asks` plus `untaken` at the last check */
    uint64_t still_us;   /* since then, the program has left messages waiting */
    uint64_t batch_us;   /* messages taken until then were in a batch that passed work_ms */
    uint64_t check_us;   /* when to check again */
    uint64_t watch_us;   /* the same, while the program has a suspect; otherwise 0 */
    uint64_t suspect;    /* the last one that it has begun */
    uint64_t give_back_us; /* see busy_plan_give_back; 0: that is not planned */
    bool told_in_handler;  /* the last Extend.in_handler */
    pthread_t taker;       /* of the last suspect */
    uint64_t taker_us;     /* that thread counts as a handler until then, unless it asks again */
    bool has_other_takers; /* another thread has asked meanwhile */
};

/* All functions need the client's lock. */

/* This delivery becomes the current one. */
void busy_open(struct rg_consumer *self, const struct hot_delivery *delivery);
/* The program asks for a message. */
void busy_end(struct rg_consumer *self);
/* The consumer has lost its attachment. */
void busy_reset(struct rg_consumer *self);
/* The process has another consumer from now on. */
void busy_note_company(struct rg_consumer *self);
/* The program is about to get this message. It may end the process, so the server must know
 * before. May release the lock for a moment. */
void busy_announce(struct rg_consumer *self, uint64_t offset);
/* Give back all that the program has not taken. It must not be taking a record without the lock. */
void busy_give_back(struct rg_consumer *self);
/* The same at any time: it happens in a moment, and before the program's next message. An active
 * member stays active. */
void busy_plan_give_back(struct rg_consumer *self);
/* For the thread that pulls or pushes: do it now, if it is planned. */
void busy_give_back_planned(struct rg_consumer *self);
/* Check whether the program has stalled, or has held a message for too long. Returns when to call
 * it again. */
uint64_t busy_check(struct rg_consumer *self, uint64_t now_us);

#endif
