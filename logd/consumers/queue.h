/* queue: what the group `queue` of a stream with StreamSpec.queue has beyond its rules
 * (logd/group/rules.h).
 *
 * queue.c          its members and counts, and what an earlier leader may have delivered
 * queue_limits.c   drops the head while it is too old, or while too many messages wait
 * queue_bodies.c   knows the sizes of the bodies that wait
 * queue_letters.c  counts and purges its dead letters that wait in AMQP's relay
 * queue_end.c      ends it together with its stream, or discards its messages
 *
 * All functions accept streams and groups that are no queues, unless they say otherwise. */
#ifndef LOGD_CONSUMERS_QUEUE_H
#define LOGD_CONSUMERS_QUEUE_H

#include "common/bus/bus.h"
#include "common/wire/client.view.h"
#include "common/wire/log.view.h"
#include "logd/stream/listeners.h"

struct groups;
struct hosted;
struct member;
struct page_walk;
struct queue_bodies;
struct stream_page;

/* Part of struct groups, only for a queue. In the leader's memory. */
struct queue {
    struct hosted *hosted;
    uint64_t history; /* groups_history, for which the rest holds; 0: this leader has not begun */
    uint64_t maybe_seen_below;
    bool is_resting;           /* the log says that it has all deliveries */
    uint64_t woken_index;      /* deliveries wait for the entry that takes this back */
    uint64_t gathers_until_ms; /* members that the log lacks may return until then */
    uint64_t unused_until_ms;  /* a new queue awaits its first member until then */
    bool has_chosen;           /* no member has changed since the active one was chosen */
    uint64_t offered_end;      /* no limit applies from here on: a member may take these at once */
    bool doubts_count;         /* some records that count as waiting were removed */
    uint64_t look_at_ms;       /* while the queue has members, its head is not read before */
    struct queue_head {
        uint64_t offset;
        uint64_t ts_us;
        uint64_t ttl_ms;
    } head;             /* as it was last read */
    uint64_t ask_at_ms; /* for the deletion */
    bool is_given_up;   /* it has had an END with `accept_loss` */
    bool is_mirrored;   /* a copier has asked this leader for the state */

    struct queue_bodies *bodies; /* NULL: no limit needs their sizes */
    struct queue_letters {
        struct waiting_letters_view report; /* the relay's last one */
        uint64_t until_ms;                  /* how long the report counts */
        uint64_t permits_until_ms;          /* the relay may rely on an earlier answer */
        uint64_t purges_until_ms;           /* a DISCARD that waits for the relay may return */
    } letters;
};

/* Part of struct member. */
struct queue_role {
    bool is_passive;
    bool is_sole;
    bool is_active; /* with has_one_active */
    uint64_t rank;  /* the lowest has waited longest */
};

/* --- queue.c --- */

/* NULL unless this replica leads a queue that has a position. */
struct queue *queue_of(struct groups *self);
/* The same if `hosted` is that group. */
struct queue *queue_of_group(const struct hosted *hosted);
/* The group has got its position from this leader, so it has had no members. */
void queue_created(struct hosted *hosted);
/* This replica leads no more, or the group ends. Only for a queue. */
void queue_follow(struct groups *self);
/* Members could not return until now. */
void queue_prolong(struct groups *self);
/* May its messages be delivered or dropped now? Only for a queue. */
bool queue_is_running(struct groups *self);
/* Call it before deliveries. Returns false if they must wait. */
bool queue_before_delivery(struct groups *self, struct hosted *hosted);
/* This leader stops delivering in order, so the next one need not doubt the log. */
void queue_rest(struct groups *self);
/* Log this note, after all earlier changes. Errors as in stream_propose_control. */
int queue_set_note(struct groups *self, const struct group_note_view *note);
/* Do its messages wait for dead letters that cannot leave? That may last. Only for a queue. */
bool queue_is_jammed(const struct groups *self);
/* Must this request wait, because its answer is not certain yet? */
bool queue_holds(struct groups *self, const struct bus_message *message);
/* Returns the loop time of the next call. */
uint64_t queue_turn(struct groups *self);

