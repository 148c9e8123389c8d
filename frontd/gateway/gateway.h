/* gateway: a client inside the process. NATS, JetStream, Kafka, HTTP and the dashboard turn their
 * input into frames of client.proto, and translate the answers. The frames go to an ordinary
 * session, so roles, rules, quotas and the audit log apply.
 *
 *   input --> the protocol --gateway_send, gateway_ask--> queue --gateway_pass--> session
 *                 ^                                                                  |
 *                 '----- on_answer of the call that has asked, else on_frame <-- outlet
 *
 * The session may answer before gateway_pass returns, and must not get a frame meanwhile. So the
 * callbacks only take notes and queue frames. All other work is done in steps (gateway_work), whose
 * order is the protocol's own. */
#ifndef FRONTD_GATEWAY_GATEWAY_H
#define FRONTD_GATEWAY_GATEWAY_H

#include "common/wire/client.pb-c.h"

#include "common/base/foreign_name.h"
#include "frontd/session/patience.h"
#include "frontd/session/session.h"

/* The type of a frame: its message's number in Frame.body. */
#define BODY(name) RAILGUN__FRAME__BODY_##name

/* What the session has sent: an answer, a delivery or an event. Valid during the callback. */
struct gateway_answer {
    uint32_t channel;
    uint64_t corr; /* 0: it answers nothing */
    uint32_t type;
    struct span body;   /* EsDeliver: its messages */
    struct span batch;  /* field 15 of Deliver, ReadOk and Result; it is not part of `body` */
    int error;          /* 0, or the code of an Error, such as ERR_NOT_FOUND */
    struct span detail; /* of an Error, for people; else its data is NULL */
};

/* Also sets `error` and `detail`. */
struct gateway_answer gateway_answer_of(uint32_t type, struct span body);

struct gateway_protocol {
    struct outlet outlet;      /* begin it with GATEWAY_OUTLET */
    struct conn_protocol conn; /* `ud` is the client; on_input calls gateway_work */
    /* Do the next thing that is possible. Return false if there is none. */
    bool (*step)(void *client, struct span *input);
    unsigned steps_max; /* then other connections have their turn */
    /* Each frame that no call waits for, also GoAway, Peers and Credit on channel 0. */
    void (*on_frame)(void *client, const struct gateway_answer *frame);
};

/* The first member of a protocol's struct for a connection. */
struct gateway_client {
    const struct gateway_protocol *protocol;
    struct frontd *frontd;
    struct session *session;
    struct conn *conn;
    struct buf partial;       /* the start of a request */
    struct list queue;        /* struct gateway_frame: the session has not taken them yet */
    uint64_t queued_bytes;    /* 0: the queue is empty */
    struct hash64 *asked;     /* the frames of calls, by corr, until they have their answers */
    uint64_t corr;            /* the last one that was counted out */
    struct patience patience; /* as in a call, for the frames that have no call */
    bool is_waiting;          /* set by the protocol: each answer wakes the client */
    bool has_begun;           /* it is too late for TLS */
    bool is_working;
    bool is_woken; /* during the work */
};

/* --- the connection --- */

/* `self` is zeroed. */
void gateway_begin(struct gateway_client *self, struct session *session,
                   const struct gateway_protocol *protocol);
/* Free the client, after its calls. Its session must be dead, or have another outlet. */
void gateway_free(struct gateway_client *self);
/* Do steps. Returns false if some are left for the next turn. */
bool gateway_work(struct gateway_client *self, struct span *input);
/* Do steps soon. Allowed everywhere. */
void gateway_wake(struct gateway_client *self);
/* Move up to `count` bytes of the input to `partial`. Returns how many. */
size_t gateway_keep_input(struct gateway_client *self, struct span *input, size_t count);
/* Call it before taking input. Returns true if the input has begun a TLS handshake, or if more must
 * arrive to tell. Bytes that only looked like TLS are left in `partial`. */
bool gateway_begins_tls(struct gateway_client *self, struct span *input);

/* --- frames --- */

struct gateway_frame {
    struct list of_queue;
    struct list of_call;
    struct gateway_call *call; /* NULL: none waits for the answer */
    void *note;                /* for on_answer; freed with the frame */
    uint64_t corr;
    uint32_t type;
    struct payload *bytes; /* NULL once the session has them */
    struct barrier_wait wait;
};

/* Queue a copy of a message. With corr 0 it gets no answer. If memory is short, the connection
 * fails. Allowed everywhere. */
