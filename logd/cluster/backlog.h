/* backlog: whether data waits in the connection to another logd, as on a slow link.
 *
 * Two logds have two connections. Each sends its messages in the one that it has opened, and so do
 * its large replies. The way back through the other connection stays free. While there is a backlog,
 * copies of heartbeats, votes and answers take that way, so that nobody is taken for dead. The
 * originals stay in line, because the leader learns from their order what was lost. @thread loop */
#ifndef LOGD_CLUSTER_BACKLOG_H
#define LOGD_CLUSTER_BACKLOG_H

#include "common/bus/bus.h"
#include "common/raft/message.h"

/* Zeroed memory has no backlog. */
struct backlog {
    uint64_t link_id;
    uint64_t bytes;   /* sent in that session, and covered by an echo or not counted */
    uint64_t echo;    /* the request that follows the data; 0: none */
    uint64_t echo_ms; /* when it was sent */
    bool was_slow;    /* the previous one took long, and this one followed at once */
    struct loop *loop;
};

/* Call it at the end of each turn, after sending. `link`: the session that this logd has opened, or
 * NULL. `small_bytes`: how much of this turn's messages had no entries; they are no reason to send
 * more of their kind. */
void backlog_watch(struct backlog *self, struct loop *loop, struct bus_link *link,
                   uint64_t small_bytes);
bool backlog_exists(const struct backlog *self);
/* Call it before the memory goes. `bus` NULL: it is closed. */
void backlog_release(struct backlog *self, struct bus *bus);

/* Make the copy of a message that may overtake the backlog. Returns its size; 0: there is none. */
size_t backlog_copy(struct span message, uint8_t ret_copy[RAFT_HEADER_BYTES]);

#endif
