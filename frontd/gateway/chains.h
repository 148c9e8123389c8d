/* chains: repeats a client's Publishes if their refusal waits (refusals.h). Each is stored once, in
 * order. The open Publishes for one stream are a *chain*: each names the one before it (`after`).
 *
 * After a failure, the chain awaits all its answers, and then sends only its first Publish, until
 * that is stored or refused. If it is surely not stored, no later one is. Only then do they get new
 * numbers, in a new epoch. */
#ifndef FRONTD_GATEWAY_CHAINS_H
#define FRONTD_GATEWAY_CHAINS_H

#include "common/base/refusals.h"

#include "frontd/gateway/gateway.h"

/* A member of the caller's struct. It and its bytes must stay until it has its result. */
struct chained {
    /* set by the caller; the rest is zeroed */
    struct span stream;
    struct uuid stream_id;
    struct span batch;
    uint64_t give_up_ms; /* by the loop's clock; 0: never. It may then be stored, or not */
    /* These two are for the single records of a batch that was refused with QUOTA. If a full queue
     * refuses such a record, the batch's next records that need as much room are refused unsent. */
    bool continues_batch; /* the Publish before this one has the batch's previous record */
    size_t payload_size;

    /* only for chains.c */
    struct list link;
    uint32_t number; /* 0: it was not sent in this epoch */
    int error;       /* these three: of its last attempt */
    enum refusal refusal;
    bool lacks_bytes; /* the stream's limit of bytes has refused it */
};

/* The error is STREAM_DELETED if the catalogue no longer has that stream, and QUOTA only for the
 * stream's own limit. After a refusal, it may add Publishes: they take the place of this one. */
typedef void chained_result_fn(struct chained *chained, const struct gateway_answer *answer);

/* Streams remember each producer for long. So all clients share those that are not in use. */
struct chain_producers *chain_producers_new(struct owner *owner);
/* Is any client repeating a Publish for this stream? NULL stands for any stream. */
bool chain_producers_have_trouble(const struct chain_producers *self, const struct uuid *stream_id);

/* The frames need no rights (SESSION_CORR_OWN). */
struct chains *chains_new(struct gateway_client *client, struct chain_producers *producers,
                          chained_result_fn *on_result);
void chains_destroy(struct chains **self); /* accepts NULL; there are no more results */

void chains_add(struct chains *self, struct chained *chained);
/* Send what may be sent. Call it also after the client was woken. */
void chains_flush(struct chains *self);
/* Is half of the publish window in use? */
bool chains_are_full(const struct chains *self);
/* Is a Publish open for a stream whose name now belongs to another one? */
bool chains_have_replaced(const struct chains *self);
/* The error for which some Publish is being repeated; 0: none. */
int chains_trouble(const struct chains *self);

#endif
