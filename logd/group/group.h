/* group: one consumer group as a pure state machine: no disk, network or clock. It decides which
 * messages go to which member, and what an acknowledgement does. The caller reads, sends, proposes
 * log entries, and passes the time.
 *
 * There are two parts. The replicated state (group_state) changes only when log entries are
 * applied. The leader's memory runs ahead of it, and is built from it when the first member joins.
 * In the leader's memory, every offset above the floor and below the cursor is in exactly one
 * state:
 *
 *   acked    acknowledged, perhaps not yet proposed or applied
 *   held     delivered to one member, not acknowledged
 *   ready    returned or due: delivered again before any new message, by (due time, offset);
 *            but see suspects.h and priorities.h
 *   delayed  returned, and waits until it is due
 *   skipped  the stored data is damaged: never delivered, never acknowledged
 *   waiting  only in keyed groups: an earlier message of its key is unfinished (keys.h)
 *
 * Records that the group's filter leaves out count as acknowledged.
 * Dead letters count as acknowledged (deaths.h). When they are replayed they are ready again, and
 * the floor may fall.
 *
 *   new      ──► held      delivered
 *   new      ──► skipped   the data is damaged
 *   held     ──► acked     acknowledged
 *   held     ──► ready     nacked, released, deadline missed, or the member has left
 *   held     ──► delayed   nacked with a delay; see also suspects.h
 *   delayed  ──► ready     due, or released
 *   ready    ──► held      delivered again, or claimed (also from delayed, or another member)
 *   ready    ──► skipped   the data is damaged
 *
 * The work depends on the number of ranges, not of messages. Credit is counted in messages and in
 * bytes of record batches. It is never exceeded, with one exception: a record larger than all the
 * credit a member has left is delivered when the member holds nothing, because it would wait
 * forever otherwise. The credit that was missing is subtracted from what the member grants later.
 *
 * Every delivery is counted (attempt). A message below the cursor without a counter was delivered
 * once. Counters become durable with the next log entry: after a crash they may be too low, but
 * never too high. */
#ifndef LOGD_GROUP_GROUP_H
#define LOGD_GROUP_GROUP_H

#include "common/base/list.h"
#include "common/base/ranges.h"
#include "logd/group/ack_result.h"
#include "logd/group/deaths.h"
#include "logd/group/exclusive.h"
#include "logd/group/dues.h"
#include "logd/group/precedence.h"
#include "logd/group/rules.h"
#include "logd/group/state.h"
#include "logd/group/suspects.h"

enum { GROUP_PAGE_BYTES_MAX = 256 * 1024, GROUP_PAGE_TRIES_MAX = 256 };

/* A member of a group, inside a larger struct of the caller. Only the group may change it;
 * everybody may read it. */
struct group_member {
    /* not 0, never reused in the group; shown to people, and used to avoid delivering a returned
     * message to the same member */
    uint64_t number;
    struct list node;  /* member of the group's list */
    struct list ready; /* member of the group's turn order, while it can take messages */
    /* held ranges; value: since when, in monotonic ms (rounded to 1,000 if there is no deadline) */
    struct ranges *held;
    struct ranges *removed;      /* those of them whose records are removed; NULL: none */
    struct group_dues deadlines; /* deadlines of the ranges in `held` */
    uint64_t credit_messages;
    int64_t credit_bytes; /* below 0 after a record larger than the credit: see above */
    /* size of the next record, if it did not fit into the credit; 0: unknown */
    uint64_t need_bytes;
    bool is_blocked;  /* the link to the consumer is full */
    bool is_draining; /* the member leaves when it holds nothing */
    bool stands_by;   /* another consumer of its queue is the active one */
    bool is_away;     /* these two: see keep.h */
    bool awaits_log;
    /* Messages were taken from it by a seek, or in a keyed group. It must leave before its next
     * report is handled, which could acknowledge a later delivery, or free a key too early. */
    bool is_stale;
    bool is_transactional;          /* its acks are never cumulative; the caller sets this */
    bool is_jetstream;              /* chooses its rules (rules.h); the caller sets this */
    bool tells_busy;                /* see group_set_busy; the caller sets this */
    bool is_busy;                   /* its program asks for no messages */
    struct group_standing standing; /* the member's role in an exclusive group */
    uint64_t identity;              /* see group_identify; 0: it has none */
    struct group_suspicion suspicion;
    struct group_precedence precedence;
    uint64_t delivered;
    uint64_t acked;
};

static inline uint64_t group_member_in_flight(const struct group_member *member)
{
    return ranges_total(member->held) -
           (member->removed != NULL ? ranges_total(member->removed) : 0);
}

