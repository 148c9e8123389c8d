/* bus: messages between daemons, over ZeroMQ. Requests with exactly one outcome, one-way events,
 * flow control by credit, and sessions. Nothing is dropped silently: the sender learns what could
 * not be delivered.
 *
 * Roles: a daemon binds one ROUTER (bus_bind) and connects one DEALER to each daemon it needs
 * (bus_connect). A *link* is an established session between two daemons, seen from one side. Either
 * side may send requests and events.
 *
 * Sessions: after connecting, the sides exchange HELLO (protocol version, cluster, name, random
 * epoch of the process, level, granted credit). A session ends when the peer has a new epoch or
 * breaks a rule, when the connection is lost (noticed within milliseconds), or when its loop is
 * silent (pulse.c). Every open request then ends with BUS_UNKNOWN, on_down is called once, and
 * nothing more of this session is delivered. The connecting side tries again, at first after 10 ms,
 * later after up to 1 s. on_up is called for the new session.
 *
 * Credit: each side grants the other a window of bytes and messages that may be unprocessed
 * (bus_options). Requests and events use credit; replies and control messages do not. The credit of
 * a message returns when its handler returns. If the handler calls bus_message_hold, the credit
 * returns with bus_release. A request counts as an unprocessed message until it is answered.
 * Without credit bus_request and bus_event return ERR_AGAIN, and on_credit says when to continue.
 * So ZeroMQ's high-water marks, which are above the windows, are never reached. If a send fails
 * anyway, the session ends, so both sides know.
 *
 * Deadlines: a request that `expires` carries its deadline, and is never delivered after it
 * (peer_clock.h). A handler that queues a request calls bus_deadline_has_passed before it begins
 * the work, and then refuses with ERR_EXPIRED. The sender gets that refusal as BUS_FAILED, never as
 * a reply.
 *
 * Format: one ZeroMQ frame with a head of BUS_HEAD_SIZE bytes (head.h), the meta, and a body of up
 * to BUS_INLINE_MAX bytes. A larger body is a second frame, sent from the slice without copying;
 * between nodes it is several frames.
 *
 * @thread the loop's own */
#ifndef COMMON_BUS_BUS_H
#define COMMON_BUS_BUS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/hash.h"
#include "common/base/payload.h"
#include "common/base/span.h"
#include "common/base/uuid.h"
#include "common/run/loop.h"

struct bus;
struct bus_link; /* a session; valid until on_down returned */
struct bus_peer; /* a daemon we connect to; valid until bus_close */

/* A received message, valid until the handler returns. `body` can be kept with slice_ref. */
struct bus_message {
    uint16_t type;    /* BusType of common/wire/bus.proto */
    uint64_t subject; /* depends on the type: a log group, or a consumer */
    /* in a reply: 0, or a negative error code; then `meta` is an Error message (client.proto) */
    int status;
    struct span meta;
    struct slice body;
    uint64_t ticket; /* used by bus_reply and bus_release */
    /* From this time of bus_clock_ms on, the sender may have given up. 0: it does not expire. */
    uint64_t deadline_ms;
    bool is_request;
    bool held;
};

/* The clock of deadlines. Unlike loop_now_ms, it runs in a turn and while the machine sleeps. */
uint64_t bus_clock_ms(void);
/* These take bus_message.deadline_ms. */
bool bus_deadline_has_passed(uint64_t deadline_ms);
/* The timeout for passing a request on: at most `max_ms`, and 0 if the deadline has passed. */
uint64_t bus_deadline_left_ms(uint64_t deadline_ms, uint64_t max_ms);

/* A message to send. `meta` is copied; `body` is referenced until ZeroMQ has sent it. */
struct bus_outgoing {
    uint16_t type;
    uint64_t subject;
    int status; /* used only in replies */
    struct span meta;
    struct slice body; /* the bus takes its own reference */
    bool expires;      /* the request is a change, and must not begin after its timeout */
};

enum bus_outcome {
    BUS_OK,      /* the peer answered: see reply->status */
    BUS_FAILED,  /* certainly not done: the request was not sent, or it expired at the peer */
    BUS_UNKNOWN, /* the request was sent, then the session ended or the deadline passed */
};

struct bus_handlers {
    void (*on_up)(void *ud, struct bus_link *link);
    void (*on_down)(void *ud, struct bus_link *link);
    /* A request or event has arrived. A request must be answered once with bus_reply, now or later
     * (with the ticket). */
    void (*on_message)(void *ud, struct bus_link *link, struct bus_message *message);
    /* Called after an ERR_AGAIN, as soon as there is credit again. May be NULL. */
    void (*on_credit)(void *ud, struct bus_link *link);
    void *ud;
    /* Another daemon refuses our connection (ERR_WRONG_CLUSTER, ERR_VERSION, ERR_PROTOCOL,
     * ERR_QUOTA), or no socket could be created (ERR_IO). The bus tries again every second. May be
     * NULL. */
    void (*on_refused)(void *ud, struct bus_peer *peer, int error);
};

struct bus_options {
    const char *run_dir;   /* directory for the sockets (<name>.sock); created as 0750 if missing */
    const char *name;      /* this daemon's name: "frontd-0" */
    struct uuid cluster;   /* nil: not known yet; daemons of different clusters refuse each other */
    uint64_t window_bytes; /* credit for each peer in bytes; 0: 64 MiB */
    uint32_t window_messages;   /* credit for each peer in messages; 0: 16,384 */
    uint64_t message_bytes_max; /* largest message; 0: 68 MiB */
};

/* Create a bus; nothing is connected yet. Returns 0, ERR_IO or ERR_NO_MEMORY. */
int bus_open(const struct bus_options *options, struct loop *loop,
             const struct bus_handlers *handlers, struct bus **ret_bus);
