/* inner: what all protocols share that act as a client inside the process, such as HTTP and NATS:
 * the frames that wait for the session, and an outlet that calls one function. */
#ifndef FRONTD_RGP_INNER_H
#define FRONTD_RGP_INNER_H

#include "frontd/session/session.h"

/* A zeroed one is empty. */
struct inner_queue {
    struct buf slices;
    size_t passed;  /* so many bytes of `slices` are done */
    uint64_t bytes; /* of the frames that wait; 0: there is none */
};

/* Copy a frame whose message is `first` and then `second`. Returns false without memory. */
bool inner_push(struct inner_queue *self, uint32_t channel, uint64_t corr, uint32_t type,
                struct span first, struct span second);
/* Pass the first frame to the session; never from inside the outlet. Returns like session_frame.
 * After ERR_AGAIN the frame stays, and the connection is blocked. */
int inner_pass(struct inner_queue *self, struct session *session);
/* Drop all frames, and free the memory. */
void inner_clear(struct inner_queue *self);

/* Append the field of Hello that has this token. An empty token is none. */
void inner_put_token(struct buf *hello, struct span token);

struct inner_outlet {
    struct outlet outlet;
    /* `body` of an EsDeliver is its messages. `batch` is field 15 of Deliver, ReadOk and Result.
     * Not called for a session that is dead. */
    void (*on_frame)(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                     struct span body, struct span batch);
};
#define INNER_OUTLET(protocol, on_frame)                                                           \
    {                                                                                              \
        {protocol, inner_send, inner_send_batch, inner_send_messages, false, NULL}, on_frame       \
    }
void inner_send(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                struct span body);
void inner_send_batch(struct session *session, uint32_t channel, uint64_t corr, uint32_t type,
                      struct span meta, const struct slice *batch);
void inner_send_messages(struct session *session, uint32_t channel, struct span messages,
                         struct payload *owner);

#endif
