/* times: replicas tell each other their stream's time (logd/records/log_clock.h), in the meta of
 * Raft's messages. So a stream that sleeps sends nothing for it. @thread loop */
#ifndef LOGD_CLUSTER_TIMES_H
#define LOGD_CLUSTER_TIMES_H

#include "common/base/buf.h"
#include "common/raft/message.h"

struct logd;

enum { TIMES_MAX = 64 };

/* The replicas on one other node that are to be told. */
struct times {
    struct times_replica {
        uint64_t log_group;
        uint32_t incarnation;
    } replicas[TIMES_MAX];
    unsigned count;
};

/* Does the time go with this message? */
bool times_go_with(const struct raft_message *message);
/* Add the message's receiver. There must be room. */
void times_add(struct times *self, const struct raft_message *message);
/* Append the present times to a LogRaft, and forget the replicas. */
void times_write(struct times *self, const struct logd *logd, struct buf *meta);
/* Take the times in a LogRaft. Call it before the messages are handled. */
void times_receive(const struct logd *logd, uint32_t node, struct span meta);

#endif
