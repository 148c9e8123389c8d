/* group_private: struct group, and functions shared by the files of the group. */
#ifndef LOGD_GROUP_PRIVATE_H
#define LOGD_GROUP_PRIVATE_H

#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/wire/offset_set.h"
#include "logd/group/group.h"
#include "logd/group/keys_private.h"
#include "logd/group/priorities.h"
#include "logd/group/requeued.h"

/* Each value in `ready` is a due time. In its lowest GROUP_AVOID_BITS bits, it has the number of a
 * member that should not get the message again, if possible. */
enum { GROUP_AVOID_BITS = 22, GROUP_RIPEN_MAX = 512 };
#define GROUP_AVOID_MASK ((UINT64_C(1) << GROUP_AVOID_BITS) - 1)
/* The value of a suspect, which has its due time elsewhere (lineup.c). */
#define GROUP_IN_LINE (~GROUP_AVOID_MASK)

/* See counts.h. The maps are NULL unless the group is started and counts. */
struct group_counting {
    struct group_tally tally;
    uint64_t proposed;       /* tally.firsts is proposed up to this offset */
    struct ranges *unseen;   /* unsettled messages whose `attempt` is 0 */
    struct ranges *unjudged; /* has all messages that are ready and spent */
};

struct group {
    struct group_state state;

    /* The leader's memory. All fields are zero while is_started is false. */
    bool is_started;
    uint64_t floor;       /* all offsets up to this one are acknowledged */
    uint64_t cursor;      /* the next new offset; > floor */
    struct ranges *acked; /* acknowledged ranges above the floor, never adjacent to it */
    struct ranges *ready; /* value: due time and member, packed as described above */
    /* delayed ranges; the value is the time when they are due, by the clock of delays */
    struct ranges *delayed;
    struct ranges *skipped;
    /* counters of messages, except those delivered once and not failed: group_tries_pack */
    struct ranges *tries;
    struct ranges *acked_new;   /* acknowledged ranges not proposed yet; may lie below the floor */
    struct ranges *tries_new;   /* messages whose counters changed, not proposed yet */
    struct ranges *delayed_new; /* messages delayed or released, not proposed yet */
    struct ranges *resumed_new; /* messages that are pending again, not proposed yet */
    struct buf holders_new;     /* fields of an OfGroup, not proposed yet */
    struct group_dues ready_dues;
    struct group_dues delayed_dues;
    struct group_keys *keys;  /* NULL: it is not a keyed group */
    uint64_t entry_bytes_max; /* see group_limit_entries */
    uint64_t held;            /* messages held by all members */
    uint64_t held_removed;    /* those of them whose records are removed */
    /* counters of messages below this offset are proposed or applied */
    uint64_t delivered_proposed;
    uint64_t seek_new;     /* position of a seek that was not proposed yet, plus 1; 0: none */
    struct range bypassed; /* it is proposed with each seek */
    uint32_t paused;       /* a GroupPause */
    bool paused_new;       /* a pause or resume was not proposed yet */
    unsigned proposed;     /* entries proposed but not applied */
    struct buf note;       /* the last GroupNote that this leader has set; empty: none */
    bool is_note_new;      /* it was not proposed yet */

    uint64_t clock_ms; /* the time of the last group_tick */
    uint64_t now_ms;
    uint64_t deadline_ms; /* when the next deadline may pass; UINT64_MAX: there is none */
    struct prng prng;     /* random numbers for jitter */