/* End all sessions (on_down is called for each) and wait at most 1 s until the peers have read our
 * last answers and disconnected. Do not call it inside a callback of the bus. */
void bus_close(struct bus **self);

/* The random epoch of this process. Peers see it as bus_link_epoch. */
uint64_t bus_epoch(const struct bus *self);

/* The run directory, as given in the options. */
const char *bus_run_dir(const struct bus *self);

/* Lock options.name in the run directory, without listening yet. Returns ERR_LOCKED if another
 * process has locked it; or ERR_IO. */
int bus_lock(struct bus *self);

/* Listen as options.name. Returns ERR_LOCKED if another process has the name. The socket of a dead
 * process is replaced. */
int bus_bind(struct bus *self);

/* Keep a session to the daemon `name` ("logd-0") from now on. The daemon need not run yet. The same
 * name gives the same peer. */
struct bus_peer *bus_connect(struct bus *self, const char *name);
/* The session with this peer; NULL while there is none. */
struct bus_link *bus_peer_link(const struct bus_peer *peer);
const char *bus_peer_name(const struct bus_peer *peer);
/* Walk the peers that do not rest: start with NULL; returns NULL at the end. */
const struct bus_peer *bus_peer_next(const struct bus *self, const struct bus_peer *after);

/* Set the cluster when it becomes known. Later HELLOs contain it. */
void bus_set_cluster(struct bus *self, const struct uuid *cluster);

/* Levels of formats (common/wire/mode.h): the highest that this release supports, and the lowest
 * that each peer must support. */
enum { BUS_LEVEL = 7, BUS_LEVEL_MIN = 6 };
/* From now on, daemons that do not support this level get no session (ERR_VERSION), on this node or
 * another. The sessions that they have end. */
void bus_require_level(struct bus *self, uint32_t level);

/* --- a link --- */
uint32_t bus_link_level(const struct bus_link *link);      /* the highest that the peer supports */
const char *bus_link_version(const struct bus_link *link); /* the peer's release: "0.5.0" */
const char *bus_link_name(const struct bus_link *link);    /* "frontd-0" */
uint64_t bus_link_epoch(const struct bus_link *link);      /* the epoch of the peer's process */
uint64_t bus_link_id(const struct bus_link *link); /* unique in this process, never reused */
/* Walk the live links: start with *cursor = 0; returns NULL at the end. */
struct bus_link *bus_link_next(const struct bus *self, size_t *cursor);
/* End this session at the end of the turn. Nothing more is sent or received on it. The connecting
 * side tries again. */
void bus_link_close(struct bus_link *link);
/* Can a request or event with `body_bytes` of meta and body be sent now? A message that is larger
 * than the window can be sent only while no other message uses credit. */
bool bus_link_has_credit(const struct bus_link *link, uint64_t body_bytes);

typedef void bus_done_fn(void *ud, enum bus_outcome outcome, const struct bus_message *reply);

/* Send a request. If it returns 0, `done` will be called exactly once, never inside this call: with
 * BUS_OK and the reply; with BUS_FAILED (reply NULL) if the peer says that it has expired; or with
 * BUS_UNKNOWN (reply NULL) if the session ends or `timeout_ms` (> 0) passes first. A late reply is
 * dropped. After an error nothing was sent and `done` is not called: ERR_AGAIN (no credit),
 * ERR_CLOSED (`link` is NULL), ERR_TOO_LARGE. *ret_id is for bus_request_cancel; ret_id may be
 * NULL. */
int bus_request(struct bus_link *link, const struct bus_outgoing *out, uint64_t timeout_ms,
                bus_done_fn *done, void *ud, uint64_t *ret_id);
/* Cancel a request: `done` will not be called. Does nothing if the request has ended. */
void bus_request_cancel(struct bus *self, uint64_t id);

/* Send an event. If it returns ERR_AGAIN, ERR_CLOSED or ERR_TOO_LARGE, nothing was sent. */
int bus_event(struct bus_link *link, const struct bus_outgoing *out);
/* The same for an event that has only a type and meta. */
static inline int bus_tell(struct bus_link *link, uint16_t type, struct span meta)
{
    return bus_event(link, &(struct bus_outgoing){.type = type, .meta = meta});
}

/* Answer a request, by the ticket of its message. Returns ERR_CLOSED if its session has ended; the
 * sender then gets BUS_UNKNOWN. ERR_TOO_LARGE: nothing was sent, and another answer can be sent. */
int bus_reply(struct bus *self, uint64_t ticket, const struct bus_outgoing *out);
/* The same for an answer that has only a type and meta. It is dropped if the sender is gone. */
void bus_answer(struct bus *self, uint64_t ticket, uint16_t type, struct span meta);
/* Answer with an error: the status, and an Error message of client.proto with this detail (may be
 * NULL). */
int bus_reply_error(struct bus *self, uint64_t ticket, int error, const char *detail);

/* A handler calls this to hold back the message's credit until bus_release(ticket). */
void bus_message_hold(struct bus_message *message);
void bus_release(struct bus *self, uint64_t ticket);

struct bus_stats {
    uint64_t sent, received, sent_bytes, received_bytes, requests, unknown, again, sessions;
    uint64_t malformed; /* dropped messages that were not valid */
    uint64_t stale;     /* dropped messages of sessions that have ended */
    /* replies dropped because the deadline had passed or the request was cancelled */
    uint64_t late;
    uint64_t expired; /* requests that this process refused because their deadline had passed */
    uint64_t refused; /* sessions that this process refused */
    uint64_t silent;  /* sessions that it ended because the peer was silent */
};
void bus_stats_read(const struct bus *self, struct bus_stats *ret_stats);

#endif
