/* consumer: a member of a group, on a channel of a gateway's client. It writes the frames. The
 * protocol decides when they are sent, how long it waits, and what an error means.
 *
 *   begin --> open --> pull --> for each record: send it, or give_back --> end_pull --> ack
 *                        ^                                                               |
 *                        '---------------------------------------------------------------'
 *
 * A function with a `call` is like gateway_ask. Where the call may be NULL, it is then like
 * gateway_send, and returns NULL. Deliveries and events go to the protocol's on_frame, which looks
 * the consumer up by their channel. All functions are allowed everywhere, also in an answer. */
#ifndef FRONTD_GATEWAY_CONSUMER_H
#define FRONTD_GATEWAY_CONSUMER_H

#include "frontd/gateway/gateway.h"

/* --- verdicts: what a program says about the records from `first` to `last` --- */

struct verdicts {
    struct buf ack;    /* for gateway_consumer_ack */
    struct buf extend; /* for gateway_consumer_extend */
};

void verdicts_accept(struct verdicts *self, uint64_t first, uint64_t last);
/* They have failed, and come again after the delay. */
void verdicts_retry(struct verdicts *self, uint64_t first, uint64_t last, uint64_t delay_ms);
/* They come again at once, and have not failed. */
void verdicts_return(struct verdicts *self, uint64_t first, uint64_t last);
/* They become dead letters. */
void verdicts_reject(struct verdicts *self, uint64_t first, uint64_t last);
/* Their deadlines begin again. */
void verdicts_extend(struct verdicts *self, uint64_t first, uint64_t last);
/* Is any record retried or rejected? */
bool verdicts_have_failures(const struct verdicts *self);
void verdicts_release(struct verdicts *self);

/* --- the consumers of a connection --- */

struct gateway_consumers {
    /* set by the protocol */
    struct gateway_client *client;
    uint32_t channels_above; /* their channels have the next `channel_count` numbers */
    uint32_t channel_count;
    bool acks_late; /* verdicts also count for records that the consumer does not hold */

    struct hash64 *by_channel;
    uint32_t last_number;
};

/* Call it after setting the protocol's members. */
void gateway_consumers_init(struct gateway_consumers *self);
/* The connection has closed. Forget all channels; their consumers must still exist. */
void gateway_consumers_release(struct gateway_consumers *self);
/* NULL if the channel is closed: its frames are then to be dropped. */
struct gateway_consumer *gateway_consumers_find(const struct gateway_consumers *self,
                                                uint32_t channel);
/* A number that is not in use. They take turns: frames of a closed channel may still come. */
uint32_t gateway_consumers_next_channel(struct gateway_consumers *self);

/* --- a consumer --- */

/* Consecutive offsets that are not encoded yet. */
struct offset_run {
    uint64_t first;
    uint64_t last; /* 0: there are none */
};

/* A member of the protocol's struct. At first, only `of` is set. Without a channel, it owns no
 * memory. It may have several channels, one after the other. */
struct gateway_consumer {
    struct gateway_consumers *of;
    uint32_t channel;         /* 0: none */
    uint64_t pull_corr;       /* of the open Pull; 0: none */
    struct verdicts verdicts; /* not sent yet; the protocol adds to them */

    /* only for consumer.c */
    struct offset_run accepted;
    uint64_t accepted_up_to;
    struct buf returns; /* nacks that wait for the end of the Pull */
    struct offset_run returned;
    bool is_returned_unseen;
};

struct gateway_membership {
    struct span stream;
    struct span stream_id; /* empty: whichever stream has the name */
    struct span group;     /* empty: one of its own, in memory */
    struct span name;      /* of the member, for people */
    struct span spec;      /* a GroupSpec, in case the group is new */
    uint64_t marks;        /* as for gateway_ask */
    uint32_t priority;     /* these three: see Consume */
    bool is_passive;
    bool is_sole;
    bool is_in_memory;
    bool has_strict_deadlines; /* see Consume; deliveries then also say how many records remain */
};

