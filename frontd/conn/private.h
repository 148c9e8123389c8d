/* private: the inside of a connection, shared by conn.c (life cycle, output, deadlines), set.c
 * (all connections), read.c (input), arrival.c (its age), budget.c (its memory) and encrypted.c
 * (TLS). */
#ifndef FRONTD_CONN_PRIVATE_H
#define FRONTD_CONN_PRIVATE_H

#include "common/base/sm.h"
#include "common/tls/tls.h"

#include "frontd/conn/chunks.h"
#include "frontd/conn/conn.h"
#include "frontd/conn/gate.h"
#include "frontd/conn/traffic.h"

enum { CONN_FRAME_RATE_MIN = 1024 }; /* lowest rate of unfinished input, in bytes per second */

/* See budget.h. */
struct conn_budget {
    struct list reading; /* the connections with much unfinished input are in one of these three */
    struct list waiting;
    struct list deferred;     /* those that wait, and are blocked */
    uint64_t input_bytes;     /* the part of inbound_bytes whose connections use the budget */
    uint64_t blocked_bytes;   /* what the other blocked connections hold or have reserved */
    uint64_t promised_bytes;  /* reserved, and not yet arrived */
    uint64_t stuck_bytes;     /* what the waiting connections hold or have reserved */
    struct conn *overdrawn;   /* may be NULL */
    uint64_t overdrawn_from;  /* the unfinished input that this connection had before */
    struct wheel_timer timer; /* fires while the line stands still */
};

/* The part of one connection in that budget. */
struct conn_claim {
    struct list link;
    bool is_used; /* the protocol calls budget_ask */
    bool is_waiting;
    bool is_blocked;  /* see budget_set_blocked */
    uint64_t arrived; /* these two as in budget_ask */
    uint64_t size;
    uint64_t reserved;       /* the unfinished input may grow to this size */
    uint64_t promised_bytes; /* these four are counted in the budget's sums */
    uint64_t input_bytes;
    uint64_t blocked_bytes;
    uint64_t stuck_bytes;
    uint64_t waits_since_ms;
    uint64_t due_ms; /* without more input, the sender then counts as stalled */
};

struct conn_set {
    struct loop *loop;
    struct conn_options options;
    struct conn_counts counts;
    struct chunks *chunks;
    struct outq_pool *pool;
    uint64_t inbound_bytes; /* input in memory, all connections; updated by conn_account */
    struct conn_budget budget;
    struct list all;
    size_t count;
    struct list dirty;   /* connections with output to write at the end of this turn */
    struct list blocked; /* connections that wait for conn_retry */
    size_t blocked_count;
    struct list parked; /* blocked, too: see conn_park */
    struct list resume; /* connections whose waiting frames go to the session in the next turn */
    struct wheel_timer resume_timer;
    struct list late;               /* dirty ones for which an earlier turn had no time */
    struct wheel_timer write_timer; /* runs while `dirty` or `late` is not empty */
    struct list dead;               /* CLOSED connections, freed at the end of the turn */

    struct tls_context *tls; /* borrowed; NULL: there is no TLS */
    struct list handshakes;  /* connections whose handshake goes on in the next turn */
    struct wheel_timer handshake_timer;
    struct list strangers; /* connections that have not sent Hello, oldest first */
    size_t stranger_count;

    conn_visit_fn *begin_http; /* NULL: there is no HTTP */
    void *http_ud;
    conn_gate_fn *gate; /* NULL: it is always open */
    void *gate_ud;
};

/* Input that has waited in the socket, and is still there. */
struct conn_backlog {
    uint64_t bytes;
    uint64_t since_ms;   /* the earliest time at which they can have arrived */
    uint64_t counted_ms; /* all further input has arrived later */
};

struct conn {
    struct conn_set *set;
    const struct conn_events *events;
    void *ud;
    const struct conn_protocol *protocol; /* NULL: frames */
    void *protocol_ud;
    uint64_t protocol_bytes; /* input that the protocol keeps */
    bool had_last_word;      /* on_last was called */
    struct sm sm;
    int fd;
    unsigned interest; /* LOOP_READ, LOOP_WRITE: what the loop watches */
    struct loop_fd *watch;
    struct list of_all; /* member of the list of all connections until the connection is freed */
    struct list of_dead;
    struct list of_dirty;
    struct list of_stop; /* member of `blocked` or `resume` of the set */
    bool is_blocked;
    bool is_shut;     /* this frontd has closed its side */
    bool is_ended;    /* the peer has closed its side */
    bool is_broken;   /* see conn_break; `watch` is then NULL while nothing is to be read */
    bool is_end_held; /* do not finish yet: see conn_hold_end */
    bool resets;      /* closing the socket resets the connection */
    bool is_cut;      /* see conn_end_means_whole */
    int refusal;      /* see conn_refuse_if_silent */
    struct outq out;
    uint64_t written_bytes;
    struct traffic traffic_in;
    struct traffic traffic_out;
    uint64_t allowed_bytes; /* see conn_allow_outbound */
    uint64_t room_below;    /* call on_room when less than this is queued; 0: do not call it */