/* Moves the content of `state` into the group. */
struct group *group_new(struct group_state *state);
void group_destroy(struct group **self); /* the group must have no members */
/* Another replica leads now: drop the leader's memory, including changes that were not proposed.
 * The group must have no members. */
void group_follow(struct group *self);

/* The replicated state, for applying entries and for saving. */
struct group_state *group_replicated(struct group *self);

/* --- time --- */

/* Set the time: the clock of delays (stream_wait_ms) and the monotonic clock, both in ms. Call it
 * before anything that depends on time. Makes due messages ready, some hundred ranges at a time. */
void group_tick(struct group *self, uint64_t clock_ms, uint64_t now_ms);
/* Returns the monotonic time of the next call of group_tick: when the first delay or deadline may
 * end. UINT64_MAX: there is none. */
uint64_t group_next_ms(struct group *self);
/* The note of a slow group (limits.h) has the time of its last delivery, by the log's steady clock;
 * 0: there was none. A new leader continues the rate from then. In other groups, it assumes that
 * the rate was used up until now. */
void group_note_delivery(struct group *self, uint64_t steady_us);
uint64_t group_noted_delivery_us(const struct group *self);
void group_restart_rate(struct group *self, uint64_t now_ms, uint64_t steady_us);
/* When the last delayed message is due, by the clock of delays; 0: none. Looks at all of them. */
uint64_t group_last_due_ms(const struct group *self);
/* Take back a range whose deadline has passed; suspects.h decides what has failed. Returns false if
 * there is none. */
struct group_expired {
    struct group_member *member;
    uint64_t first;
    uint64_t last;
};
bool group_expire(struct group *self, struct group_expired *ret_expired);

/* --- members --- */

/* Initialise and add a member without credit. Builds the leader's memory if there is none. */
void group_join(struct group *self, struct group_member *member, uint64_t number);
/* Remove and release a member, and take back what it held. `is_lost`: its consumer has not left in
 * order, so a message may have failed (suspects.h). */
void group_leave(struct group *self, struct group_member *member, bool is_lost);
/* Until the last member has left, delayed messages hold back new ones as if they were in flight. */
void group_count_delayed(struct group *self);
/* Give the member more credit. */
void group_grant(struct group *self, struct group_member *member, uint64_t messages,
                 uint64_t bytes);
/* Take all its credit away. */
void group_end_credit(struct group *self, struct group_member *member);
/* The member's link is full, or has room again. */
void group_block(struct group *self, struct group_member *member, bool is_blocked);
/* The member gets nothing while it stands by, but keeps what it holds. */
void group_stand_by(struct group *self, struct group_member *member, bool stands_by);
/* Deliver nothing more to the member. It leaves when it holds nothing. */
void group_drain(struct group *self, struct group_member *member);
/* The configuration in the replicated state was changed. `ack_wait_ms_before` is its former
 * ack_wait: if this has changed, the deadlines of all held messages restart. */
void group_reconfigured(struct group *self, uint64_t ack_wait_ms_before);
size_t group_member_count(const struct group *self);
/* Returns the member after `member` (NULL: the first one), or NULL at the end. */
struct group_member *group_member_next(const struct group *self, const struct group_member *member);
/* The body must not remove the member. */
#define MEMBER_EACH(group, item)                                                                   \
    for (struct group_member *item = NULL; (item = group_member_next((group), item)) != NULL;)

/* --- delivery --- */

struct group_page {
    struct group_member *member; /* recipient */
    uint64_t first;              /* first offset */
    uint32_t records_max;
    uint64_t bytes_max;         /* > 0 */
    bool is_again;              /* true: messages that are ready; false: new ones */
    uint64_t last;              /* it must not go beyond this offset */
    enum suspect_rank rank;     /* of its first message */
    const struct ranges *among; /* it may have only these ready messages; NULL: any */
    uint32_t priority;          /* of these */
};

/* Find the next page to deliver. `end`: the stream's next offset. Returns false if there is nothing
 * to deliver, or if no member can take it. Delivers nothing: call group_delivered, group_skip or
 * group_page_fits next. */
bool group_next(struct group *self, uint64_t end, struct group_page *ret_page);
/* Does the page fit the member's credit, now that its real size is known (`count` records of
 * `bytes`)? If not, another member is next. */
bool group_page_fits(struct group *self, const struct group_page *page, uint32_t count,
                     uint64_t bytes);
/* If the group has gaps, a page with `is_again` may go on with other messages that are ready. Find
 * the next of them from `at` on. */
bool group_ready_from(const struct group *self, const struct group_page *page, uint64_t at,
                      struct range *ret_run);
/* The next new offset. */
uint64_t group_cursor(const struct group *self);
/* The filter leaves out [first, last]: the next new messages, or some that nobody holds. */
void group_filter_out(struct group *self, uint64_t first, uint64_t last);
/* The page was sent; if it has gaps, call this for each part. Returns how many of the messages were
 * delivered before. */
