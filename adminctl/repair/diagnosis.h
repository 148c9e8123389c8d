/* diagnosis: decides from the reports of all nodes whether a stream needs a repair, and with which
 * replica it continues. Pure. */
#ifndef ADMINCTL_REPAIR_DIAGNOSIS_H
#define ADMINCTL_REPAIR_DIAGNOSIS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/wire/repair.pb-c.h"

/* A node of the cluster. */
struct node_answer {
    uint32_t node;
    bool answers;
    const Railgun__ReplicaReport *report; /* NULL, or the state NONE: it has no replica */
};

struct diagnosis {
    const Railgun__CatalogStream *stream; /* NULL: the catalogue has lost it */
    const struct node_answer *nodes;
    size_t count;
    bool is_on_hold; /* the catalogue was just recovered */
};

enum diagnosis_verdict {
    DIAGNOSIS_HAVE_MAJORITY, /* nothing is to be done */
    DIAGNOSIS_CHOSEN,
    DIAGNOSIS_SILENT,     /* `node` may have a replica, but does not answer */
    DIAGNOSIS_DAMAGED,    /* only a damaged replica on `node` may have records */
    DIAGNOSIS_CORRUPT,    /* the best replica, on `node`, cannot read records that `other` can */
    DIAGNOSIS_DELETED,    /* `node` has deleted the stream for good */
    DIAGNOSIS_NO_REPLICA, /* the node that the operator chose has none, but `node` has */
    DIAGNOSIS_NO_NODE,    /* that node is not in the cluster; or no node answers */
};

struct diagnosis_choice {
    enum diagnosis_verdict verdict;
    uint32_t node;
    uint32_t other;
    /* the rest is for DIAGNOSIS_CHOSEN */
    const struct node_answer *survivor;
    const Railgun__ReplicaReport *report; /* NULL: the stream begins without a replica */
    uint32_t incarnation;                 /* higher than all that are known */
    uint64_t term;
    uint32_t count; /* of its repairs, with this one */
};

/* `from`: the node that the operator chose; 0: none. */
struct diagnosis_choice diagnosis_choose(const struct diagnosis *self, uint32_t from);

/* The node with the newest log among the replicas that take part in their group; NULL: none. */
const struct node_answer *diagnosis_newest(const struct diagnosis *self);

/* How many records of this replica cannot be read? */
uint64_t diagnosis_corrupt(const Railgun__ReplicaReport *report);

/* Does this report describe a replica, even a damaged one? Accepts NULL. */
bool diagnosis_is_replica(const Railgun__ReplicaReport *report);

#endif
