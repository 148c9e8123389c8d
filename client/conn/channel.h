/* channel: what consumers, subscriptions and watches have in common. Each attaches to the server,
 * and attaches again on the next connection, or later if the server refuses it for now.
 *
 *     DOWN ──► ATTACHING ──► UP ──► CLOSED
 *      ▲           │          │
 *      └───────────┴──────────┘ */
#ifndef CLIENT_CONN_CHANNEL_H
#define CLIENT_CONN_CHANNEL_H

#include <stdatomic.h>

#include "client/base/client.h"

enum channel_state { CHANNEL_DOWN, CHANNEL_ATTACHING, CHANNEL_UP, CHANNEL_CLOSED };

struct channel;

/* What differs between consumers, subscriptions and watches. Called with the lock held. */
struct channel_kind {
    uint32_t request; /* type of the request: Consume, EsSubscribe or Watch */
    uint32_t answer;
    void (*encode)(struct channel *self, struct buf *out);
    /* The channel is UP. `was_up` is set only after this call. May be NULL. */
    void (*attached)(struct channel *self, struct span answer);
    /* The channel is DOWN or CLOSED. `was_attached`: it was UP until now. May be NULL. */
    void (*ended)(struct channel *self, bool was_attached);
};

struct channel {
    struct rg_client *client;
    const struct channel_kind *kind;
    struct list of_client;
    enum channel_state state;
    int code; /* the reason of the state CLOSED, or of the last DOWN */
    char detail[CLIENT_DETAIL_SIZE];
    bool was_up;
    bool is_pulled;  /* a consumer without on_message: its deliveries need no callback */
    uint32_t number; /* the number in frames; a new one for each attachment; 0: none */
    struct call attach;
    uint64_t retry_at_us; /* in the state DOWN: do not attach earlier */
    uint32_t backoff_ms;
    atomic_bool is_leaving; /* the program closes the channel: no more callbacks */
    bool in_callback;
    /* signalled when something arrives, the state changes, or a callback returns */
    pthread_cond_t changed;
};

void channel_init(struct channel *self, struct rg_client *client, const struct channel_kind *kind);
/* Add the channel to the client, and wait until it is attached. Returns 0, or an error, noted for
 * rg_last_error. Lock not held. */
int channel_open(struct channel *self);
/* Free everything that the channel owns. Call this last: it may free the client. Lock not held. */
void channel_release(struct channel *self);

/* --- lock held --- */

/* Allow no more callbacks, and wait until none is running. */
void channel_leave(struct channel *self);
/* Like channel_leave, and remove the channel from the client. */
void channel_remove(struct channel *self);
/* Queue a frame that gets no answer. */
void channel_send(struct channel *self, uint32_t field, struct span body);
/* Tell the server that the channel ends, without waiting for the answer. */
void channel_cancel(struct channel *self);
/* Send a request about the channel, and wait for the answer. Frees `body`. Returns false if there
 * was no answer. */
bool channel_ask(struct channel *self, uint32_t field, struct buf body);
void channel_close(struct channel *self, int code, const char *detail);
/* Wait for `changed`. Returns 0, or ERR_AGAIN or ERR_CLOSED, noted for rg_last_error. */
int channel_wait(struct channel *self, uint64_t until_us);
/* Returns the channel with this number, or NULL. */
struct channel *channel_find(const struct rg_client *client, uint32_t number);

/* --- for the I/O thread; lock held --- */

/* The server has ended the channel with this number. */
void channel_cancelled(struct rg_client *client, uint32_t number, int code, struct span detail);
void channels_init(struct rg_client *client);
void channels_release(struct rg_client *client);
void channels_up(struct rg_client *client);
void channels_lost(struct rg_client *client);
void channels_stop(struct rg_client *client);
/* Reattach the channels whose waiting time is over. */
void channels_check(struct rg_client *client, uint64_t now_us);
uint64_t channels_next_us(const struct rg_client *client);

#endif
