/* io: the threads that drive all other parts of the library. */
#ifndef CLIENT_IO_IO_H
#define CLIENT_IO_IO_H

#include "client/base/client.h"

enum { PROTOCOL_VERSION = 1 };
enum { SILENCE_LOOK_US = 1000 * 1000 }; /* between two looks at a quiet node */

/* --- io.c --- */

void *io_main(void *client);

/* --- session.c --- */

int session_take_frame(struct rg_client *client, const struct frame_view *view);
/* Handle all frames in the inbox. Returns 0, or an error if the connection must be closed. Lock
 * held. */
int session_take_frames(struct rg_client *client);
/* Begin to leave the server if a better one was found. On the I/O thread. */
void session_follow_scout(struct rg_client *client);
/* Send a heartbeat if one is due. Returns an error if the connection must be closed, for example
 * because no heartbeats come from the server. `now_us`: when the socket was last read. */
int session_check(struct rg_client *client, uint64_t now_us);
void session_ping_if_quiet(struct rg_client *client, uint64_t now_us);

/* --- reconnect.c --- */

/* Start to connect, or end an attempt that takes too long. */
void reconnect_step(struct rg_client *client, uint64_t now_us);
/* The socket is writable or has an error: check whether it is connected. */
void reconnect_writable(struct rg_client *client);
/* HelloOk has arrived: the connection is ready. */
void reconnect_up(struct rg_client *client);
/* The connection is lost, or could not be established. */
void reconnect_lost(struct rg_client *client, int reason, const char *detail);
/* End everything, for rg_close. */
void reconnect_stop(struct rg_client *client);

/* --- scout.c; lock held --- */

/* Does the node that has accepted the client belong to another cluster than the last one? A node
 * that accepts the token never does, even if a recovery has changed the ID of its cluster. */
bool reach_is_foreign(const struct reach *last, const struct reach *next, const char *token);
/* Has nothing come since the node was pinged? */
bool silence_lasts(const struct rg_client *client);
/* The server does not reach the leaders of these streams. */
void scout_report(struct rg_client *client, char *const *streams, size_t count);
/* The server is silent: ask whether it lives, and if not, who does. Sets `client->silence`. */
void scout_find_live(struct rg_client *client);
/* The connection has ended. Returns true if a better server was found: it is tried next. */
bool scout_take_found(struct rg_client *client);
/* The client closes: wait for a search, which must not use OpenSSL while the process ends. Lock not
 * held. */
void scout_wait(struct rg_client *client);

/* --- silence.c; lock held --- */

/* Returns an error if the connection must be closed. `read_us`: when the socket was last read. */
int silence_check(struct rg_client *client, uint64_t read_us);
uint64_t silence_next_us(const struct rg_client *client);

/* --- fork.c --- */

/* Register a client before it opens descriptors. */
void fork_watch(struct rg_client *client);
/* Unregister a client before it is freed. Lock not held. */
void fork_unwatch(struct rg_client *client);

/* --- stand_in.c; lock held --- */

/* Returns when to call it again. */
uint64_t stand_in_turn(struct rg_client *client, uint64_t now_us);

/* --- second_sender.c; lock held --- */

/* Start the thread, unless it runs. */
void second_sender_start(struct rg_client *client);
/* The I/O thread starts or ends callbacks. */
void second_sender_begin(struct rg_client *client);
void second_sender_end(struct rg_client *client);
/* Releases the lock while it waits for the thread. */
void second_sender_stop(struct rg_client *client);

#endif
