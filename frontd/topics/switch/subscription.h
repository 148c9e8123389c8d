/* subscription: a subscriber of ephemeral messages: one channel of a client's connection. Sends
 * messages at once if the connection is fast enough. Otherwise it queues them up to a limit, drops
 * some by its policy, and tells the client.
 *
 *   REGISTERING ──► OPEN ──► GONE
 *        └────────────────────▲
 * REGISTERING  routerds are being told; the client waits for EsSubscribeOk, and messages are queued
 * OPEN         confirmed
 * GONE         removed; the memory is freed at once
 *
 * An exchange counts each (message, subscription) pair once as matched, and then as queued,
 * delivered (written to the connection's output) or dropped. What is still queued when a
 * subscription ends counts as dropped. @thread loop */
#ifndef FRONTD_TOPICS_SWITCH_SUBSCRIPTION_H
#define FRONTD_TOPICS_SWITCH_SUBSCRIPTION_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/base/payload.h"
#include "common/base/span.h"

#include "common/run/owner.h"
#include "frontd/base/frontd.h"
#include "frontd/topics/routers/routers.h"

struct responses;
struct subscription;
struct subscriptions;

/* Tells frontd/topics/responses what happens to messages that are requests (responses.h). */
struct request_events {
    void (*on_delivered)(struct responses *responses, struct session *responder, unsigned origin,
                         uint64_t request, uint32_t timeout_ms, uint64_t member);
    void (*on_chosen)(struct responses *responses, uint64_t request, uint64_t member);
    void (*on_undelivered)(struct responses *responses, unsigned origin, uint64_t request);
    void (*on_forwarded)(struct responses *responses, uint64_t request, unsigned neighbour,
                         uint32_t receivers);
};

/* The owner must end after the sessions. */
struct subscriptions *subscriptions_new(struct owner *owner, struct frontd *frontd);

/* What EsSubscribe asks for, checked. */
struct subscription_options {
    uint32_t number; /* channel number */
    uint64_t corr;   /* the `corr` of EsSubscribe */
    struct span
        matchers;      /* encoded `matchers` fields of RouteSubscription, in normal form; copied */
    struct span group; /* copied */
    bool sticky_by_key;
    bool prefer_near;
    bool is_screened;    /* see screen.h */
    struct sieve *sieve; /* taken; see sieve.h */
    bool no_echo;
    bool only_watches;
    unsigned policy; /* enum subscription_policy */
    uint32_t messages_max;
    uint32_t bytes_max;
    bool needs_credit;
    uint64_t credit_messages;
    uint64_t credit_bytes;
};
/* Open a subscription. The client is answered when routerds have confirmed it, or with NO_QUORUM
 * after the request timeout. Takes over the caller's reference of the exchange. */
void subscription_open(struct session *session, struct exchange *exchange,
                       const struct subscription_options *options);

/* Find a subscription by the id in routes, without a search. Returns NULL if it is gone. */
struct subscription *subscriptions_find(const struct subscriptions *self, uint64_t id);
struct subscription *session_find_subscription(const struct session *session, uint32_t number);

uint64_t subscription_id(const struct subscription *self);

/* A run of `count` whole messages, encoded as `messages` fields. */
struct run {
    struct span messages;
    uint32_t count;
    struct payload *owner; /* holds `messages` */
    struct payload *copy;  /* a copy of all `messages`; made when needed, released by run_release */
    /* if the run is a request: its number at the frontd `origin`, for request_events; else 0 */
    uint64_t request;
    unsigned origin; /* the frontd that sent the messages; ROUTE_LOCAL: this one */
    uint32_t timeout_ms;
    uint32_t detours;          /* so many members have not taken it (reroute.h) */
    uint64_t refused_by;       /* the last of them, if this frontd knows it; else 0 */
    bool is_barred;            /* that one may not get it, so the limit of detours is higher */
    struct session *publisher; /* NULL: not on this frontd, or not known any more */
    bool is_shared;            /* the run goes to several subscriptions, which may share the copy */
    const uint8_t *last;       /* start of the last message; NULL: not known yet */
};
void run_release(struct run *run);
/* Returns the first message of *rest as a run of its own, which must be released. */
struct run run_take_one(const struct run *run, struct span *rest);
/* May the subscriber get the first of these messages? */
bool subscription_may_get(const struct subscription *self, struct span messages);
/* Like run_take_one, for the first messages that the subscriber may get, or the first that it may
 * not get. `is_barred` of the result tells which. */
