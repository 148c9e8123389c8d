/* forward: stores a batch that logd has made in another stream, on this node or on the one that
 * leads it. The batch has dead letters (BUS_LOG_BURY), or outputs of transactions
 * (BUS_LOG_FORWARD). Either may be sent again after any error: the target stores it only once.
 * @thread loop */
#ifndef LOGD_CONSUMERS_FORWARD_H
#define LOGD_CONSUMERS_FORWARD_H

#include "common/bus/bus.h"
#include "logd/base/request.h"

struct remote_stream;
struct forwarder;
struct logd;
struct stream;

struct forwarder *forwarder_new(struct logd *logd);

/* A stream: the replica here if that leads, else what is known of the others. Both are NULL if
 * there is no such stream, or if it is deleted. */
struct forward_target {
    struct stream *here;
    struct remote_stream *away;
};
struct forward_target forward_find(const struct forwarder *self, uint64_t log_group);
/* The same for a name in the namespace of `from`. *log_group is tried first, and updated. */
struct forward_target forward_find_named(const struct stream *from, struct span name,
                                         uint64_t *log_group);
/* Empty if there is no such stream. */
struct span forward_path(struct forward_target target);

/* `meta` and `body` are those of the reply (bus.proto), if `error` is 0. */
typedef void forward_done_fn(void *ud, int error, struct span meta, struct span body);
/* `done` is called once, maybe inside this call, unless the process ends first. Takes `ud`, and
 * frees it with mem_free afterwards. */
void forward_send(struct forwarder *self, struct forward_target target,
                  const struct bus_outgoing *request, forward_done_fn *done, void *ud);

/* Handle such a request of another node. */
void forward_answer(const struct request *request);

#endif
