/* sender: routes a client's messages, and stores one copy in each of their streams. It keeps their
 * order, and repeats a copy at a limit or fault of the server, for as long as that takes. */
#ifndef FRONTD_AMQP_ROUTING_SENDER_H
#define FRONTD_AMQP_ROUTING_SENDER_H

#include "frontd/amqp/routing/holds.h"
#include "frontd/amqp/routing/routes.h"

/* The headers of a dead letter in the relay's stream, as logd writes them (dead_move.h). */
#define AMQP_REASON_HEADER "rg-dlq-reason"
#define AMQP_NOTE_HEADER   "rg-dlq-note"

/* All connections of a gateway share these. */
struct amqp_routing {
    struct amqp_routes *routes;
    struct amqp_holds *holds;
    struct chain_producers *producers;
};

enum amqp_outcome {
    AMQP_STORED, /* every copy is durable */
    AMQP_UNROUTABLE,
    AMQP_REFUSED, /* a stream has refused its copy, or time is up; the others keep theirs */
};

/* A member of the caller's struct. It and the message's bytes must stay until the outcome. */
struct amqp_sending {
    /* set by the caller; the rest is zeroed */
    struct amqp_message message;
    struct span exchange; /* where routing begins */
    uint64_t mark;        /* from when the message was read: see barrier.h */
    uint64_t lot;         /* the seed for random exchanges: see amqp_routes_find */
    uint32_t patience_ms; /* a copy that fails for so long is refused; 0: never */
    /* The log groups, 8 bytes each, of the streams that have a copy or are getting one. They get no
     * other. The caller may fill it, and releases it. */
    struct buf served;
    int error; /* of a refusal; QUOTA: only the streams' own limits have refused it */

    /* only for sender.c */
    struct list link;
    uint64_t give_up_ms;
    uint32_t open_copies;
};

struct amqp_sender_events {
    /* It may free the sending, but must not send. It may be called during amqp_sender_send. */
    void (*on_outcome)(void *ud, struct amqp_sending *sending, enum amqp_outcome outcome);
    /* A stream has stored its copy at this offset. May be NULL. */
    void (*on_copy)(void *ud, struct amqp_sending *sending, uint64_t log_group, uint64_t offset);
    /* Shall this stream get a copy? May be NULL. */
    bool (*wants)(void *ud, struct amqp_sending *sending, const struct amqp_target *target);
    /* A queue with reject-publish-dlx refuses a copy, which then becomes a dead letter. Does that
     * copy count as stored? */
    bool passes_overflow_on;
};

/* The session needs `has_marked_corrs`: the caller checks the rights. */
struct amqp_sender *amqp_sender_new(struct gateway_client *client,
                                    const struct amqp_routing *routing,
                                    const struct amqp_sender_events *events, void *ud);
/* Call it before gateway_free. The sendings that are left get no outcome. */
void amqp_sender_destroy(struct amqp_sender **self);

/* In a step. Returns false if the message has to wait: the client is woken later. */
bool amqp_sender_route(struct amqp_sender *self, const struct amqp_sending *sending,
                       struct amqp_route *ret_route);
/* Call it right afterwards, unless the route shows that the message must not be sent. */
void amqp_sender_send(struct amqp_sender *self, struct amqp_sending *sending,
                      const struct amqp_route *route);
/* Call it whenever the client has no other step. It may queue frames. */
void amqp_sender_flush(struct amqp_sender *self);
/* The error for which copies are being repeated; 0: none. */
int amqp_sender_trouble(const struct amqp_sender *self);

#endif
