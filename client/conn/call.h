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
/* Send the call and wait. Returns 0 with ret_body (owned by the call), or an error, which is noted
 * for rg_last_error. The call is repeated if common/wire/repeat.h says that this does no harm. */
int call_ask(struct rg_client *client, struct call *call, uint32_t ok_field);
/* The same with the lock held. The call is repeated only if the caller has set `may_repeat`. */
int call_ask_locked(struct rg_client *client, struct call *call, uint32_t ok_field);
/* Like call_ask, for a change that a message ID makes count once. It is sent again, also after an
 * unknown outcome. If that stays unknown, the result is ERR_TIMEOUT. */
int call_ask_with_id(struct rg_client *client, struct call *call, uint32_t ok_field);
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
