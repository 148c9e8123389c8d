/* consume: consumers, which are members of groups. */
#ifndef CLIENT_CONSUME_CONSUME_H
#define CLIENT_CONSUME_CONSUME_H

#include <stdatomic.h>

#include "common/base/ranges.h"

#include "client/base/batch_reader.h"
#include "client/base/place.h"
#include "client/base/stream_pin.h"
#include "client/conn/channel.h"
#include "client/consume/away.h"
#include "client/consume/busy.h"
#include "client/consume/commit.h"
#include "client/consume/company.h"
#include "client/consume/window.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

enum { EXTENDS_IN_WAIT = 3 }; /* how often deadlines are extended during each ack_wait */
enum { DRAIN_MS_DEFAULT = 30000 };

/* A Deliver frame that waits to be taken. */
struct delivery {
    struct list of_queue;
    struct slice body;
    struct hot_delivery head; /* points into body */
    /* records from this offset on were taken back; UINT64_MAX: none were */
    uint64_t limit;
    struct ranges *skipped; /* other records that must not be shown; NULL: none */
};

/* An event for on_event. */
struct event_item {
    struct list of_queue;
    struct rg_event event;
    char *detail;
};

struct nack_item {
    uint64_t first;
    uint64_t last;
    uint64_t delay_ms;
    bool has_delay;
    bool count;
    bool reject;
    bool is_unseen;
    char *reason; /* owned; NULL: none */
};

/* Acknowledgements to be sent. Has its own lock, which may be taken while holding the client's
 * lock, but never the other way round. */
struct ack_book {
    pthread_mutex_t lock;
    bool is_scheduled;
    bool has_tail;
    struct range tail;    /* the last range, which may still grow */
    struct ranges *acked; /* acknowledged by the caller, not sent yet */
    /* acknowledged while publishes were open; the value is publishing.open_below of that moment */
    struct ranges *waiting;
    /* taken by the caller on this connection, and neither acknowledged nor given back; the
     * value is 0, or the time of acks_note_time */
    struct ranges *delivered;
    /* acknowledgements that were sent on this connection; old ones are dropped */
    struct ranges *settled;
    struct ranges *done; /* the latest of them, unless they were taken back: for Comeback */
    /* In-memory groups, for each partition: all offsets before this one are acknowledged, as far
     * as we know. */
    uint64_t *resumes;
    size_t resume_count;
    size_t resume_capacity;
    struct nack_item *nacks;
    size_t nack_count;
    size_t nack_capacity;
};

struct rg_consumer {
    struct channel channel;
    struct rg_client *client;
    struct list of_busy;
    struct list of_acks;
    char *stream;
    char *group;
    char *name;
    char *filter;   /* NULL: any */
    unsigned flags; /* of rg_consume_with */
    struct rg_consume_options options;
    struct stream_pin pin; /* the stream to which the consumer was attached */
    bool rewinds;          /* Consume.rewinds, for the first attachment */

    atomic_uint generation; /* number of the attachment; deliveries of earlier ones are invalid */

    struct window window;
    struct list deliveries;
    struct list events;
    void (*wake)(void *ud); /* consumer_set_wakeup */
    void *wake_ud;

    /* Used by the thread that pulls, or by the I/O thread when pushing: */
    struct walk walk;
    unsigned walk_generation;
    uint64_t pushing_since_us; /* guarded by the lock; 0: on_message is not being called */

    uint64_t ack_wait_ms; /* ack_wait of the group; 0: none */
    uint64_t extend_us;   /* when to extend the deadlines next */

    struct ack_book acks;
    uint64_t acks_due_us;
    struct busy busy;
    struct away away;

    uint64_t identity; /* Consume.identity */
    struct company company;

    atomic_bool is_topic; /* it has all partitions of a topic, so its offsets are positions */
    bool has_gaps;        /* its group is keyed or filtered, or has priorities */
    bool is_keyed;
    /* keyed or sparing: the program has taken all messages; the next may wait for its Acks */
    bool is_starved;

