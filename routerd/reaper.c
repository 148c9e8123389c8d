/* reaper: removes dead subscriptions and names. A frontd that has gone may leave a million
 * subscriptions. They are dead at once, because its floor rises, and are removed little by
 * little. */
#include "routerd/router_private.h"

void router_unsubscribe(struct router *self, struct subscription *subscription)
{
    changes_put(self, subscription); /* keeps the exchange until the change is sent */
    exchange_unsubscribe(self->exchanges, subscription);
    self->counts.unsubscribed++;
    if (changes_are_many(&self->changes)) {
        changes_tell(self);
    }
}

void router_set_floor(struct router *self, struct frontd *frontd, uint32_t generation)
{
    self->floors[frontd->instance] = generation & TABLE_GENERATION_MASK;
}

bool reap_one(struct router *self)
{
    for (unsigned i = 0; i < self->frontd_count; i++) {
        struct subscription *dead = table_first_dead(self->table, i);
        if (dead != NULL) {
            router_unsubscribe(self, dead);
            return true;
        }
        if (names_reap(self->names, i)) {
            return true;
        }
    }
    return false;
}
