/* group_suspects: decides who has failed when a member loses messages without a word: its consumer
 * is gone, or a deadline or lease is over. Part of the state machine of group.h, in the leader's
 * memory.
 *
 * 1. A message that is at work in repeated crashes becomes a suspect, and only suspects fail.
 * 2. A member tries one suspect at a time, each for at most isolate_ms, and at most one member gets
 *    nothing else meanwhile.
 * 3. A crash counts for a suspect that was alone in its process.
 * 4. Beside other work, it counts for the one suspect that has crashed three times equally long
 *    after its start. Suspects start at random times, so bystanders do not.
 * 5. After ten crashes that neither rule explains, each further one counts.
 *
 * losses.c applies rules 1 and 3 to 5, suspects.c applies rule 2, and lineup.c sorts the suspects.
 * The libraries only report what their programs do. They never hold a message back.
 *
 *          held           begun with others         begun
 *   CLEAR ──────► LOST ─────────────────► BEGUN ─────────► SUSPECT
 *                   └────────────── begun alone ────────────┘
 *
 * A member without an identity does not name all that it begins. So all that it loses twice is a
 * suspect, and what it loses alone has failed at once. Several leases may belong to one process, so
 * their messages get their last attempts one after another.
 *
 * Some rules of rules.h decide without suspects. */
#ifndef LOGD_GROUP_SUSPECTS_H
#define LOGD_GROUP_SUSPECTS_H

#include "common/base/list.h"
#include "common/base/ranges.h"
#include "logd/group/dues.h"

struct group;
struct group_member;
struct group_page;

enum suspect_rank {
    RANK_CLEAR,
    RANK_LOST, /* from here on, libraries announce it */
    RANK_BEGUN,
    RANK_SUSPECT,
};

/* The suspect that a member tries, or several for a batch. It gets no other one until the trial
 * ends: when it holds nothing of [first, last], or the time is over. All zero without a trial. */
struct group_trial {
    uint64_t first;
    uint64_t last;
    uint64_t count;
    uint64_t until_ms;
    uint64_t asks_until_ms; /* it ends then, as the program waits for a batch; 0: it does not */
    bool has_asked;         /* the program has asked for more, and runs no handler */
    bool is_alone;          /* the member gets nothing else */
};

/* Part of struct group_member. */
struct group_suspicion {
    struct ranges *begun; /* held messages that its program has announced, and when; NULL: none */
    struct group_trial trial;
    unsigned doublings;   /* of the suspects in a trial, as its program collects batches */
    bool is_in_handler;   /* Extend.in_handler */
    bool had_others;      /* it has lost some of its messages: the last one was not held alone */
    bool has_returned;    /* its program lives, and is another member by now */
    bool is_among_others; /* Extend.among_others; the caller sets this */
};

/* Part of struct group. It outlasts the rest of the leader's memory, because the only worker of a
 * group leaves with each crash. */
struct group_suspects {
    struct ranges *ranks; /* of unsettled messages that were lost; NULL: there are none */
    /* These are only valid with `ranks`: */
    struct ranges *histories; /* of messages that were at work in a crash; see losses.c */
    struct ranges *line;      /* has all suspects that are ready; values as in `ready` */
    struct group_dues line_dues;
    struct list losses; /* those that can be undone, oldest first */
    size_t loss_count;

    /* After a loss, the next suspect waits for a random time, from when a member could take it. */
    struct group_pause {
        uint64_t length_ms; /* 0: it has begun, or there is none */
        uint64_t until_ms;
        bool ends_early; /* as soon as a member is empty */
    } pause;
    /* So that a lone member gets on with both, suspects and other messages go first in turns. */
    uint64_t first_until_ms;    /* of suspects; 0: that time has not begun */
    uint64_t others_until_ms;   /* of the others, afterwards */
    struct group_member *trier; /* it is alone with a suspect. Empty leases may be so, too */
    uint64_t wake_ms;           /* no trial or pause ends earlier; 0: there is none */
    uint64_t last_tries_ms;     /* until then, last attempts of leases are planned */
};

/* --- for the daemon --- */

/* A new member has this Consume.identity, or 0. If its program was a member before, it has not
 * crashed, and that loss is undone. */
void group_identify(struct group *self, struct group_member *member, uint64_t identity);
/* The values of Deliver.announce and Deliver.isolate_ms. */
bool group_page_is_watched(const struct group_page *page);
uint32_t group_page_isolate_ms(const struct group *self, const struct group_page *page);
/* The member's program asks for no messages (`is_busy`), or does so again. `at_work`: a message
 * that it works on; 0: none. */
void group_set_busy(struct group *self, struct group_member *member, bool is_busy,
                    uint64_t at_work);
void group_set_in_handler(struct group *self, struct group_member *member, bool is_in_handler);
/* The leader will change: delay what members that keep deadlines have held for `held_ms`. */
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
bool suspects_are_isolated(const struct group *self);
/* Was the last failure of this message counted for a crash beside other work? */
bool suspects_is_unproven(const struct group *self, uint64_t offset);
/* Who gets this first run of the line now? NULL: nobody.
 * `has_others`: other messages could be delivered instead. */
struct group_member *suspects_choose(struct group *self, struct range run, bool has_others);
/* Apply the rules to a page of ready messages: they may lower `last` and *count. */
void suspects_plan(const struct group *self, struct group_page *page, uint64_t *count);
/* A page, or a part of it up to `last`, was delivered. */
void suspects_delivered(struct group *self, const struct group_page *page, uint64_t last);
/* Call it when the member may hold less than before. */
void suspects_member_changed(struct group *self, struct group_member *member);
/* The member no longer holds [first, last]. */
void suspects_let_go(struct group_member *member, uint64_t first, uint64_t last);
/* In losses.c: take back what the member holds of [first, last], and decide what has failed.
 * `is_gone`: the member was lost; otherwise its time is over. */
void losses_judge(struct group *self, struct group_member *member, uint64_t first, uint64_t last,
                  bool is_gone);
/* In losses.c: a member among others gets this suspect. If it has crashed equally soon before, keep
 * the next one from starting at the same time. */
void losses_spread_starts(struct group *self, uint64_t offset);
void suspects_tick(struct group *self);
/* When to call suspects_tick again; UINT64_MAX: never. */
uint64_t suspects_next_ms(const struct group *self);
bool suspects_invariant(const struct group *self);

/* In lineup.c. Call lineup_sort when messages have become ready, or their ranks have changed. */
void lineup_sort(struct group *self, uint64_t first, uint64_t last);
void lineup_remove(struct group *self, uint64_t first, uint64_t last);
bool lineup_is_empty(const struct group *self);
bool lineup_next(struct group *self, struct range *ret_run);

#endif