struct run subscription_sort_out(const struct subscription *self, const struct run *run,
                                 struct span *rest);
/* Give a run to a subscription without a group. Returns how many of its messages were sent or
 * queued; 0 for a request to a subscriber that only watches. Dropped messages are counted here,
 * including older ones that were dropped to make room. */
uint32_t subscription_offer(struct subscription *self, struct run *run);
/* Give a run to a member of a group. The member takes messages from the front, as far as it has
 * credit and room. Returns how many. The caller counts those that nobody takes. Only with the
 * policy CONFLATE may older messages be dropped. */
uint32_t subscription_take(struct subscription *self, struct run *run);
/* Can this member take one more message of its group now? */
bool subscription_has_credit(const struct subscription *self);
/* Can this member take messages? Other frontds are told the answer, also while the member is
 * REGISTERING, so that they know it by the time the member is OPEN. */
bool subscription_is_willing(const struct subscription *self);
/* Returns the size of the messages in the subscription's queue and in the connection's output. */
uint64_t subscription_queued_bytes(const struct subscription *self);

/* The session's output has room again, or the client has granted more credit. */
void subscriptions_session_room(struct session *session);
void subscription_grant(struct subscription *self, uint64_t messages, uint64_t bytes);
/* The client cancels. An EsSubscribe without an answer ends with RS_CANCELLED. */
void subscription_cancel(struct subscription *self);
/* The connection is closed: remove its subscriptions. */
void subscriptions_session_closed(struct session *session);
/* If a closed session had very many, a chore unregisters them. Finish it before the routers end. */
void subscriptions_free_orphans(struct subscriptions *self);
/* The session has other rights: end the subscriptions that they do not allow, and give the others
 * new sieves. Messages that are queued for these stay. */
void subscriptions_check_rights(struct session *session);
/* Does the session listen to an inbox that another user has reserved? */
bool subscriptions_use_reserved_inbox(const struct session *session);
/* The exchange was deleted: end its subscriptions with Cancel and this error. */
void subscriptions_exchange_gone(struct subscriptions *self, struct exchange *exchange, int error);

/* Callbacks for struct routers_events. */
void subscriptions_on_confirmed(void *subscriptions, struct registration *registration);
void subscriptions_on_cut(void *subscriptions, uint32_t node, bool is_cut);
void subscriptions_on_rejected(void *subscriptions, struct registration *registration, int error,
                               struct span detail);

struct subscriptions_counts {
    uint64_t count, queued_messages, queued_bytes, dropped;
    uint64_t memory_bytes; /* memory of all queues; shared copies count once */
};
struct subscriptions_counts subscriptions_count(const struct subscriptions *self);

/* --- for switch.c: local members of groups --- */

/* The load of a member, as other frontds know it (load.c). */
struct member_load {
    struct list of_changed;
    /* linked while other frontds think that the member is busy */
    struct list of_told;
    uint64_t told_queued;
    bool told_credit;
    uint8_t told_state; /* enum member_state */
};
struct member_load *subscription_load(struct subscription *self); /* NULL: not in a group */
struct subscription *subscription_of_load(struct member_load *load);
/* Is the queue of this member empty, and does it have credit? */
bool subscription_is_idle(const struct subscription *self);
/* Let reroute.h pass on what this member does not take. */
void subscription_allow_reroute(const struct subscription *self);
/* Find another member with credit in the group of member `id`, which may have left recently. Each
 * call returns the next one in turn. Returns NULL if there is none. */
struct subscription *subscriptions_other_member(struct subscriptions *self, uint64_t id);
/* The exchange of the group of member `id`, or NULL if it is no longer known. */
struct exchange *subscriptions_exchange_of(const struct subscriptions *self, uint64_t id);

#endif
