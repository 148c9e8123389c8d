/* group_suspects: decides who has failed when a member loses messages without a word: its consumer
 * is gone, or a deadline or lease is over. Part of the state machine of group.h, in the leader's
 * memory.
 *
 * 1. A message that is at work in repeated crashes becomes a suspect, and only suspects fail.
 * 2. One member at a time has the *turn*: it gets a suspect, and nothing else for isolate_ms. If no
 *    member is empty, one is kept free for at most so long; then the suspect comes with company.
 * 3. A suspect that is lost alone has failed. One that is lost with company has not, but next time
 *    it stays alone for twice as long as it has lasted.
 * 4. Other messages pass suspects, except in strict order. So that this also holds with one member,
 *    the two kinds go first in alternation, each for isolate_ms.
 * 5. A member that has begun a suspect, and asks for more for isolate_ms while no handler runs,
 *    collects a batch. It gets more suspects, and all that it has begun fail together.
 *
 * losses.c gives the ranks, lineup.c sorts the suspects, and suspects.c delivers them. The
 * libraries keep a suspect apart from the other consumers of its process.
 *
 *          held           begun with others         begun           tried singly
 *   CLEAR ──────► LOST ─────────────────► BEGUN ─────────► SUSPECT ────────────► PRIME
 *                   │                                       ▲   │  in a batch
 *                   └────────────── begun alone ────────────┘   └──────────────► BATCH
 *
 * A member without an identity does not name all that it begins. So all that it loses twice is a
 * suspect, and what it loses alone has failed at once. It names what comes singly, so its batch is
 * filled step by step. A member that names nothing, such as a lease, needs no turn when it is
 * empty. Several leases may belong to one process, so their messages get their last attempts one
 * after another.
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
    RANK_SUSPECT, /* they come one at a time; if that takes long, each page is twice as large */
    RANK_PRIME,   /* it was lost as the only suspect, and waits for an empty member */
    RANK_BATCH,   /* it has failed in a batch: waiting for it again would be of no use */
};

/* The suspects that a member has got in its turn. All zero once it holds none of them. */
struct group_trial {
    uint64_t first;
    uint64_t last;
    uint64_t since_ms;
    uint64_t until_ms; /* the end of its turn; 0: that is over */
    bool is_alone;     /* it gets nothing else in its turn */
};

/* Part of struct group_member. */
struct group_suspicion {
    struct ranges *begun; /* held messages that its program has announced; NULL: none */
    struct group_trial trial;
    uint64_t asks_until_ms;    /* if it asks until then, it collects a batch; 0: it does not ask */
    uint64_t watched_until_ms; /* it fills a batch with suspects, and announces all until then */
    bool is_in_handler;        /* Extend.in_handler */
    bool has_handlers;         /* it has said so once */
    bool has_tried;            /* it has ended a trial, so `has_handlers` is known */
    bool is_collecting; /* it has waited long enough, and gets suspects like other messages */
    bool is_stepping;   /* it has one more suspect for its batch, and gets the next when it asks */
    bool skips_steps;   /* it has not asked in time, so it gets whole pages */
    bool had_others;    /* it has lost some of its messages: the last one was not held alone */
    bool has_returned;  /* its program lives, and is another member by now */
    bool is_among_others; /* Extend.among_others; the caller sets this */
};

/* Part of struct group. It outlasts the rest of the leader's memory, because the only worker of a
 * group leaves with each crash. */
struct group_suspects {
    struct ranges *ranks; /* of unsettled messages that were lost; NULL: there are none */
    /* These are only valid with `ranks`: */
    struct ranges *lasted; /* the longest trial of a message that has ended with a loss, in ms */
    struct ranges *line;   /* has all suspects that are ready; values as in `ready` */
    struct group_dues line_dues;
    struct list losses; /* those that can be undone, oldest first */
    size_t loss_count;

    struct group_member *trier; /* it has the turn */
    struct group_member *kept;  /* it is kept free; never together with `trier` */
    uint64_t waits_until_ms;    /* for an empty member; 0: no suspect has had to wait */
    unsigned waits_in_vain;
    uint64_t first_until_ms;  /* suspects go first until then; 0: that time has not begun */
    uint64_t others_until_ms; /* the same for the other messages, afterwards */
    uint64_t page_max;
    uint64_t single_until_ms; /* pages do not grow before this; 0: none came since the last loss */
    uint64_t wake_ms;         /* no turn or wait ends earlier; 0: there is none */
    uint64_t last_tries_ms;   /* until then, last attempts of leases are planned */
};

/* --- for the daemon --- */

/* A new member has this Consume.identity, or 0. If its program was a member before, it has not
 * crashed, and that loss is undone. */
void group_identify(struct group *self, struct group_member *member, uint64_t identity);
/* The values of Deliver.announce and Deliver.isolate_ms. */
bool group_page_is_watched(const struct group *self, const struct group_page *page);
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
/* Do a few more crashes make such a message a dead letter? Then it is the first in line. */
bool suspects_is_urgent(const struct group *self, enum suspect_rank rank);
/* Who gets this first run of the line now? If nobody (NULL), a member may be kept free from now on.
 * `has_others`: other messages could be delivered instead. */
struct group_member *suspects_choose(struct group *self, struct range run, bool has_others);
/* No suspect waits for an empty member any more. */
void suspects_end_wait(struct group *self);
/* Must the member go without messages for the sake of a suspect? */
bool suspects_hold_up(const struct group *self, const struct group_member *member);
/* Apply the rules to a page of ready messages: they may lower `last` and *count. */
void suspects_plan(const struct group *self, struct group_page *page, uint64_t *count);
/* A page, or a part of it up to `last`, was delivered. */
void suspects_delivered(struct group *self, const struct group_page *page, uint64_t last);
/* Call it when the member may hold less than before. */
void suspects_member_changed(struct group *self, struct group_member *member);
/* The member no longer holds [first, last]. */
void suspects_let_go(struct group *self, struct group_member *member, uint64_t first,
                     uint64_t last);
/* In losses.c: take back what the member holds of [first, last], and decide what has failed.
 * `is_gone`: the member was lost; otherwise its time is over. */
void losses_judge(struct group *self, struct group_member *member, uint64_t first, uint64_t last,
                  bool is_gone);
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