    /* exclusive groups: */
    bool is_exclusive;
    atomic_bool is_strict;
    bool is_active;
    uint64_t epoch;
    /* strict order: waits for the answer to a nack, and delivers nothing until then */
    atomic_bool is_rewinding;
    struct ranges *rewinding; /* of a topic: the partitions that owe such an answer; may be NULL */
    _Atomic uint64_t walk_limit;        /* records from this offset on are invalid */
    uint64_t walk_first;                /* the first offset of the current delivery */
    _Atomic uint64_t walk_last;         /* and its last one */
    struct ranges *walk_skipped;        /* as in struct delivery */
    _Atomic uint64_t walk_skipped_last; /* no later offset is in walk_skipped */
    /* in-memory groups: settled by sync acknowledgements, which a new group does not know; NULL:
     * none */
    struct ranges *remembered;
    _Atomic uint64_t restarts, lost_last; /* see struct consumer_losses */
    uint64_t seeks;                       /* how often the position of the group was set */
    /* For consumer_is_stale. Each time deliveries become stale, the stamp grows. */
    _Atomic uint64_t stamp;
    uint64_t walk_stamp;  /* when the current delivery was opened */
    struct ranges *stale; /* the value: deliveries with a lower stamp are stale; NULL: none */
    uint64_t claim_epoch; /* in which it was active when its attachment ended; 0: it stood by */
    bool has_moved;       /* that attachment ended because its server did so in an orderly way */

    struct commits commits;

    atomic_bool may_reject;   /* when the server last said so, the group took rejections */
    struct call reject_check; /* asks again, after a rejection in a callback */

    struct call drain;
    atomic_bool is_draining;
    bool is_moving;          /* drains because its server ends, then attaches to another server */
    uint64_t leaves_by_us;   /* the end of the program's own drain; 0: it has asked for none */
    uint64_t group_drain_ms; /* 0: the group has the default */
    /* A drain without a limit: how long the program has only waited, with so many messages. */
    bool drains_until_idle;
    uint64_t idle_us;
    uint64_t idle_count;
    uint64_t waited_us; /* when it last did */
    uint64_t idle_check_us;
};

/* Lock held. */
static inline bool consumer_is_away(const struct rg_consumer *self)
{
    return self->away.until_us != 0;
}

/* The positions that are in one order with this one: those of its partition. */
static inline struct hot_range consumer_partition(const struct rg_consumer *self, uint64_t position)
{
    return atomic_load(&self->is_topic) ? (struct hot_range){(position & ~PLACE_OFFSET_MASK) + 1,
                                                             position | PLACE_OFFSET_MASK}
                                        : (struct hot_range){1, UINT64_MAX};
}

/* --- for the I/O thread; lock held --- */

int consumer_deliver(struct rg_client *client, uint32_t channel, struct span body);
void consumer_event(struct rg_consumer *self, const Railgun__GroupEvent *event);
/* The in-memory group is lost. Everything up to last_offset was acknowledged. */
void consumer_lost_group(struct rg_client *client, uint32_t channel, uint64_t last_offset);
/* When to send acknowledgements next. */
uint64_t consumers_next_us(const struct rg_client *client);
bool consumers_are_busy(const struct rg_client *client);
/* Call on_event for all events of each consumer, and on_message for at most one delivery. Releases
 * the lock during a callback. */
void consumers_call_back(struct rg_client *client);

/* --- member.c; lock held --- */

/* Returns the consumer that this channel belongs to, or NULL. */
struct rg_consumer *consumer_of(struct channel *channel);
/* In strict order, the caller gets no records while a nack waits for its answer. This function ends
 * the wait. */
void consumer_rewound(struct rg_consumer *self);
/* This Ack is about to be sent. In a topic, that wait then lasts until each partition has answered
 * its nacks. */
void consumer_expect_rewinds(struct rg_consumer *self, struct span ack);
/* The server has shown that the stream is a topic. */
void consumer_note_topic(struct rg_consumer *self);
/* Set the group's ack_wait, and begin the regular checks again. Lock held. */
void consumer_set_ack_wait(struct rg_consumer *consumer, uint64_t ack_wait_ms);
/* Append first..last to the body of a frame: as a field with a range, or as a nack. */
void acks_append_range(struct buf *out, uint32_t number, uint64_t first, uint64_t last);
void acks_append_nack(struct buf *out, const struct nack_item *nack, uint64_t first, uint64_t last);
/* Wait until the consumer is no longer away: it gives up after the request timeout. */
void consumer_await_return(struct rg_consumer *self);
/* Would consumer_await_return wait? The wait's time limit begins with the first call. */
bool consumer_must_await_return(struct rg_consumer *self);
/* Add first..last to away.doubtful. */
void consumer_doubt(struct rg_consumer *self, uint64_t first, uint64_t last);
/* It has messages or events for its callbacks. */
void consumer_schedule(struct rg_consumer *self);
/* Queue an event for on_event. */
void consumer_tell(struct rg_consumer *self, struct rg_event event, struct span detail);
/* Tell the thread that pulls that there may be a message. */
void consumer_wake(struct rg_consumer *self);
/* The same for whichever thread pulls or pushes. */
void consumer_look_again(struct rg_consumer *self);
void delivery_free(struct delivery *delivery);

