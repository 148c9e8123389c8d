/* machines: which nodes of a cluster run on the same machine. Such nodes are *siblings*. */
#ifndef COMMON_WIRE_MACHINES_H
#define COMMON_WIRE_MACHINES_H

#include "common/wire/cluster.h"

/* Returns how many machines there are: at least 1, also if the table is NULL.
 *
 * `ret_machines`, unless NULL, gets a number for each node of the table: 0 if the node names no
 * machine, else 1 plus the index of the first node that names the same one. */
size_t cluster_machines(const struct cluster_table *table, uint16_t *ret_machines);

/* The index of the first node on the machine of the node with this index and number. */
static inline size_t cluster_machine_index(size_t index, uint16_t machine)
{
    return machine != 0 ? machine - 1U : index;
}

#endif
