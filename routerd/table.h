/* table: all subscriptions of all frontds: small records in slots, found by ID, and in a list for
 * each frontd, oldest first.
 *
 * Generations: each session of a frontd is a new generation. A subscription that is registered
 * again moves to the end of the list with the new generation. Subscriptions before the frontd's
 * floor are dead: they are ignored at once, and removed little by little from the front of the
 * list. @thread loop */
#ifndef ROUTERD_TABLE_H
#define ROUTERD_TABLE_H

#include <stdbool.h>
#include <stdint.h>

struct home; /* defined in exchange.h */

enum {
    TABLE_FRONTD_BITS = 14,
    TABLE_FRONTDS_MAX = 1 << TABLE_FRONTD_BITS,
    TABLE_GENERATION_MASK = (1 << (32 - TABLE_FRONTD_BITS)) - 1,
};
#define TABLE_NONE UINT32_MAX

struct subscription {
    uint64_t id;
    uint8_t *matchers; /* for each matcher: its size in one byte, then its text */
    struct home *home; /* the group of the subscription, or its exchange */
    uint32_t next;     /* next in the list of its frontd; for a free slot: the next free one */
    uint32_t previous;
    uint32_t owner;          /* generation << TABLE_FRONTD_BITS | frontd */
    uint16_t matcher_size;   /* size of all matchers */
    uint16_t exclusion_size; /* of the exclusions, which are stored after the matchers */
};

static inline unsigned subscription_frontd(const struct subscription *self)
{
    return self->owner & (TABLE_FRONTDS_MAX - 1);
}

static inline uint32_t subscription_generation(const struct subscription *self)
{
    return self->owner >> TABLE_FRONTD_BITS;
}

/* Is generation `a` before `b`? The numbers wrap around. */
static inline bool generation_is_before(uint32_t a, uint32_t b)
{
    uint32_t distance = (b - a) & TABLE_GENERATION_MASK;
    return distance != 0 && distance < (TABLE_GENERATION_MASK >> 1);
}

struct table;
/* `floors`: for each frontd the first generation that is not dead; borrowed. */
struct table *table_new(const uint32_t *floors);
void table_destroy(struct table **self);

/* Add a subscription with a new ID. Returns NULL if there is no memory. Pointers to subscriptions
 * stay valid until they are removed. */
struct subscription *table_add(struct table *self, uint64_t id, unsigned frontd,
                               uint32_t generation);
void table_remove(struct table *self, struct subscription *subscription);
struct subscription *table_find(const struct table *self, uint64_t id);
struct subscription *table_at(const struct table *self, uint32_t slot);
uint32_t table_slot(const struct table *self, const struct subscription *subscription);
/* The subscription was registered again. */
void table_refresh(struct table *self, struct subscription *subscription, uint32_t generation);

bool table_is_dead(const struct table *self, const struct subscription *subscription);
/* The first subscription in this frontd's list, if it is dead; else NULL. */
struct subscription *table_first_dead(const struct table *self, unsigned frontd);
uint64_t table_count(const struct table *self);
/* Call this function for each subscription. It must not add or remove any. */
void table_each(struct table *self, void (*call)(struct subscription *subscription));
/* Is everything consistent? Slow, for tests. */
bool table_invariant(const struct table *self);

#endif
