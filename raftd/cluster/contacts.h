/* contacts: to which other raftds this one connects. In a small cluster: to all. In a large one:
 *
 * - to the supernodes, and to the leader;
 * - the leader also to each node that has no session with it, because that node may know none of
 *   the present supernodes;
 * - without a leader, to more and more nodes. So it finds new addresses and supernodes, and
 *   `cluster status` and `cluster recover` reach every node.
 * @thread loop */
#ifndef RAFTD_CLUSTER_CONTACTS_H
#define RAFTD_CLUSTER_CONTACTS_H

#include <stdint.h>

#include "common/base/bits.h"
#include "common/bus/bus.h"

struct raftd;

/* Initialise it with zeros. */
struct contacts {
    bool has_leader;
    uint64_t since_ms; /* when that has changed */
    bool searches;     /* it connects to more and more nodes */
};

/* Connect and disconnect. Call it about four times a second. */
void contacts_look(struct contacts *self, struct raftd *raftd, const struct bits *voters,
                   uint64_t now_ms);
/* Add the nodes whose raftd has a session with this one. */
void contacts_linked(const struct bus *bus, struct bits *nodes);

#endif
