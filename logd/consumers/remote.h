/* remote: streams that have replicas on other nodes, and requests to the one that leads. Dead
 * letters and outputs of streams on this node may go there. @thread loop */
#ifndef LOGD_CONSUMERS_REMOTE_H
#define LOGD_CONSUMERS_REMOTE_H

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/base/uuid.h"
#include "common/bus/bus.h"
#include "logd/base/request.h"

struct logd;

enum { REMOTE_NODES_MAX = 18 }; /* its first, present and next replicas */

struct remote_stream {
    uint64_t log_group;
    struct uuid id;
    struct buf path; /* its path in the catalogue (common/base/name.h) */
    bool is_deleted; /* but it can be undeleted */
    uint64_t deleted_us;
    uint32_t nodes[REMOTE_NODES_MAX]; /* others with replicas; the first one is asked first */
    unsigned node_count;
    uint32_t via;          /* the node that has passed the last request on with success; 0: none */
    uint64_t first_offset; /* the records below it are known to be gone */
};

struct remote_streams;

struct remote_streams *remote_streams_new(struct logd *logd);

/* The catalogue has this stream. `told` is its CatalogStream, `own` is this node. */
void remote_put(struct remote_streams *self, uint64_t log_group, struct span path, struct span told,
                uint32_t own);
/* The stream is deleted for good, or this node has its only replica. */
void remote_remove(struct remote_streams *self, uint64_t log_group);
/* Remove all streams whose log group is not in this table. */
void remote_keep(struct remote_streams *self, const struct hash64 *log_groups);

/* Return NULL if there is no such stream, or if it is deleted. */
struct remote_stream *remote_find(const struct remote_streams *self, uint64_t log_group);
struct remote_stream *remote_find_path(const struct remote_streams *self, struct span path);

/* These also find deleted streams that can be undeleted. */
const struct remote_stream *remote_find_any(const struct remote_streams *self, uint64_t log_group);
/* The first stream above this log group that has this path, or is a relative of `id`; or NULL. */
const struct remote_stream *remote_next(const struct remote_streams *self, struct span path,
                                        const struct uuid *id, uint64_t log_group);
/* For WALK_EACH. */
const struct remote_stream *remote_walk(const struct remote_streams *self, size_t *cursor);
bool remote_has_id(const struct remote_streams *self, const struct uuid *id);

/* Send a request to the replica that leads the stream; through other nodes if a link is cut. `done`
 * is called once, maybe inside this call: with BUS_FAILED if no replica could be asked. */
void remote_ask(struct remote_streams *self, const struct remote_stream *stream,
                const struct bus_outgoing *request, bus_done_fn *done, void *ud);
/* Handle BUS_LOG_PASS from the logd of another node. */
void remote_pass(const struct request *request);

#endif