void gateway_send(struct gateway_client *self, uint32_t channel, uint64_t corr, uint32_t type,
                  struct span body);
/* The same for a message in two parts. But if memory is short, it only returns false. */
bool gateway_try_send(struct gateway_client *self, uint32_t channel, uint64_t corr, uint32_t type,
                      struct span first, struct span second);
/* In a step: pass the first frame of the queue. Returns like session_frame. After ERR_AGAIN the
 * frame stays, and the connection is blocked. Other errors mean GATEWAY_BAD_TEXT. */
int gateway_pass(struct gateway_client *self);
#define GATEWAY_BAD_TEXT "a name or another text is not valid"
void gateway_drop_queue(struct gateway_client *self);
/* Act as if the session had sent this. */
void gateway_deliver(struct gateway_client *self, const struct gateway_answer *answer);
/* Append fields of a Hello. `program` is shown in lists of connections. `token` may be NULL. */
void gateway_put_hello(struct buf *hello, struct span program, const struct span *token);
/* Append a Start as this field. `value` is an offset, a count or a time. */
void gateway_put_start(struct buf *out, uint32_t field, uint32_t at, uint64_t value);

/* --- calls: a request of the peer, with the frames and the memory that it needs --- */

typedef void gateway_answer_fn(struct gateway_call *call, void *note,
                               const struct gateway_answer *answer);

typedef void gateway_step_fn(struct gateway_call *call);

struct gateway_call {
    struct gateway_client *client;
    gateway_answer_fn *on_answer; /* once for each frame; it may end the call */
    struct list frames;           /* without an answer */
    struct buf memory;            /* pointers to free */
    gateway_step_fn *next;        /* see gateway_then; or NULL */
    /* The protocol sets it if a client waits for the call's changes. While the frames succeed in
     * time, each next frame has at least timeouts.request, so that long work comes to its end. */
    struct patience patience;
    struct {
        uint64_t corr; /* 0: the call does not pause */
        int error;
        struct wheel_timer timer;
    } pause;
};

void gateway_call_begin(struct gateway_call *call, struct gateway_client *client,
                        gateway_answer_fn *on_answer);
/* Drop its frames, its pause and its next step, and free its memory. It may then be used again. */
void gateway_call_end(struct gateway_call *call);
/* Like gateway_send, and the call gets the answer. `marks` are bits for the corr (session.h). */
struct gateway_frame *gateway_ask(struct gateway_call *call, uint32_t channel, uint64_t marks,
                                  uint32_t type, struct span body);
/* The same without a copy. gateway_begin_owned leaves room for the frame's head in an empty buffer,
 * and the caller appends the message. gateway_ask_owned takes it, unless memory is short. */
void gateway_begin_owned(struct buf *body);
struct gateway_frame *gateway_ask_owned(struct gateway_call *call, uint64_t marks, uint32_t type,
                                        struct buf *body);
/* Send nothing, but wait for a gateway_deliver with the corr of the result. */
struct gateway_frame *gateway_expect(struct gateway_call *call, uint64_t marks);
/* Send nothing, but get an answer after a while: an empty one, or this error. A call has one pause
 * at a time. */
struct gateway_frame *gateway_pause(struct gateway_call *call, uint64_t ms, int error);
/* Let that answer come soon. */
void gateway_pause_cut(struct gateway_call *call);
/* `next` becomes due when all frames of the call have their answers, also if there are none. */
void gateway_then(struct gateway_call *call, gateway_step_fn *next);
bool gateway_call_is_due(const struct gateway_call *call);
/* In a step: call the `next` that is due. It may ask again, or end the call. */
void gateway_call_go_on(struct gateway_call *call);
/* Zeroed memory that ends with the call. */
void *gateway_new_array(struct gateway_call *call, size_t count, size_t size);

/* Does it say that the stream is missing, ends, or was replaced? */
bool gateway_error_is_gone(int error);
/* Append one line about an error, for clients that have no field for the detail. */
void gateway_error_text(struct buf *out, int error, struct span detail);

/* --- the outlet --- */

#define GATEWAY_OUTLET(name)                                                                       \
    .protocol = (name), .send = gateway_take, .send_batch = gateway_take_batch,                    \
    .send_messages = gateway_take_messages
void gateway_take(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                  struct span body);
void gateway_take_batch(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                        struct span meta, const struct slice *batch);
void gateway_take_messages(struct session *session, uint32_t channel, struct span messages,
                           struct payload *owner);

#endif