    struct list members;
    struct list ready_members;
    size_t member_count;
    size_t ready_count;
    bool has_precedence;  /* it is a queue, and a member has had a priority: see precedence.h */
    uint64_t patience_ms; /* deliveries wait until then for a member with a higher priority */
    struct group_round {
        uint64_t backlog, members, share;
    } round;           /* what is left if the last page was a whole share */
    bool has_refusals; /* the next record did not fit some member's credit: see need_bytes */
    bool has_removed;  /* offsets above the floor are removed */
    const struct offset_set *uncounted; /* for max_distance; NULL: all offsets count */
    struct offset_set *handled;         /* see group_heed_removed */
    uint64_t sweep_at_ms;               /* group_drop_removed does nothing before this */
    bool is_full;
    bool tell_full;
    bool has_told_delays; /* tell_full was set because of delayed_max */
    bool counts_delayed;  /* see group_count_delayed */
    bool outputs_wait;    /* see group_hold_for_outputs */
    uint64_t redelivered_total;
    struct group_exclusive exclusive;
    struct group_deaths deaths;
    struct group_suspects suspects;
    struct group_counting counting;
    struct group_requeued requeued;
    struct group_priorities *priorities; /* NULL: it has none, or is not started */
    struct group_bucket *bucket;         /* it outlasts the rest of the leader's memory */
};

/* Update whether `member` can take messages. */
void group_member_changed(struct group *self, struct group_member *member);
/* The next record to deliver has changed: forget which members had too little credit for it. */
void group_head_moved(struct group *self);
/* Take [first, last] back from the member that holds it, and make it ready again. Messages that
 * failed too often become dead letters instead. */
void group_give_back(struct group *self, struct group_member *member, uint64_t first, uint64_t last,
                     bool count_failed, uint64_t avoid);
/* The same without a failure, for messages that the member has not given back itself. For a push,
 * their delivery is no attempt: pushd reads far ahead of what it sends. */
void group_take_back(struct group *self, struct group_member *member, uint64_t first, uint64_t last,
                     uint64_t avoid);
/* Acknowledge [first, last] in the leader's memory. It must not be in any state yet. */
void group_settle(struct group *self, uint64_t first, uint64_t last);
/* The same, also for the next log entry, although nobody has processed them. */
void group_count_as_acked(struct group *self, uint64_t first, uint64_t last);
/* [first, last] is no longer acknowledged. The caller must give it another state. */
void group_uncover(struct group *self, uint64_t first, uint64_t last);
/* The same for messages that nobody has processed, and also for the next log entry. */
void group_resume(struct group *self, uint64_t first, uint64_t last);
/* Can a member get messages now, if there are any? */
bool group_may_deliver(const struct group *self);
/* Remove [first, last] from the held, ready, delayed and skipped messages. */
void group_take_out(struct group *self, uint64_t first, uint64_t last);
/* The member no longer holds [first, last]. */
void group_let_go(struct group *self, struct group_member *member, uint64_t first, uint64_t last);
/* In removed.c: call it when [first, last] is cleared in the member's `held`. */
void removed_let_go(struct group *self, struct group_member *member, uint64_t first, uint64_t last);
/* Make [first, last] ready, with the due time `due_ms`. It must not be in any state yet. */
void group_make_ready(struct group *self, uint64_t first, uint64_t last, uint64_t due_ms,
                      uint64_t avoid);
/* Take back everything in [0, last] from all members. */
void group_take_all(struct group *self, uint64_t last);
/* Update all members after a change to what they hold or what comes next. */
void group_members_changed(struct group *self);
/* Build the leader's memory if it does not exist. */
void group_start(struct group *self);
/* Add to the delivery and failure counters of each message in [first, last]. They stay at 0 or
 * above. */
void group_count_try(struct group *self, uint64_t first, uint64_t last, int attempt, int failed);
/* The counters of `at`, which is below the cursor. *ret_until: the last offset in [at, last] with
 * the same counters. */
struct group_tries group_tries_at(const struct group *self, uint64_t at, uint64_t last,
                                  uint64_t *ret_until);
/* In delay.c: the member gives back [first, last], which it holds. Deliver them again, at once or
 * after a delay. */
void group_do_nack(struct group *self, struct group_member *member, const struct group_nack *nack,
                   uint64_t first, uint64_t last);
/* Take [first, last] back from the member that holds it, and delay it until `due_ms`. */
void group_delay(struct group *self, struct group_member *member, bool count_failed, uint64_t first,
                 uint64_t last, uint64_t due_ms);
/* In deadline.c. Call group_hold when a member gets [first, last], and group_deadlines_changed when
 * ack_wait was set, changed or removed. */
