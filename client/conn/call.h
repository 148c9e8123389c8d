/* call: requests with one answer (struct call). */
#ifndef CLIENT_CONN_CALL_H
#define CLIENT_CONN_CALL_H

#include "client/base/client.h"

/* Send a request with the body in `call->body`. `call->is_open` is true until it ends. Lock
 * held. */
void call_start(struct rg_client *client, struct call *call, uint64_t deadline_us);
/* The same for a request that the caller sends itself, with this number. */
void call_await(struct rg_client *client, struct call *call, uint64_t corr, uint64_t deadline_us);
/* End the call without a result. */
void call_cancel(struct rg_client *client, struct call *call);
void call_finish(struct rg_client *client, struct call *call, int result, uint32_t field,
                 struct slice body);
/* Send the call once and wait. Returns its result. Lock held. */
int call_wait(struct rg_client *client, struct call *call, uint64_t deadline_us);
/* Keep the call open for this time without sending it. Then it ends with ERR_CLOSED. Lock held. */
void call_pause(struct rg_client *client, struct call *call, uint64_t pause_us);

/* Send the call and wait. Returns 0 with ret_body (owned by the call), or an error, which is noted
 * for rg_last_error. The call is repeated if common/wire/repeat.h says that this does no harm.
 * With `has_id`, it is sent again also after an unknown outcome. If the outcome stays unknown, the
 * result is ERR_TIMEOUT. */
int call_ask(struct rg_client *client, struct call *call, uint32_t ok_field);
/* The same with the lock held. The call is repeated only if the caller has set `may_repeat`. */
int call_ask_locked(struct rg_client *client, struct call *call, uint32_t ok_field);

/* The steps of call_ask, which background.c shares. Errors are noted for rg_last_error. */
struct attempts {
    uint64_t deadline_us;
    uint64_t began_us; /* of the last attempt */
    uint64_t pause_us;
    bool is_unsure;    /* an attempt with a message ID has had an unknown outcome */
    char refusal[256]; /* why the server refused an attempt */
};
/* Check the call's texts, and set `may_repeat`. */
int call_prepare(struct call *call);
/* Refuse a call that exceeds the server's frames: the server would close the connection. This
 * function and the next three need the lock. */
int call_check_size(const struct rg_client *client, const struct call *call);
struct attempts attempts_begin(const struct rg_client *client, uint64_t from_us);
/* An attempt has ended. Returns how long to pause before the next attempt; 0: there is none. */
uint64_t attempts_next(struct rg_client *client, struct attempts *self, const struct call *call);
int attempts_result(struct rg_client *client, const struct attempts *self, struct call *call,
                    uint32_t ok_field);

/* A new leader answers OVERLOADED until it knows its keys. Returns true after a pause if `result`
 * is that error, and the request that began at `began_us` has time left. Without the lock. */
bool call_outwaits_scan(struct rg_client *client, int result, uint64_t began_us);
void call_release(struct call *call);
void calls_up(struct rg_client *client);
void calls_lost(struct rg_client *client);
void calls_stop(struct rg_client *client);

/* --- direct_read.c --- */

/* Wait for an answer. Lock held. If nobody else needs the I/O thread, the caller reads the socket
 * itself. */
void lead_wait(struct rg_client *client, struct waiter *waiter, uint64_t corr);
/* Like client_push_out and lead_wait, but faster if it is called again and again. */
void lead_send_and_wait(struct rg_client *client, struct waiter *waiter, uint64_t corr);
/* If the client's only consumer is busy, read the socket once, for a short time and at most until
 * `until_us`. Lock held. */
void lead_wait_for_delivery(struct rg_client *client, uint64_t until_us);

#endif
