/* window: grants credit, so that a window of messages is ahead of the program: granted, on the way,
 * or queued. Unless the program has chosen its size, it follows the program's pace (pace.h). */
#ifndef CLIENT_CONSUME_WINDOW_H
#define CLIENT_CONSUME_WINDOW_H

#include <stdatomic.h>

#include "client/base/client.h"
#include "client/consume/pace.h"

/* Part of struct rg_consumer. */
struct window {
    /* Written only by the taker, which is the thread that pulls or pushes: */
    _Atomic uint64_t takes; /* in all */
    uint64_t used_messages; /* they have left the queue since credit was last granted */
    uint64_t used_bytes;
    uint64_t renew_at; /* credit is due when so many messages are used */

    uint64_t granted;          /* messages that the server may still send */
    uint64_t ahead;            /* including `used_messages` */
    uint64_t expects_until_us; /* see consumer_expects_us */
    struct pace pace;
    struct call revoke; /* while it is open, all that arrives must go back */
    bool is_revoked;    /* the server has no credit, not even for bytes */
    /* The group has priorities or a rate, which messages that wait here would escape. So by
     * default, one is fetched when the program asks. A high rate needs some ahead, or the round
     * trips would limit it. */
    bool is_sparing;
    uint64_t sparing_max;
};

/* All functions need the client's lock. */

/* Returns the credit for a new attachment. */
uint64_t window_open(struct rg_consumer *self);
/* The group's mode is known now. */
void window_attached(struct rg_consumer *self);
/* For the taker: the program gets a message, or has asked in vain. */
void window_take(struct rg_consumer *self);
void window_ran_dry(struct rg_consumer *self);
/* For the taker: grant credit if half of the window is used. */
void window_renew(struct rg_consumer *self);
/* End the credit until the program asks again. The caller gives back all that is queued. */
void window_revoke(struct rg_consumer *self);
/* Does the window follow the pace? */
bool window_adapts(const struct rg_consumer *self);
/* Call it a few times a second then. Returns how many messages may wait for the program. */
uint64_t window_check(struct rg_consumer *self, uint64_t now_us);

/* For the taker, instead of window_take within a delivery. Needs no lock. */
static inline void window_count_take(struct window *self)
{
    uint64_t takes = atomic_load_explicit(&self->takes, memory_order_relaxed);
    atomic_store_explicit(&self->takes, takes + 1, memory_order_relaxed);
}

#endif