void group_hold(struct group *self, struct group_member *member, uint64_t first, uint64_t last);
void group_deadlines_changed(struct group *self, uint64_t wait_ms_before);
/* Like group_hold, but a short ack_wait is prolonged: a gateway announces a spent message each time
 * that it gets it. The time in member->held may then lie in the future. */
void group_hold_spent(struct group *self, struct group_member *member, uint64_t first,
                      uint64_t last);

/* In scan.c: all ready and delayed messages must be scanned. */
void group_unread_all(struct group *self);

/* In counts.c. They do nothing unless the group counts. */
void counts_start(struct group *self);
void counts_stop(struct group *self);
void counts_seek(struct group *self);
/* Call it before the delivery changes anything else. */
void counts_delivering(struct group *self, uint64_t first, uint64_t last);
void counts_tried(struct group *self, uint64_t first, uint64_t last, struct group_tries tries);
/* These messages may be spent now. */
void counts_judge_later(struct group *self, uint64_t first, uint64_t last);
bool counts_have_changes(const struct group *self);

static inline bool group_is_counting(const struct group *self)
{
    return self->counting.tally.firsts != NULL;
}

/* Is it started, and keyed or with priorities? */
static inline bool group_scans(const struct group *self)
{
    return self->keys != NULL || self->priorities != NULL;
}

/* The pending messages that such a group has yet to scan. */
static inline struct ranges *group_unread(const struct group *self)
{
    return self->keys != NULL ? self->keys->unread : self->priorities->unread;
}

/* No message below this offset is passed over in the leader's memory; UINT64_MAX: none is. */
static inline uint64_t group_passed_from(const struct group *self)
{
    return self->keys != NULL         ? self->keys->behind_lowest
           : self->priorities != NULL ? lanes_sum(self).passed_from
                                      : UINT64_MAX;
}

/* Remove [first, last] from the ready messages. Returns how many were ready. */
static inline uint64_t group_unready(struct group *self, uint64_t first, uint64_t last)
{
    if (self->priorities != NULL) {
        lanes_remove(self, first, last);
    }
    return group_dues_clear_range(&self->ready_dues, self->ready, first, last);
}

/* How many deliveries the rate allows now. */
static inline uint64_t group_tokens(const struct group *self)
{
    struct group_rate rate = self->state.limits.rate;
    return rate.count != 0 ? group_bucket_tokens(self->bucket, rate, self->now_ms) : UINT64_MAX;
}

static inline uint64_t group_in_flight(const struct group *self)
{
    return self->held - self->held_removed;
}

/* How many new messages max_in_flight allows. */
static inline uint64_t group_room(const struct group *self)
{
    uint64_t open =
        group_in_flight(self) + (self->counts_delayed ? ranges_total(self->delayed) : 0);
    return self->state.limits.in_flight_max - min_u64(open, self->state.limits.in_flight_max);
}

/* Are records left out between its messages? */
static inline bool group_has_gaps(const struct group *self)
{
    return self->state.limits.has_gaps || self->has_removed;
}

/* Must new messages wait, because too many are delayed or wait for the dead-letter stream? Nacks
 * are never refused, so the messages in flight may still be added to the delayed ones. */
static inline bool group_holds_up_new(const struct group *self)
{
    return ranges_total(self->delayed) >= self->state.limits.delayed_max ||
           self->state.dead.dying.count >= self->state.limits.dying_max;
}

/* The value of `at`, or 0 if it has none. Lowers *last to where that changes. */
static inline uint64_t group_value_at(const struct ranges *map, uint64_t at, uint64_t *last)
{
    struct range next;
    if (map == NULL || !ranges_find_from(map, at, &next)) {
        return 0;
    }
    *last = min_u64(*last, next.first <= at ? next.last : next.first - 1);
    return next.first <= at ? next.value : 0;
}

/* Do enough failures make a message a dead letter? */
static inline bool group_limits_failures(const struct group *self)
{
    return self->state.limits.dlq.is_on && self->state.limits.dlq.max_failed != 0;
}

static inline uint64_t range_length(uint64_t first, uint64_t last)
{
    return last - first + 1;
}

#endif
