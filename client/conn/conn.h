/* conn: the client's socket: queueing, writing and reading frames. */
#ifndef CLIENT_CONN_CONN_H
#define CLIENT_CONN_CONN_H

#include "client/base/client.h"

void conn_init(struct conn *self);
void conn_release(struct conn *self);
/* Use this socket, which is connected or connecting. The connection owns it, also on errors. */
int conn_open(struct rg_client *client, int fd);
void conn_close(struct rg_client *client);
/* Start TLS on the connected socket. Returns 0, or an error if it must be closed. */
int conn_encrypt(struct rg_client *client);
/* A text with details of the last error; NULL: none. */
const char *conn_problem(const struct conn *self);
void conn_update_interest(struct rg_client *client);
/* Call before writing. If the socket is lent, watch it again. If something has come meanwhile, such
 * as GoAway, wake the I/O thread, so that it reads before anything is sent. */
void conn_take_back(struct rg_client *client);
/* Queue a frame to be sent before the next Publish frame. */
void conn_queue_frame(struct rg_client *client, uint32_t channel, uint64_t corr, uint32_t field,
                      struct span body);
bool conn_has_output(const struct rg_client *client);
/* Write as much as the socket accepts. `may_unlock`: release the lock during the write; use false
 * only for small writes. Returns 0, or an error if the connection must be closed. */
int conn_write(struct rg_client *client, bool may_unlock);
/* Read once. Called without the lock by the owner of the inbox. Returns 0 if bytes were received,
 * ERR_AGAIN, ERR_CLOSED or another error. */
int conn_receive(struct conn *self);
/* Get the next frame. Returns 1 if it is complete, 0 if not yet, or an error if malformed. */
int inbox_next(struct inbox *self, struct span *ret_frame);
/* Send queued frames in this thread if the I/O thread sleeps. Otherwise leave them to the I/O
 * thread. Lock held. */
void client_push_out(struct rg_client *self);
/* The same, but it also writes while the I/O thread is in a callback. */
void conn_write_soon(struct rg_client *client);
/* Keep a reference to these bytes. Small ones are copied instead, so that they do not keep a large
 * chunk in memory. */
struct slice session_keep(struct rg_client *client, struct span bytes);
/* When to try again: after a random time between half and all of the back-off, so that many clients
 * do not come at the same time. Doubles the back-off. */
uint64_t reconnect_back_off(struct rg_client *client, uint32_t *backoff_ms);

#endif
