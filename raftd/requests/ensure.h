/* ensure: the leader's steps for one Ensure, whether it comes alone or with others. Functions that
 * return an error append its reason to `problem`. */
#ifndef RAFTD_REQUESTS_ENSURE_H
#define RAFTD_REQUESTS_ENSURE_H

#include "raftd/requests/handle.h"

/* The first replicas of a new stream, as in catalog_stream. Without founders, it is on node 1. */
struct founding {
    struct catalog_replicas founders;
    bool grows;
};

/* A command, with the memory that it points to. */
struct ensure_command {
    Railgun__CatalogCommand message;
    struct uuid fresh;
    struct uuid fresh_dlq;
    struct catalog_replica_messages founders;
};

/* Read the request, and check its values. If it returns 0, release *ret_request. */
int handle_ensure_read(struct raftd *self, Railgun__CatalogEnsure *ensure,
                       struct ensure_request *ret_request, struct buf *problem);
/* Must the request go into the log, if this is the decision now? */
bool handle_ensure_may_change(const struct raftd *self, const struct ensure_request *request,
                              const struct ensure_decision *decision);
/* If so: check that the cluster admits it, and choose nodes for the stream that it may create. */
int handle_ensure_prepare(struct raftd *self, const struct ensure_request *request,
                          const struct ensure_decision *decision, struct founding *ret_founding,
                          struct buf *problem);
/* The command borrows `ensure` and `founding`. */
void handle_ensure_command(Railgun__CatalogEnsure *ensure, struct founding *founding,
                           struct ensure_command *ret_command);

#endif
