/* private: one push, as push.c, outcome.c and witness.c share it. */
#ifndef PUSHD_PRIVATE_H
#define PUSHD_PRIVATE_H

#include "pushd/member.h"
#include "pushd/position.h"
#include "pushd/push.h"

enum { AGAIN_MS = 500 }; /* after a call to the server has failed */

typedef void push_step_fn(struct push *self);

/* With the format `single`, a later record shows whether the receiver works. See witness.c. */
struct witness {
    struct batch batch; /* of the open request */
    long status;        /* of the failure for which it is sent */
    uint64_t tried;     /* the last witness that has failed; 0: none */
    uint64_t taken;     /* the receiver has this record already; 0: none */
    bool vouches;       /* the records before `taken` are to blame for their failures */
    bool has_buried;    /* a record became a dead letter, and no request has succeeded since */
};

struct push {
    struct list node;
    struct push_context *context;
    struct target target;
    struct member member;
    struct task task;
    struct wheel_timer timer;
    bool is_closing;
    bool has_changed;   /* the target has a new URL, secret or headers */
    push_step_fn *then; /* takes the result of the call */
    int error;          /* of the call */
    struct post *post;  /* NULL: no request is open */
    struct batch batch;

    uint64_t epoch;       /* in which the following was learned; 0: standing by */
    uint64_t last_epoch;  /* the last one in which it was active */
    uint64_t next;        /* the receiver's position; 0: unknown */
    uint64_t restarts;    /* of the consumer, before the batch that led to `next` */
    uint64_t wanted;      /* where the receiver wants to go on */
    uint64_t records_max; /* of the next batch */
    uint64_t bytes_max;   /* the same, after a 413; 0: there was none */
    uint64_t failures;    /* in a row */
    uint64_t successes;   /* in a row */
    uint64_t moves;       /* of the position, since the receiver has last come past `refused` */
    uint64_t refused;     /* `from` of the last batch that led to a move */
    uint64_t join_ms;     /* the pause after the last attempt to join */
    uint64_t join_at_ms;
    uint64_t full_ms;       /* the last delay of a record for which there was no memory */
    uint64_t probe_at_ms;   /* when an empty batch is due */
    uint64_t wait_until_ms; /* the next records are given back until then, not sent */

    /* The receiver has agreed to this position only by an empty batch, and cannot have taken
     * records since; 0: none. The limit from before that still applies. */
    uint64_t asked_from;
    uint64_t asked_limit;
    struct position_trust trust;
    struct uuid stream_id;      /* for the call that fills `stored` */
    Railgun__PushReport stored; /* what a call sends or gets */
    bool has_recalled;          /* the stored report, in this epoch */
    bool refuses_questions;     /* the receiver has failed on an empty batch */
    /* A record that fails alone is to blame only if the receiver takes other requests. So after
     * each such failure, an empty batch is sent, and then the record again. */
    uint64_t suspect; /* the offset of that record; 0: none since the last success */
    enum { PROBE_DUE, PROBE_SENT, PROBE_TAKEN, PROBE_FAILED } probe;
    struct witness witness;
    bool is_failing;
    bool must_yield;
    bool must_pause;
    bool must_report;
    bool has_lost_report; /* the last one was not stored */
    char problem[ANSWER_TEXT_SIZE];
    char quote[ANSWER_QUOTE_SIZE]; /* of the answer to the last request; never logged */
    uint64_t problem_us;
};

#define NAMES          "namespace=%s stream=%s push=%s"
#define NAMES_OF(self) (self)->member.namespace_, (self)->member.stream, (self)->member.group

static inline uint64_t now_ms(const struct push *self)
{
    return loop_now_ms(self->context->loop);
}

static inline void probe_later(struct push *self)
{
    self->probe_at_ms =
        now_ms(self) + settings_idle_ms(self->context->settings, self->context->push_count);
}

static inline void call(struct push *self, loop_call_fn *work, push_step_fn *then)
{
    self->then = then;
    task_work(&self->task, work);
}

/* --- push.c --- */

/* Complete the batch, and post it. */
void push_send(struct push *self, struct batch *batch, post_done_fn *done);

/* --- witness.c --- */

/* The single payload in the batch has failed, and the group has a dead-letter stream. Give the
 * record back, now or after a call and a request. */
void witness_judge(struct push *self, long status);
/* If the receiver has taken the batch's record as a witness, acknowledge it and return true. */
bool witness_was_taken(struct push *self);
/* The receiver has taken a record in its turn. */
void witness_note_success(struct push *self);

/* --- outcome.c --- */

/* Do what the answer to the batch says. It may start a call. */
void push_take_answer(struct push *self, const struct answer *answer);
/* Give the batch back, without a failure. */
void push_try_again(struct push *self, uint64_t delay_ms);
/* Give the batch's one record back, and count a failure. */
void push_count_failure(struct push *self);
/* The receiver has taken a request. */
void push_note_success(struct push *self);
/* Start a call that stores the push's state, or one that reads what an earlier pushd has stored. */
void push_report(struct push *self);
void push_recall(struct push *self);
/* Set `bytes_max`, also for the next process. */
void push_limit_bytes(struct push *self, uint64_t bytes_max);
/* The highest position of the receiver that may be taken. */
uint64_t push_limit(const struct push *self);

#endif
