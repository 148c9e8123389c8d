/* priorities: which message is next in a group with priorities. Part of the state machine of
 * group.h, in the leader's memory; only for the files of the group.
 *
 * The caller scans the stream as for a keyed group (keys.h), with group_priority_key as the key of
 * each record. The scan reaches the stream's end before a message is delivered.
 *
 * Each priority has a *lane*. A few of its messages are ready, and the newer ones are passed over
 * (behind.h), so the replicated state stays small however the priorities are mixed. The lane lists
 * them (passed.h), and resumes them as it gets room. They are read a second time only if the list
 * was full, or is lost with its leader. That scan fills the lists of the other lanes, too.
 *
 * A lane's retries go before its new messages. Suspects are in no lane: suspects.h has their
 * order. */
#ifndef LOGD_GROUP_PRIORITIES_H
#define LOGD_GROUP_PRIORITIES_H

#include "logd/group/keys.h"
#include "logd/group/passed.h"

struct lane {
    uint32_t priority;
    struct lane *lower;
    struct ranges *owed;  /* its ready messages that were delivered before, or are replayed */
    struct ranges *fresh; /* its other ready messages */
    struct passed passed;
    uint64_t proposed_from; /* `passed`, as the log has it */
    uint64_t proposed_count;
};

struct group_priorities {
    struct lane *lanes[GROUP_PRIORITY_MAX + 1]; /* NULL: no message has had this priority */
    struct lane *highest;
    struct ranges *known;  /* pending messages; value: the priority */
    struct ranges *unread; /* the other pending messages */
    struct buf filter;     /* the one that the lists were made with */
    bool has_news;         /* a lane has changed, although no message has */

    uint64_t goal;        /* the next delivery waits until the cursor is here; 0: none waits */
    uint64_t goal_length; /* how far that was at first */
    bool is_outrun;       /* records come faster than they are scanned */

    int64_t claims[GROUP_WEIGHTS_MAX]; /* how far each weight is below its share */
    uint64_t served;                   /* instead, for turns.c: the new messages that have left */
};

#define LANE_EACH(item, group)                                                                     \
    for (struct lane *item = (group)->priorities->highest; item != NULL; item = item->lower)

/* All functions but the first two need self->priorities. */

/* --- lanes.c --- */

/* Make the lanes: empty, or for the replicated state. */
void lanes_new(struct group *self);
void lanes_start(struct group *self);
void lanes_destroy(struct group *self);
/* Returns the lane of this group_priority_key, which is added if it is new. */
struct lane *lanes_get(struct group *self, uint64_t key);
/* So many fresh messages are enough for a lane. */
uint64_t lanes_share(const struct group *self);
/* Do these messages of `ready` belong in a lane? Suspects and requeued ones do not. */
bool lanes_take(const struct group *self, struct range ready);
/* These messages have become ready; are no longer ready, or suspects; are settled. */
void lanes_add(struct group *self, uint64_t first, uint64_t last);
void lanes_remove(struct group *self, uint64_t first, uint64_t last);
void lanes_settle(struct group *self, uint64_t first, uint64_t last);
/* The records up to `last` are gone. */
void lanes_trim(struct group *self, uint64_t last);
void lanes_reconfigured(struct group *self);

struct lanes_sum {
    uint64_t fresh;
    uint64_t passed;
    uint64_t passed_from; /* UINT64_MAX: no message is passed over */
};
struct lanes_sum lanes_sum(const struct group *self);
/* Append the fields `behind` of an OfGroup. */
void lanes_encode(const struct group *self, struct buf *out);
void lanes_proposed(struct group *self);
bool lanes_invariant(const struct group *self);

/* --- priorities.c --- */

/* The lane whose turn it is; NULL: none has a message that may be delivered. */
struct lane *priorities_choose(const struct group *self);
/* Call it when a member could get messages. Returns false if records must be scanned first.
 * Otherwise page->among has the messages that are next, or stays NULL if there are none. */
bool priorities_next(struct group *self, uint64_t end, struct group_page *page);
/* Lower `records_max` and `last` of a page with `among`. */
void priorities_cut(const struct group *self, struct group_page *page);
/* Call it before the delivery changes anything else. */
void priorities_delivering(struct group *self, const struct group_page *page, uint32_t count);
/* No member has waited until now, so the next delivery must see all records. */
void priorities_forget_goal(struct group *self);

/* --- turns.c --- */

struct turn {
    struct lane *lane; /* NULL: no message may be delivered, or a requeued one is next */
    bool is_requeued;
    uint64_t count; /* the turn ends after so many messages, or after the offset `last` */
    uint64_t last;
};

/* Do the lanes take turns in this way, instead of by their claims? */
bool turns_apply(const struct group *self);
/* Call requeued_mark first. */
struct turn turns_next(const struct group *self);

/* --- lane_scan.c: as group_scan_begin and so on --- */

bool lane_scan_begin(struct group *self, uint64_t end, struct group_scan *scan);
/* Returns whether the record at scan->at is new, and counts as acknowledged. */
bool lane_scan_add(struct group *self, struct group_scan *scan, uint64_t key);
void lane_scan_end(struct group *self, const struct group_scan *scan);

#endif
