/* group_suspects: decides who has failed when a member loses messages without a word: its consumer
 * is gone, or a deadline or lease is over. Part of the state machine of group.h, in the leader's
 * memory.
 *
 * 1. A message that is at work in repeated crashes becomes a suspect, and only suspects fail.
 * 2. A suspect goes to a member that holds nothing, and fails if that is lost again.
 * 3. A member that asks for more for isolate_ms gets more; then all suspects that it began fail.
 *
 * losses.c gives the ranks, and suspects.c delivers by them. The libraries keep a suspect apart
 * from the other consumers of its process.
 *
 *          held           begun with others         begun           held alone
 *   CLEAR ──────► LOST ─────────────────► BEGUN ─────────► SUSPECT ────────────► PRIME
 *                   │                                       ▲   │  in a batch
 *                   └────────────── begun alone ────────────┘   └──────────────► BATCH
 *
 * A member without an identity does not name all that it begins. So all that it loses twice is a
 * suspect, and what it loses alone has failed at once. It names what comes singly, so its batch is
 * filled step by step. Several leases may belong to one process, so their messages get their last
 * attempts one after another.
 *
 * Members that follow JetStream's rules are different: each delivery counts, and their messages
 * wait for the deadline even when the member is gone. */
#ifndef LOGD_GROUP_SUSPECTS_H
#define LOGD_GROUP_SUSPECTS_H

#include "common/base/list.h"
#include "common/base/ranges.h"

struct group;
struct group_member;
struct group_page;

enum suspect_rank {
    RANK_CLEAR,
    RANK_LOST, /* from here on, libraries announce it */
    RANK_BEGUN,
    RANK_SUSPECT, /* they come one at a time; if that takes long, each page is twice as large */
    RANK_PRIME,   /* it has failed, and always comes alone */
    RANK_BATCH,   /* it has failed in a batch: waiting for it again would be of no use */
};

/* Part of struct group_member. */
struct group_suspicion {
    struct ranges *begun;      /* held messages that its program has announced; NULL: none */
    uint64_t alone_until_ms;   /* it holds suspects, and gets nothing else until then; 0: it may */
    uint64_t watched_until_ms; /* it fills a batch with suspects, and announces all until then */
    bool is_collecting; /* it has waited long enough, and gets suspects like other messages */
    bool is_stepping;   /* it has one more suspect for its batch, and gets the next when it asks */
    bool skips_steps;   /* it has not asked in time, so it gets whole pages */
    bool had_others;    /* it has lost some of its messages: the last one was not held alone */
    bool has_returned;  /* its program lives, and is another member by now */
    bool is_among_others; /* Extend.among_others; the caller sets this */
    bool is_reported;     /* its program has said that it fails; the caller sets this */
};

/* Part of struct group. It outlasts the rest of the leader's memory, because the only worker of a
 * group leaves with each crash. */
struct group_suspects {
    struct ranges *ranks; /* of unsettled messages that were lost; NULL: there are none */
    struct list losses;   /* those that can be undone, oldest first; only valid with `ranks` */
    size_t loss_count;
    uint64_t page_max;
    uint64_t single_until_ms; /* pages do not grow before this; 0: none came since the last loss */
    uint64_t waits_until_ms;  /* no member could take the next suspect; 0: it does not wait */
    uint64_t wake_ms;         /* no member's alone_until_ms is earlier; 0: there is none */
    uint64_t last_tries_ms;   /* until then, such last attempts are planned */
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

#endif