/* --- role.c; lock held --- */

/* Handle a ConsumeOk. */
void consumer_note_ok(struct rg_consumer *self, const struct consume_ok_view *ok);
/* The server has taken back everything from `first` to the end of a partition, or to UINT64_MAX. */
void consumer_void(struct rg_consumer *self, uint64_t first, uint64_t last);
/* These messages were taken back because their deadline has passed: do not show them any more. */
void consumer_expired(struct rg_consumer *self, uint64_t first, uint64_t last);

/* --- skip.c; lock held --- */

/* Do not show the copies of these messages that have arrived so far. */
void consumer_skip(struct rg_consumer *self, uint64_t first, uint64_t last);
/* This delivery has arrived: acknowledge and skip what a lost in-memory group had settled. */
void consumer_skip_remembered(struct rg_consumer *self, struct delivery *delivery);
/* All deliveries of these messages that were opened so far are stale. */
void consumer_note_stale(struct rg_consumer *self, uint64_t first, uint64_t last);
/* This delivery has arrived, or is about to be opened: the program's copies of it are stale. */
void consumer_note_copies(struct rg_consumer *self, const struct hot_delivery *head);
/* This delivery becomes the current one. */
void consumer_skip_open(struct rg_consumer *self, struct delivery *delivery);
/* Must this record of the current delivery not be shown? */
bool consumer_skips(const struct rg_consumer *self, uint64_t offset);
/* This Ack is about to be sent: skip what it gives back. Later copies are new deliveries. */
void consumer_skip_returned(struct rg_consumer *self, struct span ack);
/* This Ack has just got this AckOk: skip what it has settled for good. `resume`: acks_resume. */
void consumer_skip_settled(struct rg_consumer *self, struct span ack, struct span answer,
                           uint64_t resume);

/* --- untaken.c; lock held --- */

/* Count the messages that wait for the program: all, or those of the current delivery. */
uint64_t untaken_count(const struct rg_consumer *self);
uint64_t untaken_in_current(const struct rg_consumer *self);
/* Drop them, and return their offsets. The program must not be taking one without the lock. */
struct ranges *untaken_drop(struct rg_consumer *self);
/* Takes over that result. */
void untaken_give_back(struct rg_consumer *self, struct ranges *untaken);
/* Give back all queued deliveries. Lock held. */
void consumer_give_back_queue(struct rg_consumer *self);

/* --- drain.c --- */

/* The server ends: let all consumers finish what the program has taken, within `drain_ms`. They
 * attach again on the next connection. On the I/O thread, lock held. */
void consumers_move(struct rg_client *client, uint64_t drain_ms);
/* Go on with the program's drain. Lock held; the consumer is attached again. */
void consumer_drain_rest(struct rg_consumer *self);
/* The program waits for the end of its drain, which may end here. Lock held. */
void consumer_drain_waits(struct rg_consumer *self);
/* Returns when to call it again. Lock held. */
uint64_t consumer_drain_check(struct rg_consumer *self, uint64_t now_us);
/* The client closes: wait until the groups have what the consumers have reported. Lock held. */
void consumers_flush(struct rg_client *client, uint64_t deadline_us);
/* The last step of closing, on the I/O thread: the consumers that are still attached leave their
 * groups, which is no crash. Returns whether there were any. Lock held. */
bool consumers_leave(struct rg_client *client);

/* Give back the rest of the current delivery. Called by the thread that pulls or pushes, without
 * the lock. */
void consumer_give_back_walk(struct rg_consumer *self);

/* --- pull.c --- */

/* The next record. Returns 1, 0 if there is none, or ERR_PROTOCOL.
 * Called by the thread that pulls or pushes, without the lock. */
int consumer_take(struct rg_consumer *self, struct rg_record *ret_record);
/* That thread has no record for the program, which is ready for one. Lock held. */
void consumer_waits(struct rg_consumer *self);

/* --- reject.c --- */

/* Note from a GroupSpec whether the group takes rejections. */
void reject_note_spec(struct rg_consumer *self, struct span spec);
/* A rejection was queued. Returns ERR_BAD_CONFIG if the group makes it an ordinary nack. A callback
 * cannot wait for that answer: the consumer then ends with this error. Without the lock.
 * `on_done` gets that answer. It must send open acknowledgements, and call reject_check_done. */
