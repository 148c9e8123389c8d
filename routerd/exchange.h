/* exchange: the subscriptions of each exchange. The index of an exchange finds the subscriptions
 * that match a topic. It returns their slots in the table. Each subscription is found once, even if
 * several of its matchers match. A *group* is a name with members. An exchange exists as long as it
 * has a subscription or a change that was not sent. @thread loop */
#ifndef ROUTERD_EXCHANGE_H
#define ROUTERD_EXCHANGE_H

#include "common/base/buf.h"
#include "common/base/list.h"

#include "routerd/table.h"

enum { MATCHERS_SIZE_MAX = UINT16_MAX };

struct home {
    /* A subscription belongs to a group or directly to an exchange. `struct group` and `struct
     * exchange` both begin with this struct. */
    struct exchange *exchange;
    bool is_group;
};

struct group {
    struct home home;
    bool is_sticky;
    uint16_t size;
    uint32_t touched; /* route.c: this group's index in the results of lookup number `mark` */
    uint64_t mark;    /* used by route.c: number of the newest lookup that found this group */
    uint64_t members;
    uint8_t name[];
};

struct exchange {
    struct home home;
    struct span namespace_;
    struct span name;
    struct matcher *index; /* see matcher.h; its holders are slots of the table */
    struct hash *groups;   /* groups by name; NULL: no group so far */
    uint64_t subscriptions;
    uint64_t matchers; /* number of matchers of all subscriptions */
    /* used by changes.c: */
    struct list of_changed;
    struct buf changed; /* collected `matchers` fields of RouteChange */
    uint32_t changed_count;
    bool is_changed_all;
    uint8_t key[];
};

/* Iterate over the matchers of a subscription: start with *at = 0; returns false at the end. */
bool subscription_next(const struct subscription *self, uint32_t *at, struct span *ret_matcher);
struct span subscription_exclusions(const struct subscription *self);
/* Returns the subscription's group, or NULL. */
struct group *subscription_group(const struct subscription *self);

struct exchanges_limits {
    uint64_t subscriptions_max; /* per exchange */
    uint64_t exchanges_max;
};

struct exchanges;
/* Borrows the table and the limits. */
struct exchanges *exchanges_new(struct table *table, const struct exchanges_limits *limits);
void exchanges_destroy(struct exchanges **self);

/* Returns the exchange, or NULL if there is none. */
struct exchange *exchanges_find(const struct exchanges *self, struct span namespace_,
                                struct span name);
/* Find or create an exchange. Both names have at most 255 bytes. Returns 0, ERR_QUOTA or
 * ERR_NO_MEMORY. */
int exchanges_make(struct exchanges *self, struct span namespace_, struct span name,
                   struct exchange **ret_exchange);
/* Free the exchange if it is not needed any more. */
void exchanges_trim(struct exchanges *self, struct exchange *exchange);

struct subscription_spec {
    uint64_t id;
    unsigned frontd;
    uint32_t generation;
    /* in the form of subscription.matchers: valid, at least one, at most MATCHERS_SIZE_MAX bytes */
    struct span matchers;
    struct span exclusions; /* have passed exclusions_are_sound */
    struct span group;      /* empty: none; at most 255 bytes */
    bool is_sticky;
    uint64_t exchange_max; /* limit of this exchange, in addition to `limits`; 0: none */
};

/* Add a subscription whose ID is not in the table. Returns 0; ERR_QUOTA: the exchange is full;
 * ERR_DIFFERS: other members of the group differ in `sticky`; ERR_NO_MEMORY. */
int exchange_subscribe(struct exchanges *self, struct exchange *exchange,
                       const struct subscription_spec *spec,
                       struct subscription **ret_subscription);
/* Remove a subscription here and from the table. Keeps the exchange: see exchanges_trim. */
void exchange_unsubscribe(struct exchanges *self, struct subscription *subscription);
/* Is the subscription equal to the spec, apart from the owner? */
bool exchange_is_same(const struct exchange *self, const struct subscription *subscription,
                      const struct subscription_spec *spec);

struct exchanges_counts {
    uint64_t exchanges, matchers, groups;
};
struct exchanges_counts exchanges_count(const struct exchanges *self);

#endif
