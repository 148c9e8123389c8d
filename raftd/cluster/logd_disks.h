/* logd_disks: which disk this node's logd had when each stream was created. The catalogue does not
 * say that of streams that began with one replica on node 1. A logd with an empty disk could not
 * tell such a stream from a new one, and would begin it again with offset 1. The list is in
 * DATA_DIR/logd-disks. */
#ifndef RAFTD_CLUSTER_LOGD_DISKS_H
#define RAFTD_CLUSTER_LOGD_DISKS_H

#include "raftd/catalog/catalog.h"

/* Call it for each watch that is accepted. Returns the list for the answer (free it with
 * scan_free), or NULL if the watcher is no logd. */
Railgun__LogdDisks *logd_disks_note(const char *data_dir, const struct catalog *catalog,
                                    const Railgun__CatalogWatch *watch);

#endif
