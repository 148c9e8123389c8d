/* empty: what the catalogue remembers of a group without members.
 *
 * Its roster stays, with the kind and the last generation, so that the next members begin above
 * that. Even DeleteGroups leaves the generation. A roster is removed when its group has no offsets
 * and has long been empty. Before that, the namespace's own roster must reach its generation.
 * Groups without a roster begin above that one. */
#ifndef FRONTD_KAFKA_GROUPS_EMPTY_H
#define FRONTD_KAFKA_GROUPS_EMPTY_H

#include "common/base/buf.h"

struct frontd;
struct roster;

enum { EMPTY_RECENT_MS = 10 * 60 * 1000 }; /* Kafka looks so often for groups that it can remove */

struct empty_group {
    int32_t generation; /* the last member's leave has begun it */
    struct span type;   /* of its protocol; valid until the catalogue changes */
    bool is_incremental;
    bool is_known;  /* it has a roster, and is not deleted */
    bool is_recent; /* so it exists even without offsets */
};

struct empty_group empty_find(const struct frontd *frontd, struct span namespace_,
                              struct span native);
/* Remove some of the rosters that are no longer needed. Call it now and then. */
void empty_sweep(struct frontd *frontd);

#endif
