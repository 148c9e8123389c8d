/* machine: lets the disk and the clock of a node fail. Each node gets a disk of its own, in memory,
 * and its daemons are started with tests/machine/daemon.c. Needs root. */
#ifndef TESTS_SYSTEM_LIB_MACHINE_H
#define TESTS_SYSTEM_LIB_MACHINE_H

#include <stdbool.h>
#include <stdint.h>

struct cluster;

/* Call it after cluster_open and before the nodes start. Returns false, and says why, if this
 * machine does not allow it. */
bool machines_open(const struct cluster *cluster);
/* From now on, the node's disk takes no more data. `is_full` false: it has space again. */
void machine_fill_disk(const struct cluster *cluster, int node, bool is_full);
/* From now on, each sync of this node takes so much longer. */
void machine_slow_disk(const struct cluster *cluster, int node, int64_t sync_ms);
/* Set the wall clock of this node to the right time plus so many seconds. */
void machine_set_clock(const struct cluster *cluster, int node, int64_t seconds);
/* Let time pass at once: all clocks of this node are so far ahead. */
void machine_skip(const struct cluster *cluster, int node, int64_t seconds);

#endif
