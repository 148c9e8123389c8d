/* pipeline: three stages of transactions with two workers each, and a publisher that feeds them.
 *
 *   raw ──keyed, filtered──► paid ──keyed──► split ──exclusive──► final
 *        (adminctl pipe)         (library) └► audit  (adminctl pipe)
 *
 * In the end, `audit` and `final` must have each matching record of `raw` exactly once, and the
 * records of each key in order. Call everything on the test's main thread. */
#ifndef TESTS_SYSTEM_LIB_PIPELINE_H
#define TESTS_SYSTEM_LIB_PIPELINE_H

#include "tests/system/lib/cluster.h"

#define PIPELINE_STREAMS "raw paid split audit final"

struct pipeline;

/* Create the streams and groups that are missing. The programs connect to the first three nodes.
 * The publisher waits `pause_ms` between two batches. */
struct pipeline *pipeline_start(struct cluster *cluster, uint64_t seed, unsigned pause_ms);
/* kill -9 a worker, and start it again on this node. */
void pipeline_kill_worker(struct pipeline *self, int node);
/* Wait until more records have arrived in `final`, as seen by this node. */
void pipeline_wait_for_progress(struct pipeline *self, int node);
/* Stop publishing, wait until all stages are done, and compare the streams. The first node must
 * work. Sets the pointer to NULL. */
void pipeline_finish(struct pipeline **self);

#endif
