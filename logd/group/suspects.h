/* group_suspects: decides who has failed when a member loses messages without a word: its consumer
 * is gone, or a deadline or lease is over. Part of the state machine of group.h, in the leader's
 * memory.
 *
 * A failure counts only for a message that the program was given, and could have finished. Of
 * several messages, any may be the cause, and the program may not have seen the others. So a loss
 * counts only for a message that was held alone, and the group arranges for that:
 *
 *                lost with others              lost with others
 *    ordinary ─────────────────► lost once ─────────────────► suspect
 *        │                           │                           │
 *        └───────────────────────────┴─────── lost alone ────────┴───► prime suspect
 *
 * - One loss changes nothing for several messages: most losses have other causes.
 * - Suspects go to a member that holds nothing, and it gets nothing else until they are done. They
 *   come one at a time. If that takes long, each page is twice as large as the one before.
 * - A prime suspect always comes alone.
 * - One process may have several members. If they are lost together, nothing counts. A prime
 *   suspect to which that happens again comes while the whole group holds nothing else. If it
 *   fails then, it is a culprit: its later losses count at once, and hold nobody up.
 * - A program may collect messages before it finishes any. So every wait for these rules ends after
 *   a time, which doubles with each loss that has not found the cause.
 *
 * Members that follow JetStream's rules are different: each delivery counts, and their messages
 * wait for the deadline even when the member is gone. */
#ifndef LOGD_GROUP_SUSPECTS_H
#define LOGD_GROUP_SUSPECTS_H

#include "common/base/ranges.h"

struct group;
struct group_member;
struct group_page;

/* Part of struct group_member. It is cleared whenever the member holds nothing. */
struct group_suspicion {
    uint64_t announced;        /* the message that its program has said it works on; 0: none */
    uint64_t alone_until_ms;   /* it holds suspects, and gets nothing else until then; 0: it may */
    uint64_t unclear_until_ms; /* another member was just lost: until then, nothing counts */
    bool has_quiet;            /* the group delivers nothing because of its prime suspect */
    bool is_collecting; /* it has waited long enough, and gets suspects like other messages */
    bool had_others;    /* it has lost some of its messages: the last one was not held alone */
};

/* Part of struct group. It outlasts the rest of the leader's memory, because the only worker of a
 * group leaves with each crash. */
struct group_suspects {
    struct ranges *lost_once; /* NULL, like `losses`, until the first loss */
    struct ranges *losses;    /* suspects; value: see suspects.c */
    uint64_t page_max;
    uint64_t single_until_ms; /* pages do not grow before this; 0: none came since the last loss */
    uint64_t waits_until_ms;  /* no member could take the next suspect; 0: it does not wait */
    uint64_t quiet_until_ms;  /* see suspects_hold_up */
    uint64_t failed_last;     /* the message for which the last loss has counted; 0: none */
    uint64_t wake_ms;         /* no member's alone_until_ms is earlier; 0: there is none */
};

/* --- for the daemon --- */

/* The member's program asks for no messages (`is_busy`), or does so again. `at_work`: a message
 * that it works on; 0: none. */
void group_set_busy(struct group *self, struct group_member *member, bool is_busy,
                    uint64_t at_work);
/* The leader will change: delay what members with JetStream's rules have held for `held_ms`. */
void group_keep_deadlines(struct group *self, uint64_t held_ms);
uint64_t group_suspect_count(const struct group *self);

/* --- for the other files of the group --- */

void suspects_release(struct group *self);
/* Call it when [first, last] is settled. */
void suspects_forget(struct group *self, uint64_t first, uint64_t last);
/* The member leaves: take back all that it holds. `is_lost`: its consumer has not left in order. */
void suspects_leave(struct group *self, struct group_member *member, bool is_lost);
/* The time for [first, last] is over: take it back from the member that holds it. */
void suspects_expire(struct group *self, struct group_member *member, uint64_t first,
                     uint64_t last);
/* Apply the rules to a page of ready messages: they may change its member, and lower `last` and
 * *count. Returns false if the page must wait. */
bool suspects_plan(struct group *self, struct group_page *page, uint64_t *count);
/* A page, or a part of it up to `last`, was delivered. */
void suspects_delivered(struct group *self, const struct group_page *page, uint64_t last);
/* Call it when the member holds nothing. */
void suspects_member_is_empty(struct group *self, struct group_member *member);
/* Must all deliveries wait for a prime suspect? */
bool suspects_hold_up(const struct group *self);
void suspects_tick(struct group *self);
/* When to call suspects_tick again; UINT64_MAX: never. */
uint64_t suspects_next_ms(const struct group *self);

#endif
