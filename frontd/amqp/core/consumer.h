/* consumer: a member of a queue's group, for basic.consume or for the gets of one channel.
 *
 *   JOINING --> ACTIVE --> LEAVING --> LEFT
 *
 * A leaving consumer asks for no more, and awaits the deliveries that are on their way. One that
 * has left stays until the channel has settled its deliveries. It is freed only in a flush, or with
 * its channel. */
#ifndef FRONTD_AMQP_CORE_CONSUMER_H
#define FRONTD_AMQP_CORE_CONSUMER_H

#include "frontd/amqp/core/topology.h"
#include "frontd/gateway/walk.h"

/* The first byte of a consumer's key. Its tag or its queue follows. */
enum amqp_consumer_kind { AMQP_CONSUMES, AMQP_GETS };

struct amqp_consumer {
    struct gateway_call call; /* the first member */
    struct gateway_consumer member;
    struct amqp_channel *channel;
    enum { AMQP_JOINING, AMQP_ACTIVE, AMQP_LEAVING, AMQP_LEFT } state;
    struct list of_channel;
    struct list of_asking;
    struct list of_touched;
    struct list of_unwritten;
    struct buf key;
    struct buf queue; /* the client's name */
    uint64_t log_group;
    uint64_t timeout_ms; /* 0: the queue's or the server's */
    bool is_quorum;
    bool ends_queue; /* when it leaves as the last consumer */
    bool no_ack;
    bool is_unsynced;       /* some of its verdicts may not be durable */
    bool has_finished_some; /* by an ack or a reject, since the last durable Ack */
    uint32_t open_syncs;    /* durable Acks without an answer */
    uint64_t held;          /* its deliveries that the channel has not settled */
    struct buf unwritten;
    /* prefetch.c */
    uint32_t prefetch;
    uint64_t credit;
    bool has_found_none;    /* its last Pull has emptied the queue */
    bool has_more_room;     /* than its credit, as logd was told */
    uint64_t attach_serial; /* of the session's channel at that time */
    /* a get */
    uint64_t used_ms; /* UINT64_MAX: one is running */
    struct buf got;   /* its Deliver */
};

static inline bool amqp_consumer_gets(const struct amqp_consumer *self)
{
    return self->key.data[0] == AMQP_GETS;
}

static inline struct span amqp_consumer_tag(const struct amqp_consumer *self)
{
    return span_after(buf_span(&self->key), 1);
}

/* --- consumer.c --- */

/* For the channel's running method. It has a channel of the session, which is not open yet. */
struct amqp_consumer *amqp_consumer_new(struct amqp_channel *channel, enum amqp_consumer_kind kind,
                                        const struct amqp_source *source);
/* Not one that has left. `name` is a tag or a queue. */
struct amqp_consumer *amqp_consumer_find(const struct amqp_channel *channel,
                                         enum amqp_consumer_kind kind, struct span name);
/* It may have something to send. */
void amqp_consumer_touch(struct amqp_consumer *self);
void amqp_consumer_send_verdicts(struct amqp_consumer *self);
void amqp_consumer_leave(struct amqp_consumer *self);
/* End its member at once. */
void amqp_consumer_drop(struct amqp_consumer *self);

/* These three are done when the consumers are idle. The last returns what they hold. */
void amqp_consumers_sync(struct amqp_channel *channel);
void amqp_consumers_halt(struct amqp_channel *channel);
void amqp_consumers_abandon(struct amqp_channel *channel);
amqp_condition_fn amqp_consumers_are_idle;

void amqp_consumers_frame(struct amqp_client *client, const struct gateway_answer *frame);
void amqp_consumers_flush(struct amqp_client *client);
void amqp_consumers_tick(struct amqp_channel *channel, bool is_client_gone);
void amqp_consumers_check_rights(struct session *session);
void amqp_consumers_free(struct amqp_channel *channel);

/* --- consumer_invariant.c --- */

/* Abort unless the state, the deliveries and the credit fit together. Call it between two events,
 * through INVARIANT_SLOW. Returns true. */
bool amqp_consumer_invariant(const struct amqp_consumer *self);

/* --- consume.c --- */

gateway_step_fn amqp_consume;
gateway_step_fn amqp_cancel;
gateway_step_fn amqp_get;

/* --- deliver.c --- */

/* Send the records of a Deliver, or give them back. `ready` is for get-ok. */
void amqp_deliver(struct amqp_consumer *self, struct span deliver, struct span batch,
                  uint64_t ready);
/* Accept the deliveries with no_ack that the socket has taken, or all of them. */
void amqp_accept_written(struct amqp_consumer *self, bool accepts_all);
size_t amqp_unwritten_count(const struct amqp_consumer *self);

/* --- prefetch.c --- */

gateway_step_fn amqp_qos;
/* May the consumer get one more message? */
bool amqp_prefetch_allows(const struct amqp_consumer *self);
/* It holds one more message, or one less. */
void amqp_prefetch_count(struct amqp_consumer *self, bool is_more);
/* Ask for what it may get, and perhaps for what other consumers of its channel may get. */
void amqp_prefetch_fill(struct amqp_consumer *self);

/* --- acks.c --- */

gateway_step_fn amqp_ack; /* also nack and reject */
gateway_step_fn amqp_recover;
/* The channel's last tag stands for this record. */
void amqp_acks_await(struct amqp_consumer *consumer, uint64_t offset);
/* Carry out the postponed verdicts that need wait no longer. */
void amqp_acks_resume(struct amqp_channel *self);
amqp_condition_fn amqp_acks_are_done;              /* none is postponed */
void amqp_acks_requeue(struct amqp_channel *self); /* all that has no verdict */
void amqp_acks_commit(struct amqp_channel *self);
void amqp_acks_roll_back(struct amqp_channel *self);
void amqp_acks_check_timeout(struct amqp_channel *self);
void amqp_acks_free(struct amqp_channel *self);

#endif
