/* spare: can the cluster go on without a node? Only replicas that are caught up count, and only on
 * nodes that are not drained, because those are about to stop. Reads no clock, and sends
 * nothing. */
#ifndef RAFTD_HEALTH_SPARE_H
#define RAFTD_HEALTH_SPARE_H

#include "raftd/catalog/catalog.h"
#include "raftd/health/reports.h"

enum spare {
    SPARE_YES,
    SPARE_SOON, /* when replicas have caught up */
    SPARE_NO,
};

/* Would the catalogue and each stream with several replicas keep a majority? If not, appends why,
 * for people. `for_good`: streams that can be undeleted count, too. */
enum spare spare_node(const struct catalog *catalog, const struct reports *reports, uint32_t node,
                      bool for_good, struct buf *reason);

/* Can nobody use this stream while the node is down? Also true for its only replica. */
bool spare_is_needed(const struct reports *reports, const struct catalog_stream *stream,
                     uint32_t node);

#endif