uint64_t group_delivered(struct group *self, const struct group_page *page, uint32_t count,
                         uint64_t bytes);
/* The records [page->first, last] cannot be read. group_skip skips them, but in one call only up to
 * the offset that group_skip_end returns. */
uint64_t group_skip_end(const struct group *self, const struct group_page *page, uint64_t last);
void group_skip(struct group *self, const struct group_page *page, uint64_t last);

/* The counters of messages that were delivered before: one item for each range of [first, last]
 * with equal counters, in order. */
struct group_again {
    uint64_t first;
    uint64_t last;
    struct group_tries tries; /* attempts and failures before this delivery */
};
/* Fill at most `max` items, and return how many. They describe the messages up to *ret_last, which
 * is below `last` if there are more. */
size_t group_tries_of(const struct group *self, uint64_t first, uint64_t last,
                      struct group_again *again, size_t max, uint64_t *ret_last);

/* Call this when nothing was delivered. Is there a message that could be delivered, and a member
 * with credit for it? Blocked members count, too, because they may be blocked by mistake. */
bool group_is_standing_still(const struct group *self, uint64_t end);

/* Returns true once each time new deliveries stop because of too many holes or delays. */
bool group_became_full(struct group *self);

/* --- reports of members --- */

enum group_verb {
    GROUP_ACK,
    GROUP_NACK,    /* failed: ready at once, preferably for another member */
    GROUP_RELEASE, /* ready at once, not counted as failed */
    GROUP_UNSEEN,  /* the same, and its delivery is not counted either */
    GROUP_EXPIRE,  /* its lease is over: like a missed deadline */
    GROUP_DELAY,   /* a nack with its options: see group_handle_nack */
    GROUP_EXTEND,  /* restart the deadline of what the member still holds */
    /* Make the message a dead letter. If the group has no dead-letter stream, the result is
     * BAD_CONFIG, and the member keeps the message. */
    GROUP_REJECT,
};
/* Handle a report about [first, last], which may be any numbers. Adds a result for each part that
 * was not accepted: ALREADY, STALE_DELIVERY (another member holds it, or it is ready or delayed),
 * NOT_DELIVERED, BAD_REQUEST. */
void group_handle_range(struct group *self, struct group_member *member, enum group_verb verb,
                        uint64_t first, uint64_t last, struct ack_results *results);
/* A nack. The default delay is the group's back-off, or 0 if `no_count` is set. A further result:
 * BAD_REQUEST (a delay above the limit). */
struct group_nack {
    bool no_count;
    bool is_unseen; /* with no_count and no delay: GROUP_UNSEEN */
    bool has_delay;
    uint64_t delay_ms;
};
void group_handle_nack(struct group *self, struct group_member *member,
                       const struct group_nack *nack, uint64_t first, uint64_t last,
                       struct ack_results *results);
/* Call it before a late report. It gives the member the unfinished messages of [first, last], also
 * those that others hold, but none that was never delivered. Only a shared group changes. */
void group_claim(struct group *self, struct group_member *member, uint64_t first, uint64_t last);
/* The same for `up_to` and the messages below it that have failed. Others below it may have been
 * released before any program saw them. */
void group_claim_up_to(struct group *self, struct group_member *member, uint64_t up_to);
/* Acknowledge everything that the member holds up to and including `up_to`. */
void group_ack_up_to(struct group *self, struct group_member *member, uint64_t up_to);

/* Like group_state_floor, in the leader's memory if there is one. */
uint64_t group_floor(const struct group *self);
/* Is the message acknowledged, or a dead letter? */
bool group_is_settled(const struct group *self, uint64_t offset);

/* --- for operators: effective at once in the leader's memory, durable with the next entry --- */

/* Set a GroupPause. Returns false if it was set already. */
bool group_pause(struct group *self, uint32_t how);
bool group_is_paused(const struct group *self);
uint32_t group_pause_reason(const struct group *self); /* a GroupPause */
/* Continue after `floor`: everything up to it counts as acknowledged, and everything above it as
 * never delivered. Members no longer hold any messages. */
void group_seek(struct group *self, uint64_t floor);
/* Right after group_seek: replace the range of bypassed offsets (consumers/bypassed.h). */
void group_bypass(struct group *self, struct range range);
/* The range that belongs to group_floor. Both may not be replicated yet. */
struct range group_bypassed(const struct group *self);
/* Deliver these offsets even if they count as acknowledged, and remove them from `offsets`. LATER:
 * propose the changes, and call it again. A push repeats all from the first one on. A keyed group
 * whose window is too small for them seeks back, unless it would forget a job or a dead letter. */
