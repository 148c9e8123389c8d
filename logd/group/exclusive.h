/* group_exclusive: in an exclusive group one member is active and gets everything; the others stand
 * by. Part of the state machine of group.h, in the leader's memory.
 *
 *                 choose                 entry with the epoch applied
 *    standby ───────────────► chosen ──────────────────────────────► active
 *       ▲                        │                                      │
 *       └────────────────────────┴────────── put back ──────────────────┘
 *
 * A member may leave in any state. Each activation has a new, higher epoch, which is committed
 * before the member gets anything. By then everything the former member held is ready again, so the
 * new one begins at the lowest offset that is not acknowledged. The highest priority wins; ties go
 * to the longest-waiting member (but see group_claim). An active member is never replaced because
 * of priority. An acknowledgement or other report is ignored if its member is not active, or if it
 * names an earlier epoch.
 *
 * Strict order (unless the group is relaxed): offsets rise within an epoch; an acknowledgement
 * covers everything below it; when a message is returned, everything after it is taken back, too,
 * and the member gets EVENT_REWOUND. A member has a window: the largest number of messages that it
 * has granted at once. It never holds more messages. */
#ifndef LOGD_GROUP_EXCLUSIVE_H
#define LOGD_GROUP_EXCLUSIVE_H

#include "common/base/list.h"
#include "common/base/span.h"

struct group;
struct group_member;

/* What speaks for a member that was the last active one, and has attached again. */
enum group_claim {
    GROUP_CLAIM_NONE,
    GROUP_CLAIM_TIES,   /* its server was lost: it wins among members of equal priority */
    GROUP_CLAIM_ALWAYS, /* its server has handed over: it stays active */
};

/* Part of struct group_member. */
struct group_standing {
    uint32_t priority;
    enum group_claim claim; /* counts while the group's epoch is `claim_epoch` */
    uint64_t claim_epoch;
    uint64_t rank;    /* members that joined or were put back earlier have a lower rank */
    bool is_put_back; /* ranks behind all others until it is active again */
    uint64_t epoch;   /* the epoch in which this member was last active; 0: never */
    uint64_t window;  /* the largest number of messages that the member granted at once */
    /* deliveries from this offset on were taken back, which must be reported to the member; 0:
     * nothing to report */
    uint64_t rewound;
    bool tell_role;      /* the member must get an event that says whether it is active */
    struct span name;    /* borrowed from the owner of struct group_member */
    struct list of_news; /* member of the group's list while events for this member are pending */
};

/* Part of struct group. */
struct group_exclusive {
    bool is_on;
    struct group_member *chosen;
    uint64_t epoch;     /* the newest epoch, perhaps not replicated yet */
    bool is_active;     /* the epoch of the chosen member is applied */
    bool is_to_propose; /* the epoch has to be proposed */
    bool is_begun;      /* the next call of group_epoch_began returns true */
    uint64_t rank_last;
    /* strict order: the next delivery must not begin before this offset; 0: no limit */
    uint64_t order_next;
    uint64_t faults; /* violations found since group_exclusive_faults was called */
    struct list news;
};

/* --- for the daemon --- */

/* Set the priority of a member that has joined, and a name for people. The name must live as long
 * as the member. */
void group_member_set_standing(struct group *self, struct group_member *member, uint32_t priority,
                               struct span name);
/* The member says that it was active in this epoch. */
void group_member_claim(struct group_member *member, uint64_t epoch, enum group_claim claim);
/* The strongest claim of all members. */
enum group_claim group_best_claim(const struct group *self);
/* Is the group exclusive, and no member chosen? */
bool group_is_vacant(const struct group *self);
bool group_member_is_active(const struct group *self, const struct group_member *member);
/* Is this member active, or will it be when its epoch is applied? */
bool group_member_is_chosen(const struct group *self, const struct group_member *member);
/* Must a report of this member be ignored? `epoch`: the one that the report names; 0: it names
 * none. Always false in a shared group. */
bool group_is_fenced(const struct group *self, const struct group_member *member, uint64_t epoch);
/* Choose a member if none is chosen. Returns true if an epoch has to be proposed. Call once a
 * turn. */
bool group_choose_active(struct group *self);
/* Rank the member behind all others, and make everything it held ready. Returns false if it was not
 * chosen. */
bool group_put_back(struct group *self, struct group_member *member);
/* Returns true once for each epoch applied since the process started. */
bool group_epoch_began(struct group *self);

/* Returns the next member with news about its role or deliveries, or NULL. Call group_told after
 * sending them. */
struct group_member *group_news_first(const struct group *self);
void group_told(struct group *self, struct group_member *member);
/* The news cannot be sent now: move the member to the end of the list. */
void group_news_later(struct group *self, struct group_member *member);

/* Violations of order or ownership found since the last call. */
uint64_t group_exclusive_faults(struct group *self);

/* --- for the other files of the group --- */

void exclusive_start(struct group *self);
/* After a seek: the active member goes on in a new epoch, which fences what it did before. */
void exclusive_renew_epoch(struct group *self);
void exclusive_join(struct group *self, struct group_member *member);
/* The member has left the list of members, and holds nothing. */
void exclusive_leave(struct group *self, struct group_member *member);
void exclusive_reconfigured(struct group *self);
void exclusive_applied(struct group *self);
bool exclusive_is_strict(const struct group *self);
/* Strict order: does a delayed message hold up everything after it? */
bool exclusive_waits(const struct group *self);
/* Do the rules of exclusive groups allow giving the member more messages? */
bool exclusive_is_able(const struct group *self, const struct group_member *member);
/* Returns how many of `count` messages the member may get. */
uint64_t exclusive_cut(const struct group *self, const struct group_member *member, uint64_t count);
void exclusive_granted(struct group_member *member);
/* Strict order: before a member acknowledges [first, last], acknowledge everything below that
 * range. */
void exclusive_before_ack(struct group *self, struct group_member *member, uint64_t first,
                          uint64_t last);
/* Strict order: a member that returns [first, last] also returns everything after it. Call
 * exclusive_before_return, then take the range back, then call exclusive_after_return with the
 * result of the first call. */
uint64_t exclusive_before_return(const struct group *self, const struct group_member *member,
                                 uint64_t first, uint64_t last);
void exclusive_after_return(struct group *self, struct group_member *member, uint64_t from);
void exclusive_check_delivery(struct group *self, const struct group_member *member, uint64_t first,
                              uint64_t last);
void exclusive_check_ack(struct group *self, const struct group_member *member);
bool exclusive_check(const struct group *self);

#endif
