/* conn: one client connection as bytes: reads frames, writes queued output, watches deadlines. Of
 * all messages it knows only Ping and Error, which it sends itself. The session handles the frames
 * (conn_events).
 *
 *   CONNECTED --conn_greeted--> READY --conn_set_draining--> DRAINING
 *       |                         |                             |
 *       +-------------------------+------- conn_finish ---------+--> CLOSING --> CLOSED
 *
 * CONNECTED  Hello must come within hello_timeout; only small frames are allowed.
 * READY      both sides send; heartbeats.
 * DRAINING   as READY, after GoAway.
 * CLOSING    input is discarded; queued output is sent, for at most a second.
 * CLOSED     the socket is closed; the memory is freed at the end of the turn.
 *
 * A broken socket leads from any state to CLOSED: see conn_break. */
#ifndef FRONTD_CONN_CONN_H
#define FRONTD_CONN_CONN_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/base/payload.h"
#include "common/base/span.h"
#include "common/run/loop.h"

#include "frontd/conn/outq.h"

struct conn;
struct conn_set;
struct tls_context;

enum conn_state {
    CONN_CONNECTED,
    CONN_READY,
    CONN_DRAINING,
    CONN_CLOSING,
    CONN_CLOSED,
    CONN_STATE_COUNT,
};

struct conn_events {
    /* Gets one whole frame. To keep bytes of it, use slice_make(owner, part). Return 0 when the
     * frame is done. After ERR_AGAIN, nothing more is read, and conn_retry passes the frame again.
     * Other errors close the connection. */
    int (*on_frame)(void *ud, struct span frame, struct payload *owner);
    /* The output queue has room again. Called once after conn_want_room or conn_want_room_below. */
    void (*on_room)(void *ud);
    /* The connection is CLOSED. This is the last callback, and comes at the end of a turn. `ud` is
     * not used afterwards, so it may be freed. */
    void (*on_closed)(void *ud);
};

/* Another protocol than frames, such as HTTP. It gets the input as bytes, and conn sends nothing by
 * itself. conn_events stay in force, except on_frame. */
struct conn_protocol {
    /* Remove from the front of *input what is taken. If something is left, nothing more is read
     * until conn_retry or conn_wake, which pass it again. After these, *input may be empty. */
    void (*on_input)(void *ud, struct span *input, struct payload *owner);
    /* The peer has ended its side. NULL: the connection finishes. */
    void (*on_end)(void *ud);
    /* The connection is about to finish: this is the last chance to send. `error` and `detail` are
     * those of conn_fail, or 0 and NULL. May be NULL. */
    void (*on_last)(void *ud, int error, const char *detail);
    /* Send something that the client answers. NULL: the protocol has no such thing. */
    void (*ping)(void *ud);
    /* Needs `ping`. Without it, conn watches neither the time for Hello nor silence. */
    bool has_heartbeats;
    /* As in conn_events, and called before them. on_room may be NULL. */
    void (*on_room)(void *ud);
    void (*on_closed)(void *ud);
    /* After conn_break, the protocol itself limits how long the connection stays. */
    bool outlives_peer;
    /* Begin an orderly close, for conn_dismiss. Returns false if it cannot. May be NULL. */
    bool (*on_dismiss)(void *ud, const char *detail);
};

/* Settings shared by all connections. */
struct conn_options {
    uint64_t hello_timeout_ms;
    uint64_t heartbeat_ms;
    /* after this time, an incomplete frame must arrive at 1 KiB/s or more */
    uint64_t frame_grace_ms;
    uint32_t hello_bytes_max;         /* largest Hello; 0: FRAME_SIZE_MAX_PRE_AUTH */
    uint32_t frame_bytes_max;         /* largest frame after Hello */
    uint64_t outbound_bytes_max;      /* per connection */
    uint64_t inbound_total_bytes_max; /* limit for all connections; frames beyond it are refused */
    /* limit for all connections; when it is exceeded, the one with the most output is closed, but
     * stalled ones first */
    uint64_t outbound_total_bytes_max;
};

/* Counters of all connections. */
struct conn_counts {
    uint64_t frames_in;
    uint64_t bytes_in;
    uint64_t bytes_out;
    uint64_t protocol_errors; /* connections closed because of what the client sent */
    uint64_t overloaded;      /* connections closed because the client did not read */
};

struct conn_set *conn_set_new(struct loop *loop, const struct conn_options *options);
void conn_set_destroy(struct conn_set **self); /* closes the remaining connections */
const struct conn_counts *conn_set_counts(const struct conn_set *self);
size_t conn_set_count(const struct conn_set *self);
uint64_t conn_set_outbound_bytes(const struct conn_set *self);
/* The size of the input in memory: incomplete frames, and frames answered with ERR_AGAIN. */
uint64_t conn_set_inbound_bytes(const struct conn_set *self);
size_t conn_set_blocked_count(const struct conn_set *self);
/* Call on_frame again for all frames that it answered with ERR_AGAIN. */
void conn_set_retry(struct conn_set *self);
/* Accept TLS as well as plaintext on new connections. The context must outlive the set. */
void conn_set_use_tls(struct conn_set *self, struct tls_context *tls);
/* `begin` is called for a connection that starts with an HTTP method. It calls
 * conn_use_protocol. */
typedef void conn_visit_fn(void *ud, struct conn *conn);
void conn_set_use_http(struct conn_set *self, conn_visit_fn *begin, void *ud);
/* The context has its first certificate: go on with handshakes that waited for it. */
void conn_set_certified(struct conn_set *self);
/* Visit all connections. `visit` may close the connection that it gets. */
void conn_set_each(struct conn_set *self, conn_visit_fn *visit, void *ud);