enum group_reopened { GROUP_REOPENED, GROUP_REOPENED_BY_SEEK, GROUP_REOPEN_LATER };
enum group_reopened group_reopen(struct group *self, struct ranges *offsets);
/* A message that was delivered or replayed is *owed*: it comes until it is settled, whatever the
 * filter is by then. Call group_note_owed, and propose the changes, before the filter changes. */
void group_note_owed(struct group *self);
bool group_is_owed(const struct group *self, uint64_t offset);
/* Replace the note by this encoded GroupNote. */
void group_set_note(struct group *self, struct span note);
/* The note that belongs to the floor of group_numbers. Both may not be replicated yet. */
struct span group_note(const struct group *self);
/* Make messages in [first, last] ready without counting a failure: those held by `member`, or all
 * that are held or delayed if `member` is 0. Returns how many. */
uint64_t group_release_range(struct group *self, uint64_t member, uint64_t first, uint64_t last);

/* --- what is to be proposed --- */

struct group_changes {
    bool is_empty;
    bool is_all; /* false: bytes_max was reached, and there are more */
    bool has_epoch;
    uint64_t acked_last;
    uint64_t tries_last;
    uint64_t delayed_last;
    uint64_t numbered_last;
    uint64_t delivered; /* highest newly delivered offset; 0: nothing new */
    size_t holders;     /* bytes of news about holders */
    size_t deaths;      /* bytes of news about dead letters */
};
bool group_has_changes(const struct group *self);
/* Did only delivery counters change? Then the entry can wait a little. */
bool group_changes_can_wait(const struct group *self);
/* Returns how many ranges have to be proposed. */
size_t group_changes_count(const struct group *self);
/* Append an EntryAcks.OfGroup with what has to be proposed, as far as it fits into about
 * `bytes_max`. */
void group_changes_encode(const struct group *self, struct buf *out, size_t bytes_max,
                          struct group_changes *ret_changes);
/* The changes were proposed. Call group_changes_applied when they are applied. */
void group_changes_proposed(struct group *self, const struct group_changes *changes);
/* An entry with changes of this group was applied to the replicated state. */
void group_changes_applied(struct group *self);
/* The records below `first_offset` are gone. Returns how many of them were not settled. */
uint64_t group_trim(struct group *self, uint64_t first_offset);
/* Is the offset acknowledged in the log, not pending again, and not dying? Lowers *end so that the
 * answer is the same for all offsets before it. */
bool group_is_done(const struct group *self, uint64_t offset, uint64_t *end);
/* Release the leader's memory if there are no members and everything is applied. Call it from time
 * to time. */
void group_rest(struct group *self);

/* --- numbers and checks --- */

struct group_numbers {
    uint64_t floor;       /* group_floor */
    uint64_t acked_above; /* without those that may have been passed over */
    uint64_t holes;
    uint64_t held;
    uint64_t in_flight; /* held, and not removed */
    uint64_t ready;
    uint64_t delayed;
    uint64_t skipped;
    uint64_t cursor;      /* the next new offset */
    uint64_t next_due_ms; /* when the next delayed message is due; 0: none */
    uint64_t redelivered_total;
    uint64_t keys_behind;
    uint64_t fresh;  /* with priorities: the ready messages that were never delivered */
    uint64_t passed; /* with priorities: those that are passed over */
};
struct group_numbers group_numbers(struct group *self);

enum group_where { GROUP_HELD, GROUP_READY, GROUP_DELAYED, GROUP_SKIPPED, GROUP_DYING };
struct group_pending {
    uint64_t first;
    uint64_t last;
    enum group_where where;
    const struct group_member *member; /* GROUP_HELD: who holds the range */
    uint64_t since_ms;                 /* GROUP_HELD: since when (monotonic) */
    uint64_t due_ms;                   /* GROUP_DELAYED: when it is due */
    struct group_tries tries; /* deliveries so far, including the current one, and failures */
};
/* Visit the messages that are not acknowledged, and those that wait to be moved to the dead-letter
 * stream. They are visited as at most `max` ranges, in order of offset, beginning above `after`.
 * Returns false if there are more. Builds the leader's memory if needed; group_rest releases it. */
typedef void group_pending_fn(void *ud, const struct group_pending *pending);
bool group_pending_list(struct group *self, uint64_t after, size_t max, group_pending_fn *visit,
                        void *ud);

/* Cheap check: the numbers of acked, held, ready, delayed and skipped messages add up. */
bool group_check(const struct group *self);
/* Full check of every range. */
bool group_invariant(const struct group *self);
/* For debug builds, after each step: the full check, unless so many ranges would stall logd. */
bool group_check_step(const struct group *self);

#endif
