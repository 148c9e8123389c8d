/* packer: a Kafka producer whose batches are stored packed. It takes the four codecs and the nodes
 * in turn, and writes the history. The cluster needs cluster_add_kafka. */
#ifndef TESTS_SYSTEM_LIB_PACKER_H
#define TESTS_SYSTEM_LIB_PACKER_H

#include "tests/system/lib/cluster.h"
#include "tests/system/lib/history.h"

struct packer;

/* Returns when the first node has stored a packed batch of each codec. */
struct packer *packer_start(struct cluster *cluster, const char *stream, struct history *history);
/* Ends with a batch through each node, so no earlier one is on its way. Sets the pointer to NULL. */
void packer_stop(struct packer **self);

#endif
