/* rosters: a table of CatalogRoster messages, as raftd and each frontd keep it. A roster has the
 * members of one Kafka group; frontd/kafka/groups/handover.h has the rules. */
#ifndef COMMON_WIRE_ROSTERS_H
#define COMMON_WIRE_ROSTERS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/hash.h"

struct roster {
    struct buf message;
    struct span key; /* the group's path, see name_path */
    uint64_t version;
    uint32_t node;     /* 0: the group is empty */
    uint64_t snapshot; /* the last one that contained it */
};

struct rosters {
    struct hash *by_key; /* others may read it */
    size_t bytes;
};

static inline bool roster_has_members(const struct roster *roster)
{
    return roster != NULL && roster->node != 0;
}

void rosters_release(struct rosters *self);
/* Does this change replace the present version of its roster? */
bool rosters_accept(const struct rosters *self, struct span change);
/* Store a roster, or remove it if the change has no version. */
void rosters_put(struct rosters *self, struct span change, uint64_t snapshot);
/* Remove the rosters that this snapshot did not contain. `on_change` may be NULL. */
void rosters_sweep(struct rosters *self, uint64_t snapshot,
                   void (*on_change)(void *ud, struct span change), void *ud);

#endif
