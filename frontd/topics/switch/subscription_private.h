/* subscription_private: the inside of a subscription, shared by subscription.c (messages) and
 * subscriptions.c (life cycle, table, groups). */
#ifndef FRONTD_TOPICS_SWITCH_SUBSCRIPTION_PRIVATE_H
#define FRONTD_TOPICS_SWITCH_SUBSCRIPTION_PRIVATE_H

#include "common/base/chore.h"
#include "common/base/hash.h"
#include "common/base/wheel.h"

#include "frontd/conn/conn.h"
#include "frontd/session/session.h"
#include "frontd/topics/switch/health.h"
#include "frontd/topics/switch/sieve.h"
#include "frontd/topics/switch/subscription.h"
#include "frontd/topics/switch/subscription_queue.h"

enum subscription_state { SUBSCRIPTION_REGISTERING, SUBSCRIPTION_OPEN, SUBSCRIPTION_GONE };

/* What is left of the credit that the client granted. */
struct subscription_credit {
    uint64_t messages;
    uint64_t bytes;
};

/* An EsSubscribe that was not answered yet. */
struct subscription_pending {
    struct list of_pending; /* member of a list ordered by since_ms */
    struct subscription *subscription;
    uint64_t corr;
    uint64_t since_ms;
};

/* The members of one group on this frontd that have the same matchers, and so can take each
 * other's messages. */
struct member_group {
    struct span key; /* of exchange, matchers and name; stored after this struct */
    struct list members;
    struct exchange *exchange; /* the members own the references to it */
};

struct member {
    struct list of_group;
    struct member_group *group; /* NULL: a slow subscription with WAIT, which only has a load */
    struct subscription *subscription;
    struct member_load load;
    struct wheel_timer health_timer;
    enum member_state state;
    bool is_idle; /* the value that was last passed to switch_load_changed */
};

/* Idle subscriptions need only this, their texts and a slot; rarely used parts are allocated
 * separately. */
struct subscription {
    struct registration registration;
    /* member of the session's list, in which those with a queue come first */
    struct list of_session;
    struct session *session;
    struct subscription_queue *queue;     /* NULL: empty */
    struct subscription_credit *credit;   /* NULL: unlimited */
    struct subscription_pending *pending; /* NULL in state OPEN */
    struct member *member;                /* NULL: its load is not tracked */
    uint32_t number;
    uint32_t messages_max;
    uint32_t bytes_max;
    uint8_t policy; /* enum subscription_policy */
    uint8_t state;
    bool no_echo : 1;
    bool only_watches : 1;
    bool is_screened : 1;
    char texts[]; /* the texts of the matchers and the group */
};

/* NULL: no rule denies any of its topics. To save a pointer, it is found by its exclusions. */
static inline struct sieve *subscription_sieve(const struct subscription *self)
{
    return (struct sieve *) self->registration.exclusions;
}

struct subscription_slot {
    struct subscription *subscription; /* NULL: free */
    uint32_t uses;
    uint32_t next_free; /* index of the next free slot, plus 1 */
};

enum { SUBSCRIPTION_TOMBSTONES = 1024 };

/* A member that was removed. Other members of its group may take messages that are still on their
 * way to it. */
struct tombstone {
    uint64_t id; /* ID of the removed member; 0: this tombstone is unused */
    struct member_group *group;
};

struct subscriptions {
    struct frontd *frontd;
    struct subscription_queue_pool *pool;
    struct subscription_slot *slots;
    uint32_t slot_count;
    uint32_t first_free; /* index of the first free slot, plus 1; 0: none */
    uint64_t id_base;    /* the upper 16 bits of all ids */
    uint32_t generation_base;
    struct list pendings;
    struct wheel_timer pending_timer;
    struct hash *groups;          /* table of struct member_group */
    struct tombstone *tombstones; /* ring; NULL until needed */
    uint32_t next_tombstone;
    uint32_t sieve_count;
    uint32_t returnable_count; /* sessions that have a struct returnable */
    struct list orphans;       /* detached, but still registered; by `of_session` */
    struct chore orphans_chore;
    struct subscriptions_counts counts;
};

/* --- subscription.c --- */

/* Send queued messages, as far as there is room. */
void subscription_flush_all(struct subscription *self);
/* A member is leaving: give its queued messages to other members of its group. */
void subscription_pass_on_queue(struct subscription *self);
/* Drop queued messages and free the queue. */
void subscription_drop_queue(struct subscription *self);
/* Tell load.c if the member has become idle, or is not idle any more. */
void subscription_check_load(struct subscription *self);

/* --- subscriptions.c --- */

/* Give the subscription a `member`, unless it has one. */
void subscription_track_load(struct subscription *self);
/* Remove a subscription, and send the removal to routerds. */
void subscription_remove(struct subscription *self);

#endif