bool queue_is_consumer(const struct member *member);
/* Returns 0 if the group takes this member, which may return with `token`. */
int queue_admit(struct hosted *hosted, const struct log_attach_view *ask, uint64_t token,
                const char **ret_detail);
void queue_joined(struct member *member, const struct log_attach_view *ask);
/* A member is no consumer any more, or the settings have changed. */
void queue_choose_again(struct groups *self);

/* Only for a queue. */
struct queue_counts_view queue_counts(const struct groups *self);
/* Append the group's QueueCounts as field `number`. Call queue_tidy first. */
void queue_append_counts(const struct groups *self, uint64_t group_id, uint32_t number,
                         struct buf *out);

/* --- queue_limits.c --- */

/* How many messages wait, without the delayed ones. Only for a queue. */
uint64_t queue_waiting(const struct groups *self);
/* Call it before a member gets credit: it has not been waiting for what is stored. */
void queue_note_offers(struct groups *self);
/* Apply the limits. BUSY: more is left than one call may do. Overwrites groups.meta. */
enum queue_tidiness { QUEUE_TIDY, QUEUE_BUSY, QUEUE_STUCK };
enum queue_tidiness queue_tidy(struct groups *self);
/* What counts towards the limits that refuse publishes. Without `counts_bytes`, the bytes are only
 * an upper bound, which costs nothing. */
struct queue_load queue_load(struct groups *self, bool counts_bytes);
/* The rest is only for a queue. Do its limits allow all that waits, once they are applied? */
bool queue_shorten(struct groups *self);
uint64_t queue_limits_turn(struct groups *self);
bool queue_has_expired(const struct groups *self, const struct page_walk *record);
/* Returns how many records at the page's front have expired. If none has, it cuts the page before
 * the first that has. */
uint32_t queue_cut_expired(const struct groups *self, struct stream_page *read);

/* --- queue_bodies.c: only for a queue --- */

/* Read the sizes of new records. Unless it returns QUEUE_TIDY, the sums below are too low. */
enum queue_tidiness queue_bodies_read(struct groups *self);
/* After that, these two return the bytes of the bodies that wait, and of those in a range. */
uint64_t queue_bodies_waiting(struct groups *self);
uint64_t queue_bodies_between(const struct groups *self, uint64_t first, uint64_t last);
/* Free the sizes of removed records, if there are many. */
void queue_bodies_turn(struct groups *self);
void queue_bodies_destroy(struct queue_bodies **self); /* accepts NULL */

/* --- queue_letters.c: only for a queue --- */

/* The relay's report, without the letters that are purged. Zeroed if it is outdated. */
struct waiting_letters_view queue_letters(const struct groups *self);
/* Take a WaitingLetters, and append the answer to a GroupControlOk. */
void queue_letters_hear(struct groups *self, struct span report, struct buf *reply);
/* Purge the reported letters, and those below the end in `known`, which is the WaitingLetters of
 * the DISCARD. Returns 0; ERR_AGAIN: some may be on their way to a target, so call it again; or an
 * error of queue_set_note. */
int queue_letters_purge(struct groups *self, struct span known);

/* --- queue_end.c --- */

/* Returns 0; ERR_STREAM_DELETED: the queue has ended; or ERR_AGAIN: the log will tell. */
int queue_end_error(struct groups *self);
/* The rest is only for a queue. Nobody has used it for its inactive_ttl: try to end it. */
void queue_expire(struct groups *self);
bool queue_end_must_wait(struct groups *self, const struct group_control_view *ask);
/* Carry out and answer an END or a DISCARD. */
void queue_control(struct groups *self, const struct group_control_view *ask, uint64_t ticket,
                   uint16_t type);
uint64_t queue_end_turn(struct groups *self);
/* Would an undelete bring back no message, and does no mirror have to learn of the deletion? */
bool queue_needs_no_grace(const struct groups *self);

#endif