int reject_check(struct rg_consumer *self, call_done_fn *on_done);
void reject_check_done(struct call *call);

/* --- ack.c --- */

void acks_init(struct ack_book *self);
void acks_release(struct ack_book *self);
/* The program takes those of these records that are below `limit`. If acknowledgements for earlier
 * deliveries of the same records are not sent yet, send them first. Client's lock held. */
void acks_taken(struct rg_consumer *consumer, struct hot_runs runs, uint64_t limit);
/* Undo acks_taken: the program did not get these records. */
void acks_untaken(struct ack_book *self, struct hot_runs runs);
/* The program has taken all messages: in a keyed group, send at once. Client's lock held. */
void acks_hurry(struct rg_consumer *consumer);
/* Are there acknowledgements or nacks that were not sent? */
bool acks_are_waiting(struct ack_book *self);
/* The connection is lost: forget everything. */
void acks_reset(struct ack_book *self);
/* These deliveries were taken back: drop them, and acknowledgements for them. */
void acks_void(struct ack_book *self, uint64_t first, uint64_t last);
/* In-memory groups: set and get the offset before which everything of a partition is acknowledged.
 * It never decreases. 0: unknown. */
void acks_resume_at(struct ack_book *self, uint32_t partition, uint64_t offset);
uint64_t acks_resume(struct ack_book *self, uint32_t partition);
/* Queue Ack frames for all acknowledgements. Client's lock held. */
void acks_send(struct rg_consumer *consumer);
/* Send the acknowledgements whose earlier publishes are stored, and give back the messages behind a
 * failed one. Call it before the program learns of these results. Client's lock held. */
void acks_follow_publishes(struct rg_client *client);
/* Wait until that has happened for the present acknowledgements. Client's lock held. */
void acks_await_publishes(struct rg_consumer *consumer);
/* Does an acknowledgement still wait that was made when publishing.next_serial was at most
 * `open_below`? Then send the open publishes now. Client's lock held. */
bool acks_hurry_publishes(struct rg_consumer *consumer, uint64_t open_below);
/* Check the arguments of a public function. Return 0, or an error, noted for rg_last_error. A
 * reason that is not UTF-8 is refused, because the server would close the connection. */
int ack_check(const struct rg_consumer *consumer, uint64_t first, uint64_t last,
              const char *function);
int nack_check(const struct rg_consumer *consumer, uint64_t first, uint64_t last,
               const struct rg_nack *nack, const char *function);
/* Were all of these offsets taken on this connection, acknowledged or not? Book's lock held. */
bool acks_know(const struct ack_book *self, uint64_t first, uint64_t last);
/* Encode all earlier acknowledgements, and then this range as acknowledged or nacked. Returns false
 * if the range was not taken on this connection. Client's lock held. */
bool acks_encode_with(struct rg_consumer *consumer, uint64_t first, uint64_t last,
                      const struct rg_nack *nack, struct buf *body);
/* Like acks_send, for all consumers that are due. */
void consumers_send_acks(struct rg_client *client, uint64_t now_us);
/* Queue an Ack frame with this body, if it is not empty, and empty it. Client's lock held. */
void acks_queue_frame(struct rg_consumer *consumer, struct buf *body);
void acks_queue_if_long(struct rg_consumer *consumer, struct buf *body);
/* Take the first part of *first..last that the program holds, and move *first behind it. Returns
 * false if there is none. */
bool acks_take_held(struct ack_book *self, uint64_t *first, uint64_t last,
                    struct hot_range *ret_held);
/* Find the first range from `from` on that the program holds. */
bool acks_find_held(struct ack_book *self, uint64_t from, struct range *ret_held);
/* Count the messages of opened deliveries that the program has not settled. */
uint64_t acks_count_open(struct ack_book *self);
/* Note the time for what the program holds and has no time yet, except for `untaken`. */
void acks_note_time(struct ack_book *self, struct range untaken, uint64_t now_us);
/* Count the messages whose time is `time_us` or earlier. */
uint64_t acks_count_older(struct ack_book *self, uint64_t time_us);
/* Take the first range from *at on whose time is `time_us` or earlier, and move *at behind it.
 * Returns false if there is none. */
bool acks_take_older(struct ack_book *self, uint64_t *at, uint64_t time_us,
                     struct hot_range *ret_held);
void consumer_ack(struct rg_consumer *self, uint64_t first, uint64_t last);
void consumer_nack(struct rg_consumer *self, const struct nack_item *nack);

#endif