/* Give it a channel. The protocol sees to it that a number is free. */
void gateway_consumer_begin(struct gateway_consumer *self);
/* Join the group, without credit. If its next record is gone, it goes on with the first one. */
struct gateway_frame *gateway_consumer_open(const struct gateway_consumer *self,
                                            struct gateway_call *call,
                                            const struct gateway_membership *membership);
/* Take no more records. on_frame gets a CancelOk when all have their verdicts. */
void gateway_consumer_drain(const struct gateway_consumer *self);
/* Leave the group, and count the records that it holds as failed. Close it after the answer. */
struct gateway_frame *gateway_consumer_abandon(const struct gateway_consumer *self,
                                               struct gateway_call *call);
/* Cancel and forget its channel, if it has one. Its records go back, and have not failed. */
void gateway_consumer_close(struct gateway_consumer *self);
/* The session has ended the channel. What was not sent is dropped. */
void gateway_consumer_forget(struct gateway_consumer *self);

/* Let so many more records come, without a Pull. */
void gateway_consumer_grant(const struct gateway_consumer *self, uint64_t messages);

/* --- pulling: one Pull is open at a time --- */

/* The answer follows the last delivery. If `call` is NULL, on_frame gets it, with `pull_corr`. */
struct gateway_frame *gateway_consumer_pull(struct gateway_consumer *self,
                                            struct gateway_call *call, uint64_t messages,
                                            uint64_t bytes, uint32_t wait_ms);
/* Let the Pull wait no longer. This has no effect while the frame is still in the queue. */
void gateway_consumer_hurry(const struct gateway_consumer *self);
/* No program gets this record, and that is no failure. With `is_unseen`, it is no delivery either.
 * It is kept until the Pull has ended: while that has credit, it would come straight back. */
void gateway_consumer_give_back(struct gateway_consumer *self, uint64_t offset, bool is_unseen);
bool gateway_consumer_has_returns(const struct gateway_consumer *self);
/* The Pull has its answer. What was given back becomes part of the next Ack. */
void gateway_consumer_end_pull(struct gateway_consumer *self);
/* The connection has closed, and its session takes no frames. If a Pull is open, tell logd directly
 * what was given back, and that all from this offset on is unseen. Needs strict deadlines. */
void gateway_consumer_break_pull(struct gateway_consumer *self, uint64_t unseen_from);

/* --- acknowledging --- */

/* Like verdicts_accept, but consecutive offsets share a range. */
void gateway_consumer_accept(struct gateway_consumer *self, uint64_t offset);
/* Accept all records up to this one, except those that were given back. */
void gateway_consumer_accept_up_to(struct gateway_consumer *self, uint64_t offset);
/* Take verdicts that were collected elsewhere. It must have none of its own. */
void gateway_consumer_adopt(struct gateway_consumer *self, struct verdicts *verdicts);
/* Add Ack.unsent or Ack.queued_pulls to the next Ack. */
void gateway_consumer_note_unsent(struct gateway_consumer *self, uint64_t count);
void gateway_consumer_note_queued(struct gateway_consumer *self, uint64_t count);
bool gateway_consumer_has_acks(const struct gateway_consumer *self);
/* Send the Ack. A call gets its answer when it is durable. `call` may be NULL. */
struct gateway_frame *gateway_consumer_ack(struct gateway_consumer *self,
                                           struct gateway_call *call);
/* Send the Extend. `call` may be NULL. */
struct gateway_frame *gateway_consumer_extend(struct gateway_consumer *self,
                                              struct gateway_call *call);
/* Does this answer to either say that all verdicts count, or that the records were done already? */
bool verdicts_are_taken(const struct gateway_answer *answer);
/* Drop all that was not sent, for example because the group has moved. */
void gateway_consumer_drop(struct gateway_consumer *self);

#endif
