/* publisher: stores single messages. Those that a connection has read together share a Publish for
 * each stream, and each gets its own result when it is durable. It has no timeouts, and sends
 * nothing again after a passing fault, unless it is told to persist.
 *
 * logd refuses a whole batch if one condition fails, or if one record does not fit. So such a batch
 * is only a *trial*: after a refusal, each of its records is sent alone. To keep the order, the
 * connection's later batches for that stream wait until the trial has its answer. */
#ifndef FRONTD_GATEWAY_PUBLISHER_H
#define FRONTD_GATEWAY_PUBLISHER_H

#include "common/wire/client.view.h"

#include "frontd/gateway/gateway.h"

struct chain_producers;
struct gateway_publisher;

/* Valid during gateway_publisher_add. */
struct gateway_message {
    struct span stream;
    struct span payload; /* these four: as for batch_append */
    struct span id;
    struct span key;
    struct span headers;
    const struct expect_view *expect; /* NULL: it has no condition */
    struct span note;                 /* these two come back with its result */
    uint32_t marks;
    bool is_awaited; /* its sender waits for the result; others may close the connection at once */
    bool is_tombstone;
    bool may_not_fit; /* its stream refuses records when it is full */
    bool goes_alone;
    struct uuid stream_id; /* these two only if the publisher persists: see struct chained */
    uint64_t give_up_ms;
};

/* The results for the messages of one batch, in their order. Valid during the callback. */
struct gateway_results {
    struct span stream;
    struct span expect; /* the batch's Expect */
    /* the current message */
    struct span note;
    uint32_t marks;
    enum { GATEWAY_STORED, GATEWAY_DUPLICATE, GATEWAY_FAILED } outcome;
    uint64_t offset;         /* of its record, or of the original of a duplicate */
    struct error_view error; /* if it has failed */

    /* only for publisher.c */
    struct span items;
    bool has_batch_failed;
    uint32_t taken;
    uint64_t next_offset;
    struct view_list exceptions;
    struct record_result_view exception;
};
/* Go to the next message. Returns false at the end. */
bool gateway_results_next(struct gateway_results *self);

/* The callback must neither add messages nor destroy the publisher. */
typedef void gateway_results_fn(void *ud, struct gateway_results *results);

struct gateway_publisher *gateway_publisher_new(struct gateway_client *client, void *ud,
                                                gateway_results_fn *on_results);
/* Make the publisher repeat its batches after temporary failures (chains.h). Its messages must then
 * have no conditions, and it must be flushed whenever the client was woken. Messages need no
 * `may_not_fit`: a chain keeps the order without trials, so any refused batch is split. */
const struct chains *gateway_publisher_persist(struct gateway_publisher *self,
                                               struct chain_producers *producers);
/* Call it before gateway_free. The messages that are left get no results. */
void gateway_publisher_destroy(struct gateway_publisher **self);

/* While one of these two is true, leave the message in the input, and ask again after an answer
 * (gateway_client.is_waiting). The first is about the session's publish window. */
bool gateway_publisher_is_full(const struct gateway_publisher *self);
bool gateway_publisher_is_blocked(const struct gateway_publisher *self, struct span stream,
                                  bool is_awaited);
void gateway_publisher_add(struct gateway_publisher *self, const struct gateway_message *message);
/* Send what was collected. Call it when the input is taken, and before frames that must follow. */
void gateway_publisher_flush(struct gateway_publisher *self);
/* Show the messages that were flushed and have no result yet, as failed with GOING_AWAY. They stay,
 * and may still be stored. */
void gateway_publisher_list_open(const struct gateway_publisher *self, gateway_results_fn *visit);

#endif
