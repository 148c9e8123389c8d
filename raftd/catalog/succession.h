/* succession: the rules for a node that joins at the address of a member that is down.
 *
 * The join marks that member as *replaced*. Its *successor* is the node at the same address that
 * has no mark. While the member is down and its successor is up, the member counts as dead: the
 * usual repair gives its vote and its replicas to the successor, and then removes it. So the mark
 * only skips the wait for repair_after, and discards nothing. A member that is up is never dead.
 *
 * Only a join begins this. Members that merely swap their addresses replace nobody. */
#ifndef RAFTD_CATALOG_SUCCESSION_H
#define RAFTD_CATALOG_SUCCESSION_H

#include "common/replica/voters.h"
#include "raftd/catalog/catalog.h"

enum { SUCCESSION_MARKS_MAX = 16 };

/* Changes of marks, for one command of the catalogue. */
struct succession_marks {
    struct {
        uint32_t node;
        uint32_t down_s; /* as from cluster_down_pack */
    } items[SUCCESSION_MARKS_MAX];
    size_t count;
};

/* Is the raftd of this node running and connected? */
typedef bool succession_up_fn(void *ud, uint32_t node);

/* Mark the members at the address of a node that wants to join. Returns false if one of them is up:
 * then the node must not join. */
bool succession_join(const struct cluster_table *table, const struct cluster_node *joiner,
                     succession_up_fn *is_up, void *ud, struct succession_marks *ret_marks);
/* If a replaced member is up again, and its successor is not, the old disk has taken the place of
 * the new one. Then the mark passes to the successor. While both run, nothing changes. */
void succession_review(const struct cluster_table *table, succession_up_fn *is_up, void *ud,
                       struct succession_marks *ret_marks);

/* The successor of this node. Returns NULL if the node is not replaced, or has none. */
const struct cluster_node *succession_successor(const struct cluster_table *table,
                                                const struct cluster_node *node);
/* Returns a member whose vote or replicas `node` has yet to take over; 0: there is none. `voters`
 * are those of the catalogue. */
uint32_t succession_awaited(const struct catalog *catalog, const struct replica_voters *voters,
                            const struct cluster_node *node);

#endif