    /* Received frames that the session has not taken yet. If there are two slices, the first is a
     * single frame that was assembled. While a frame is pending, nothing is read. */
    struct slice pending[2];
    /* The start of an incomplete frame: `partial_size` bytes have arrived. The frame has
     * `partial_total` bytes; 0: its length is not known yet. */
    struct payload *partial;
    size_t partial_size;
    size_t partial_total;
    uint64_t partial_since_ms;
    uint64_t inbound_bytes; /* bytes of this connection in the set's inbound_bytes */
    struct conn_claim claim;

    uint64_t opened_ms;
    uint64_t received_ms;    /* time of the last input */
    uint64_t input_since_ms; /* see conn_input_since_ms */
    uint64_t read_ms;        /* of the last read; unlike received_ms, nothing else renews it */
    struct conn_backlog backlog;
    uint64_t sent_ms;   /* time of the last output */
    uint64_t broken_ms; /* with `is_broken`: since when */
    uint64_t heartbeat_ms;
    uint64_t patience_ms; /* see conn_allow_silence */
    struct wheel_timer timer;

    struct tls *tls; /* NULL: plaintext */
    bool asks_certificate;
    struct list of_handshakes;
    struct list of_strangers;
};

static inline uint64_t conn_now_ms(const struct conn *self)
{
    return loop_now_ms(self->set->loop);
}

static inline uint64_t conn_age_ms(const struct conn *self)
{
    return conn_now_ms(self) - self->opened_ms;
}

static inline bool conn_is_open(const struct conn *self)
{
    return self->sm.state != CONN_CLOSED;
}

static inline bool conn_takes_frames(const struct conn *self)
{
    return self->sm.state != CONN_CLOSED && self->sm.state != CONN_CLOSING;
}

static inline bool conn_gate_is_shut(const struct conn *self)
{
    return self->set->gate != NULL && self->set->gate(self->set->gate_ud);
}

/* --- conn.c --- */

/* Watch for input if more frames can be taken. If `is_full`, also watch for room in the socket. */
void conn_update_watch(struct conn *self, bool is_full);
/* Look at this connection at the end of the turn: it has output or needs a check. */
void conn_touch(struct conn *self);
void conn_write(struct conn *self);

/* --- set.c --- */

/* Pass the waiting frames to the session in the next turn. */
void conn_resume_soon(struct conn *self);
void conn_unblock(struct conn *self);
/* Free the connections of this set that are closed. */
void conn_set_bury(void *ud);

/* --- read.c --- */

/* Called by the loop. */
void conn_event(void *ud, unsigned events);
/* The amount of kept input has changed: update the total. */
void conn_account(struct conn *self);
/* Pass the waiting frames to the session. */
void conn_show_pending(struct conn *self);
/* Process the new input `run`, which is a part of this chunk. */
void conn_take(struct conn *self, struct payload *chunk, struct span run);
/* Nothing more can be read: the peer has ended its side (is_ended), or `result` is an error. */
void conn_input_ended(struct conn *self, int result);

/* --- budget.c --- */

/* The connection's memory has changed: perhaps others can read on. */
void budget_update(struct conn *self);
/* The connection has no unfinished input any more. Call budget_update afterwards. */
void budget_leave(struct conn *self);
/* Called by the budget's timer. */
void budget_look(struct wheel_timer *timer, void *ud);

/* --- arrival.c --- */

/* How much input is in the socket. */
uint64_t conn_unread_bytes(const struct conn *self);
/* The socket was not read since this time: note how much input has waited in it. */
void conn_count_backlog(struct conn *self, uint64_t since_ms);
/* The same for a new connection, which may have waited to be accepted. */
void conn_count_first_backlog(struct conn *self);
/* This many bytes were just read: note when they can have arrived. */
void conn_note_input(struct conn *self, size_t size);

/* --- encrypted.c --- */

void conn_encrypted_readable(struct conn *self);
void conn_read_encrypted(struct conn *self);
/* Stop counting the client as a stranger: it has sent Hello, or is gone. */
void conn_no_stranger(struct conn *self);
/* Called by the set's timer. */
void conn_set_shake(struct wheel_timer *timer, void *ud);

#endif
