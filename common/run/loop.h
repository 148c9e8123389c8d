/* loop: the event loop of the thread that owns a daemon's state. Each turn has these steps, in this
 * order:
 * 1. wait, at most until the next timer;
 * 2. signals;
 * 3. callbacks of ready descriptors and sockets, each with limited work;
 * 4. due timers;
 * 5. end-of-turn hooks, in the order they were added: they send and write what the turn has
 *    collected (journal_submit, replies, socket writes);
 * 6. deferred calls, which free objects that callbacks may still have used.
 *
 * One epoll descriptor watches everything, including ZeroMQ sockets; see loop.c. @thread the loop's
 * own, except loop_wake. */
#ifndef COMMON_RUN_LOOP_H
#define COMMON_RUN_LOOP_H

/* Not czmq.h: reading it takes longer than compiling most files that include this one. */
#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/wheel.h"

struct loop;

struct loop *loop_new(void);
void loop_destroy(struct loop **self);

/* Run until loop_stop. Returns 0. */
int loop_run(struct loop *self);
void loop_stop(struct loop *self);
/* Run one turn, for commands and tests that check something between turns. */
void loop_turn(struct loop *self);

/* Busy-wait at most this long for the next event while events follow one another closely (vigil.h).
 * 0, the default: never. */
void loop_stay_awake(struct loop *self, uint64_t window_us);
/* The next event needs a disk. Busy-waiting would only take the core from those who work on it. */
void loop_expect_pause(struct loop *self);

/* The monotonic time at the start of this turn. */
uint64_t loop_now_ms(const struct loop *self);
uint64_t loop_now_us(const struct loop *self);
/* The earliest time at which the input of this turn can have arrived. That is loop_now_ms, unless
 * the loop has just stood still or had a long turn: then it is the start of that stall. */
uint64_t loop_input_since_ms(const struct loop *self);
/* Notice each stall of half a second or more. A stall that ends before the timeout of a wait looks
 * like idle time, so the loop then uses short timeouts. */
void loop_notice_stalls(struct loop *self);

/* --- descriptors (epoll, level-triggered) --- */
enum { LOOP_READ = 1, LOOP_WRITE = 2, LOOP_HANGUP = 4 }; /* HANGUP is always reported */
struct loop_fd;
typedef void loop_fd_fn(void *ud, unsigned events);
/* Watch fd until loop_fd_remove, which must come before close(fd) and may be called in any
 * callback. Returns NULL if epoll refused. */
struct loop_fd *loop_fd_add(struct loop *self, int fd, unsigned events, loop_fd_fn *call, void *ud);
void loop_fd_change(struct loop_fd *fd, unsigned events);
void loop_fd_remove(struct loop_fd **fd); /* sets *fd to NULL; accepts NULL */

/* --- ZeroMQ sockets, as zmq_socket makes them --- */
struct loop_socket;
typedef void loop_socket_fn(void *ud, void *socket);
/* `call` is called when the socket may be readable. It reads a limited number of messages without
 * waiting; sometimes there is none. Call loop_socket_remove before the socket is destroyed; any
 * callback may do so. Returns NULL if the system refused. */
struct loop_socket *loop_socket_add(struct loop *self, void *socket, loop_socket_fn *call,
                                    void *ud);
void loop_socket_remove(struct loop_socket **socket); /* sets *socket to NULL; accepts NULL */
/* Call this after every use of the socket outside its callback, because a send may consume the
 * wake-up for a received message. */
void loop_socket_used(struct loop_socket *socket);
/* Optional: call this in the callback when a receive found no more messages and nothing was sent
 * since. Saves a system call. */
void loop_socket_is_empty(struct loop_socket *socket);

/* --- timers --- */
struct wheel *loop_wheel(struct loop *self);
/* Like wheel_add, but `in_ms` counts from this turn's time. */
void loop_timer_start(struct loop *self, struct wheel_timer *timer, uint64_t in_ms);
/* The same, but a timer that runs keeps its time. */
static inline void loop_timer_ensure(struct loop *self, struct wheel_timer *timer, uint64_t in_ms)
{
    if (!wheel_timer_is_running(timer)) {
        loop_timer_start(self, timer, in_ms);
    }
}

/* --- order --- */
typedef void loop_call_fn(void *ud);
/* `call` is called at the end of each turn in which anything happened, as long as the loop
 * exists. */
void loop_on_turn_end(struct loop *self, loop_call_fn *call, void *ud);
/* Call a function once, in step 6 of this turn, or of the next turn if step 6 has already begun. */
void loop_defer(struct loop *self, loop_call_fn *call, void *ud);
/* Cancel all deferred calls with this function and ud. */
void loop_defer_cancel(struct loop *self, loop_call_fn *call, const void *ud);

/* --- signals --- */
/* SIGTERM, SIGINT and SIGXCPU stop the daemon gracefully; a second SIGTERM or SIGINT stops it at
 * once. SIGHUP reloads. main calls loop_block_signals before any thread starts. It blocks the
 * signals for all threads; the loop reads them with signalfd. */
void loop_block_signals(void);
typedef void loop_signal_fn(void *ud, int signal_number);
/* Returns 0, ERR_IO or ERR_NO_MEMORY. */
int loop_on_signals(struct loop *self, loop_signal_fn *call, void *ud);

/* Wake the loop from another thread. @thread any */
void loop_wake(struct loop *self);

#endif
