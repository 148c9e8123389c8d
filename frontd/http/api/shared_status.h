/* shared_status: the state of the cluster, for the monitoring ports of other protocols. raftd asks
 * all nodes for it, so all calls of a port share one answer. */
#ifndef FRONTD_HTTP_API_SHARED_STATUS_H
#define FRONTD_HTTP_API_SHARED_STATUS_H

#include "frontd/base/frontd.h"

struct shared_status {
    struct frontd *frontd;
    struct buf answer; /* the latest ClusterOk; empty: raftd has not answered */
    uint64_t asked_ms;
    bool is_asking;
};

struct shared_status *shared_status_new(struct frontd *frontd, struct owner *owner);
/* Ask raftd, unless that has just been done. */
void shared_status_ask(struct shared_status *self);

#endif
