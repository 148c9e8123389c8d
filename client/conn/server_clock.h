/* server_clock: a lower bound of the server's steady clock, which turns the deadline of a request
 * (EsMessage.due_ms) into the client's time. The clocks of the two machines need not agree. A delay
 * only lowers the bound, and so makes deadlines later. All functions need the client's lock. */
#ifndef CLIENT_CONN_SERVER_CLOCK_H
#define CLIENT_CONN_SERVER_CLOCK_H

#include "client/base/client.h"

/* A new connection has this HelloOk.clock_ms. 0: the server does not tell its clock. */
void server_clock_start(struct rg_client *client, uint64_t clock_ms);
/* The server's clock has shown this time, or a later one. */
void server_clock_note(struct rg_client *client, uint64_t clock_ms);
/* The client's time in microseconds at which the server's clock showed 0, as estimated at `now_us`.
 * The result wraps around. Returns 0 if the server does not tell its clock. Sends a Ping if the
 * last sample is old. */
uint64_t server_clock_origin_us(struct rg_client *client, uint64_t now_us);
/* Ask the server for its time, at most once a second. The bound is too high if the server's clock
 * has stood still, as in a paused virtual machine. All requests would then look expired. */
void server_clock_check(struct rg_client *client);

#endif
