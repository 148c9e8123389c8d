/* background: calls for which no thread waits. They are repeated like those of call_ask, and end
 * with a callback. */
#ifndef CLIENT_CONN_BACKGROUND_H
#define CLIENT_CONN_BACKGROUND_H

#include "client/base/event_loop.h"
#include "client/conn/call.h"

/* May be the first member of a larger block. Both functions run with the lock held, and may be
 * NULL. They return 0, or an error, noted for rg_last_error. */
struct background {
    struct call call;
    uint32_t ok_field;
    struct on_answer on_answer;
    /* Completes the call just before it is sent. After ERR_AGAIN, it is called again soon. */
    int (*prepare)(struct background *self);
    /* Gets the result, before the next frame is handled. Also called if `prepare` has failed. */
    int (*finish)(struct background *self, int result);
    uint64_t waits_until_us; /* the server may wait so long, which does not count as a timeout */
    /* Only for background.c: */
    struct rg_client *client;
    struct attempts attempts;
    bool is_prepared;
};

/* Send the call, and free `self` after on_answer. If the client is closed, this frees `self` at
 * once, and returns ERR_CLOSED, noted for rg_last_error. Lock not held. */
int background_start(struct rg_client *client, struct background *self);

/* Like call_ask, in the background. Takes the call's body. */
int background_ask(struct rg_client *client, struct call *call, uint32_t ok_field,
                   struct on_answer on_answer);

#endif