/* Takes a non-blocking socket. Returns NULL, with the socket closed, if it cannot be watched. */
struct conn *conn_new(struct conn_set *set, int fd, const struct conn_events *events, void *ud);

enum conn_state conn_state(const struct conn *self);
void *conn_ud(const struct conn *self);
int conn_fd(const struct conn *self); /* only for getsockname and the like */
bool conn_is_encrypted(const struct conn *self);
const char *conn_asked_name(const struct conn *self); /* the host name given in TLS, or NULL */

/* From now on, this protocol gets the input. A protocol that is replaced gets no more calls. */
void conn_use_protocol(struct conn *self, const struct conn_protocol *protocol, void *ud);
/* If this first input starts a TLS handshake, continue with TLS and return true. */
bool conn_begin_tls(struct conn *self, struct span first);
/* Give a READY or CONNECTED connection to another session: it is CONNECTED again. */
void conn_restart(struct conn *self, void *ud);

/* The client is on another host: until Hello it counts among the strangers, whose number is
 * limited. */
void conn_from_elsewhere(struct conn *self);
/* Hello was accepted: allow full-size frames and start heartbeats. */
void conn_greeted(struct conn *self, uint64_t heartbeat_ms);
/* The program may be too busy for heartbeats: wait so much longer, while its machine answers. */
void conn_allow_silence(struct conn *self, uint64_t patience_ms);
void conn_set_draining(struct conn *self);

/* Queue one frame: the parts in order (copied), then `tail` (not copied; may be NULL). It is
 * written at the end of the turn. Does nothing in CLOSING and CLOSED. If the queue exceeds
 * outbound_bytes_max by more than one frame of the maximum size, the connection is closed with
 * OVERLOADED. */
void conn_send(struct conn *self, const struct span *parts, size_t part_count,
               const struct slice *tail);
/* Allow this much output, if that is more than outbound_bytes_max. */
void conn_allow_outbound(struct conn *self, uint64_t bytes);
/* Call it before records are sent that were asked for while there was room. Several may be far
 * larger than expected, and a client that reads must get them. The total limit still applies. */
void conn_allow_records(struct conn *self, uint64_t bytes);
/* The same for a record of any size, if it is known to be larger than what was asked for. */
void conn_allow_excess(struct conn *self, uint64_t bytes);
/* Has the socket been full for some seconds? */
bool conn_is_stalled(const struct conn *self);
uint64_t conn_outbound_bytes(const struct conn *self);
/* How much of all output has left the queue for the socket. */
uint64_t conn_written_bytes(const struct conn *self);
/* Call on_room when less than half of the allowed output is queued. */
void conn_want_room(struct conn *self);
/* Call on_room once, when less than `bytes` are queued. If several callers wait, the largest
 * `bytes` counts. So on_room may come too early for the others: if too much is still queued, they
 * must call this again. */
void conn_want_room_below(struct conn *self, uint64_t bytes);

/* Pass the frame that was answered with ERR_AGAIN to the session again, soon after this call. */
void conn_retry(struct conn *self);

/* For a protocol whose frame was answered with ERR_AGAIN: call on_input at the next conn_retry. */
void conn_block(struct conn *self);
/* The same, but conn_set_retry leaves it out: thousands may wait without a cost for the others. */
void conn_park(struct conn *self);
/* For a protocol: call on_input soon. */
void conn_wake(struct conn *self);
/* A protocol now keeps this many bytes of input. Returns false if that is more than before, and
 * exceeds inbound_total_bytes_max. */
bool conn_keep_input(struct conn *self, uint64_t bytes);
/* When something was last written to the socket. */
uint64_t conn_sent_ms(const struct conn *self);
/* When the last input came. While nothing is read, it is the current time. */
uint64_t conn_heard_ms(const struct conn *self);
/* The earliest time at which the input that was read last can have arrived. The input may have
 * waited in the socket, while the loop stood still or the connection was blocked. */
uint64_t conn_input_since_ms(const struct conn *self);
/* Has the peer closed its side? This asks the socket, because the end may still be unread. */
bool conn_peer_has_closed(const struct conn *self);
/* Send something that the client answers. Returns false if that is not possible. */
bool conn_ping(struct conn *self);

/* Send an Error for the whole connection, then close it. Does nothing if it is closing already. */
void conn_fail(struct conn *self, int error, const char *detail);
/* Like conn_fail with GOING_AWAY, but the protocol may first finish what the client has begun. */
void conn_dismiss(struct conn *self, const char *detail);
/* Keep the connection open after the peer has ended its side, while frames from it are still being
 * processed. When `is_held` is false again, the connection finishes. */
void conn_hold_end(struct conn *self, bool is_held);
/* The protocol has read that the peer sends no more: act as at the end of the input. */
void conn_end_input(struct conn *self);
/* The peer takes the end of the connection for the end of the data. So reset the connection, also
 * if this process dies, unless `is_whole` is true and all output has been written. */
void conn_end_means_whole(struct conn *self, bool is_whole);
/* Fail with this error soon, unless the client begins TLS, another protocol, or a session. */
void conn_refuse_if_silent(struct conn *self, int error);
/* The peer is gone, or is to go. After Hello, this only ends the output: what has arrived is still
 * read and handled, for a few seconds, or for as long as conn_hold_end says. */
void conn_break(struct conn *self);
bool conn_is_broken(const struct conn *self);
/* Write queued output, then close. */
void conn_finish(struct conn *self);
/* Close at once; the session is told at the end of the turn. */
void conn_abort(struct conn *self);

#endif
