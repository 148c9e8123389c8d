/* consumer: one channel of a client that consumes a whole topic. It has a *member* in the group of
 * each partition, which is an ordinary channel of the session. The member of partition 0 has the
 * client's channel number, so the consumer of a plain stream can go on when that becomes a topic.
 *
 * consumer.c opens and closes the members, flow.c shares the credit and passes deliveries on, and
 * reports.c passes the client's acknowledgements to the members. */
#ifndef FRONTD_STREAM_PARTITIONS_CONSUMER_H
#define FRONTD_STREAM_PARTITIONS_CONSUMER_H

#include "frontd/stream/partitions/private.h"

/* A record may exceed the bytes, so they can be negative. */
struct allowed {
    int64_t messages;
    int64_t bytes;
};

struct member {
    struct consumer *consumer;
    uint32_t partition;
    uint32_t channel;
    /* A member is away while its partition has no leader. It has no channel then. */
    enum { MEMBER_OPENING, MEMBER_OPEN, MEMBER_AWAY, MEMBER_CLOSED } state;
    bool is_added;   /* its partition is newer than the consumer */
    uint64_t resume; /* as in Consume; 0: none */
    uint64_t floor;  /* at its beginning */

    struct allowed credit; /* that logd may still use */
    uint64_t delivered_ms; /* the time of its last delivery; 0: none */
    bool is_pulling;       /* its credit is about to end */
    bool has_given_back;   /* so it has messages, and is the next to get credit */
    bool is_favoured;

    bool is_active;
    uint64_t epoch; /* of the last delivery that the client got */
    /* what its last Extend said: */
    uint32_t extend_flags;
    bool has_busy_ranges;
};

struct consumer {
    struct fanout *fanout;
    struct list of_fanout;
    uint32_t channel;
    uint64_t marks;
    uint64_t log_group; /* of partition 0 */
    struct buf consume; /* the client's */
    struct member **members;
    uint32_t count;
    uint32_t jobs; /* it is freed after the last one */

    struct buf first_ok;     /* the ConsumeOk of the lowest partition that has answered */
    struct buf early_events; /* each in field 1; they follow the ConsumeOk */
    bool is_open;            /* the client has got its ConsumeOk */
    bool is_leaving;         /* a Cancel is under way */
    bool is_closed;          /* nothing more may be delivered */
    bool is_cancelled;       /* the client has got its CancelOk */
    struct joining *opening; /* the job of the client's Consume, until that is answered */
    struct wheel_timer join_timer;
    uint32_t modes; /* a bit for each mode and order that a member's group has */
    bool is_in_memory;
    bool needs_all; /* to begin: where it starts in a partition cannot be found out later */
    bool is_exclusive;
    bool is_strict;
    uint32_t role; /* the last EVENT_ACTIVE or EVENT_STANDBY that the client got */

    /* flow.c: */
    struct allowed credit; /* of the client */
    struct list surplus;   /* deliveries that wait for that credit */
    uint64_t ack_wait_ms;
    uint32_t turn;
    struct wheel_timer surplus_timer;
    struct wheel_timer favour_timer;
    struct pulling *pull; /* the client's open Pull; NULL: none */
};

/* The beginning of a job that uses the consumer. Its `on_end` must call consumer_job_end. */
struct consumer_job {
    struct job job;
    struct consumer *consumer;
};
/* `view` is the client's frame, or NULL. */
void *consumer_job_new(struct consumer *self, const struct frame_view *view,
                       const struct job_kind *kind);
void consumer_job_end(struct job *job);
/* Queue a request on the member's channel. */
void member_ask(const struct member *self, struct job *job, uint32_t type, struct span body);

/* --- flow.c --- */

void flow_init(struct consumer *self);
void flow_release(struct consumer *self);
/* Add the client's Credit, or the same fields of a Pull. */
void flow_grant(struct consumer *self, struct span credit);
/* Deliver what the client has credit for, and share the rest among the members. */
void flow_go_on(struct consumer *self);
void flow_deliver(struct member *member, struct span meta, const struct slice *batch);
/* The member's group has taken back its messages from this offset on. */
void flow_void_from(struct member *member, uint64_t offset);
/* Return the member's surplus to its group. */
void flow_give_back(struct member *member);
/* End the member's credit. Call flow_credit_ended for the answer. */
void flow_end_credit(struct member *member, struct job *job);
void flow_credit_ended(struct member *member);
int flow_pull(struct consumer *self, const struct frame_view *view);
/* Let the client's Pull wait no longer. */
void flow_hurry(struct consumer *self);

/* --- reports.c --- */

/* An Ack or an Extend. */
int reports_pass(struct consumer *self, const struct frame_view *view);
int reports_commit(struct consumer *self, const struct frame_view *view);

#endif
