/* parcel: the queue of the outbox. client/conn/outbox.h adds to it, and the socket takes parcels
 * from here. The client's lock is held in all functions. */
#ifndef CLIENT_QUEUE_PARCEL_H
#define CLIENT_QUEUE_PARCEL_H

#include "client/base/client.h"

enum {
    /* The length of an open frame is filled in later. It is a varint that always has this many
     * bytes, padded with 0. */
    OPEN_LENGTH_BYTES = 4,
    PUBLISH_HEAD_BYTES = FRAME_PREFIX_SIZE + 1 + OPEN_LENGTH_BYTES,
};

enum ask_kind { ASK_REQUEST, ASK_RECEIPT, ASK_REPLY };

/* A frame in the outbox that gets an answer (topics/replies.h). */
struct ask {
    struct pending pending;
    struct list of_asks;
    struct deadline deadline;
    enum ask_kind kind;
    /* the parcel with the request, until it is completely passed to the system */
    struct parcel *parcel;
    bool is_sent;          /* the request was completely passed to the system */
    struct waiter *waiter; /* the waiting caller; NULL: call `done` */
    char *failure;         /* owned; why the first responder has failed, until `done` is told */
    rg_reply_fn *done;
    void *ud;
    /* for a waiting caller: the result and the answer's body (Result, EsPublishOk, ReplyOk,
     * Error) */
    int result;
    uint32_t ret_field;
    struct slice ret_body;
};

/* Complete frames that are written together. Only the last parcel in the queue may have an open
 * frame at its end. */
struct parcel {
    struct list of_queue; /* member of outbox.queue, conn.mail or outbox.spare */
    struct ask *ask;      /* the ask that this parcel sends; NULL: nobody waits for an answer */
    /* the ask ended while the parcel was being written: never send it again */
    bool is_void;
    bool is_taken; /* the parcel is in conn.mail */
    uint64_t serial;
    struct buf bytes;
    size_t written; /* number of bytes passed to the system */
};

void outbox_init(struct rg_client *client);
void outbox_release(struct rg_client *client);

struct parcel *parcel_take(struct rg_client *client);
/* The ask of this parcel has ended: do not send it if that is still possible. */
void outbox_retract(struct rg_client *client, struct parcel *parcel);
/* Begin an EsPublish frame in the open parcel. */
void outbox_begin_publish(struct outbox *self, struct span exchange);
/* Fill in the lengths of that frame, if there is one. */
void outbox_end_publish(struct outbox *self);
/* End the last parcel: nothing more is appended. */
void outbox_close(struct outbox *self);
/* The oldest parcel that is not completely written; NULL: none. */
struct parcel *outbox_first(const struct rg_client *client);

/* --- for conn.c, io.c and reconnect.c --- */

bool outbox_has_waiting(const struct rg_client *client);
/* Must something be written now? */
bool outbox_is_due(const struct rg_client *client);
/* Is nothing waiting or being written? */
bool outbox_is_empty(const struct rg_client *client);
/* Move parcels to `mail`, which is written next. */
void outbox_take(struct rg_client *client, struct list *mail);
/* Call this when a parcel is completely written. Frees the parcel. */
void outbox_written(struct rg_client *client, struct parcel *parcel);
/* The latest time for the next write; UINT64_MAX: nothing is waiting. */
uint64_t outbox_next_us(const struct rg_client *client);
/* The connection is lost: drop frames that were partly written; the rest waits for the next
 * connection. */
void outbox_lost(struct rg_client *client);
/* Send nothing more. */
void outbox_stop(struct rg_client *client);

#endif
