/* away: members outlast their servers. A member that loses its frontd or its leader is *away*: it
 * keeps its messages for some seconds, and its consumer returns to it with a random *token*.
 *
 *                 its frontd is lost, or stops            its time is over
 *     attached ──────────────────────────────────► away ──────────────────► gone, without a failure
 *         ▲                                        │  ▲
 *         └──────── Comeback with the token ───────┘  └── a new leader finds its Holder in the log
 *
 * A member gets its first message only when its Holder is in the log, so every new leader knows it.
 * What it holds is logged a little later. So a new leader first *gathers* the members: it delivers
 * nothing until all have said what they hold, or a short time is over. Leases have Holders, too.
 * A seek ends all tokens, so that no earlier acknowledgement counts after it. */
#ifndef LOGD_CONSUMERS_AWAY_H
#define LOGD_CONSUMERS_AWAY_H

#include "common/base/list.h"
#include "common/wire/client.view.h"

struct groups;
struct hosted;
struct member;

/* Part of struct groups. */
struct aways {
    struct hash64 *by_token;        /* the members that have a token; NULL: there was none yet */
    struct list members;            /* those that are away */
    uint64_t look_at_ms;            /* the next look at all members is not before this */
    uint64_t seek_matters_until_ms; /* a returning consumer may have missed a seek */
    bool is_restored;               /* this leader has made members of the Holders */
};

/* Part of struct member. */
struct away {
    struct list node;
    uint32_t return_ms; /* how long it may be away */
    uint64_t frontd;    /* the epoch of the frontd that attached it last */
    uint64_t since_ms;
    uint64_t unsure_end;   /* as in struct group_return */
    bool is_awaited;       /* its group delivers nothing */
    bool is_brief;         /* it may be away only while its frontd reconnects */
    bool follows_drain;    /* it goes away when the time for its drain is over */
    bool takes_lease;      /* it needs no Holder before that of its lease */
    bool may_get_messages; /* its Holder is in the log, or it does not wait for that */
    uint64_t noted;        /* the token or lease of its Holder; 0: it has none */
    uint64_t noted_taken;  /* two sums that show whether the Holder is out of date */
    uint64_t noted_kept;
};

/* Call it before a leader uses members or leases. Only the first call does something. */
void aways_restore(struct groups *self);
/* Consumers could not return until now: their time begins again. */
void aways_prolong(struct groups *self);
/* Note the changed Holders, and remove members whose time is over. Returns when to call again. */
uint64_t aways_turn(struct groups *self, uint64_t now_ms);
/* The group's position was set: tell its members, and give them new tokens. */
void aways_tell_seek(struct groups *self, struct hosted *hosted);

/* Replace the member's token. With `return_ms` 0, or if it cannot return, it gets none. */
void away_set_token(struct member *member, uint32_t return_ms);
/* Add the member's Holder to its group's changes now. */
void away_note(struct member *member);
/* The same if it has none yet, and should have one. */
void away_note_first(struct member *member);
/* Call it before a delivery. If it returns true, the member gets nothing until its Holder is in
 * the log. Before a redelivery, its whole group waits. */
bool away_awaits_holder(struct member *member, bool is_redelivery);
/* Set share.awaits_log until all that was accepted so far is applied. The member has a token. */
void away_await_log(struct member *member);
/* That wait is over, also if the log has no room. */
void aways_log_applied(struct groups *self, uint64_t token);
/* The member has lost its server. If it has nothing to return for, it is destroyed. */
void away_begin(struct member *member);
/* Returns the member to which this consumer returns, without a link; NULL: it needs a new one. */
struct member *away_return(struct groups *self, struct hosted *hosted,
                           const struct comeback_view *comeback, bool is_transactional);
/* Is this new member as good as the one to which its consumer wanted to return? */
bool away_has_lost_nothing(const struct member *member, const struct comeback_view *comeback);
/* frontd repeats an attach whose answer it has missed. Destroy the member that the earlier attempt
 * has made: nobody knows its token. `token` is the one that the consumer knows. */
void aways_drop_unknown(struct groups *self, uint64_t frontd, uint64_t consumer, uint64_t token);
/* frontd has missed the answer that granted a lease, and attaches the consumer again. The lease has
 * the number of the token: turn it back into a member that is away. */
void aways_undo_lease(struct groups *self, const struct hosted *hosted, uint64_t token,
                      uint32_t return_ms);
/* The member is about to leave its group. */
void away_forget(struct member *member);

#endif
