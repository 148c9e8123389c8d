/* replicas: see the header. The catalogue names the replicas, and the stream's leader says which
 * have caught up. Must never ask another daemon: clients need Metadata most while one hangs. */
#include "frontd/kafka/replicas.h"

#include "common/raft/members.h"
#include "common/wire/catalog.view.h"

#include "frontd/kafka/brokers.h"
#include "frontd/kafka/epochs.h"
#include "frontd/stream/leaders.h"
#include "frontd/stream/to_logd.h"

/* The first three flags are of a node, the others of a replica. */
enum {
    IS_BROKER = 1 << 0,
    HAS_NO_GATEWAY = 1 << 1,
    LOGD_IS_DOWN = 1 << 2,
    IS_SHOWN = 1 << 3,
    IS_IN_SYNC = 1 << 4,
    IS_OFFLINE = 1 << 5,
};

enum { NODES_MAX = 2 * RAFT_MEMBERS_MAX }; /* during a move, the old and the new ones */

struct replicas {
    int64_t nodes[NODES_MAX];
    unsigned flags[NODES_MAX];
    size_t count;
};

static unsigned state_of(const struct hash64 *states, uint64_t node)
{
    return (unsigned) (uintptr_t) hash64_get(states, node);
}

static void state_add(struct hash64 *states, uint64_t node, uintptr_t flag)
{
    (void) hash64_put(states, node, (void *) (state_of(states, node) | flag)); /* no pointer */
}

struct hash64 *kafka_node_states(struct kafka_call *call)
{
    const struct frontd *frontd = call->frontd;
    struct hash64 *states = hash64_new();
    size_t count = 0;
    const struct kafka_broker *brokers = kafka_brokers(call, &count);
    for (size_t i = 0; i < count; i++) {
        state_add(states, (uint64_t) brokers[i].id, IS_BROKER);
    }
    VIEW_EACH (cluster_node, node, kafka_nodes(frontd)) {
        if (node.kafka.size == 0) {
            state_add(states, node.node, HAS_NO_GATEWAY);
        }
    }
    const struct upstream *logd = NULL;
    for (size_t cursor = 0; (logd = to_logd_next(frontd->logd, &cursor)) != NULL;) {
        if (upstream_link(logd) == NULL && !upstream_rests(logd)) {
            uint32_t node = upstream_node(logd);
            state_add(states, node != 0 ? node : frontd->node, LOGD_IS_DOWN);
        }
    }
    return states;
}

/* Returns the node's place in the list, or the length of the list. */
static size_t replicas_find(const struct replicas *self, int64_t node)
{
    size_t at = 0;
    while (at < self->count && self->nodes[at] != node) {
        at++;
    }
    return at;
}

static void replicas_add(struct replicas *self, struct view_list list)
{
    VIEW_EACH (catalog_replica, replica, list) {
        if (self->count < NODES_MAX && replicas_find(self, replica.node) == self->count) {
            self->nodes[self->count++] = replica.node;
        }
    }
}

static void replicas_read(struct replicas *self, const struct catalog_stream *stream)
{
    struct catalog_stream_view stored = catalog_stream_view(stream->message);
    if (stored.members.count == 0) { /* it has never moved */
        replicas_add(self, stored.founders);
    }
    replicas_add(self, stored.placement);
    replicas_add(self, stored.members);
    if (self->count == 0) {
        self->nodes[self->count++] = stream->home;
    }
}

/* The leader comes first: monitors report one that does not. A broker that has no replica stands
 * in for the node that really leads. */
static void replicas_lead(struct replicas *self, int64_t leader, int64_t real_leader)
{
    size_t at = replicas_find(self, leader);
    at = at < self->count ? at : replicas_find(self, real_leader);
    self->nodes[at < self->count ? at : 0] = self->nodes[0];
    self->nodes[0] = leader;
}

/* A healthy replica on a node without a gateway is left out: it could only be shown as offline. */
static unsigned flags_of(unsigned state, bool is_behind)
{
    bool is_healthy = !is_behind && (state & LOGD_IS_DOWN) == 0;
    if ((state & (IS_BROKER | LOGD_IS_DOWN)) == IS_BROKER) {
        return IS_SHOWN | (is_healthy ? IS_IN_SYNC : 0);
    }
    return is_healthy && (state & HAS_NO_GATEWAY) != 0 ? 0 : IS_SHOWN | IS_OFFLINE;
}

static void write_nodes(struct kafka_out *out, const struct replicas *self, unsigned flag)
{
    size_t begin = kafka_begin_array(out);
    int64_t count = 0;
    for (size_t i = 0; i < self->count; i++) {
        if ((self->flags[i] & flag) != 0) {
            KAFKA_WRITE(out, PUT(I32, self->nodes[i]));
            count++;
        }
    }
    kafka_end_array(out, begin, count);
}

void kafka_replicas_write(struct kafka_call *call, const struct hash64 *states, int64_t index,
                          const struct catalog_stream *stream)
{
    const struct frontd *frontd = call->frontd;
    struct kafka_out *out = &call->out;
    struct replicas self = {0};
    size_t count = 0;
    const struct kafka_broker *brokers = kafka_brokers(call, &count);
    int64_t leader = stream != NULL ? kafka_leader(call, stream, brokers, count) : -1;
    enum kafka_error error = leader >= 0 ? KAFKA_OK : KAFKA_LEADER_NOT_AVAILABLE;
    if (stream != NULL) {
        replicas_read(&self, stream);
    }
    if (leader >= 0) {
        const struct upstream *logd = to_logd_find(frontd->logd, stream);
        replicas_lead(&self, leader, logd != NULL ? upstream_node(logd) : 0);
    }
    for (size_t i = 0; i < self.count; i++) {
        uint32_t node = (uint32_t) self.nodes[i];
        unsigned state = state_of(states, node);
        self.flags[i] =
            self.nodes[i] == leader
                ? IS_SHOWN | IS_IN_SYNC
                : flags_of(state, leaders_is_behind(frontd->leaders, stream->log_group, node));
        /* clients of version 0 look up each replica among the brokers */
        if (out->version == 0 && (state & IS_BROKER) == 0 && self.flags[i] != 0) {
            self.flags[i] = 0;
            error = error == KAFKA_OK ? KAFKA_REPLICA_NOT_AVAILABLE : error;
        }
    }
    KAFKA_WRITE(out, PUT(I16, error), PUT(I32, index), PUT(I32, leader),
                PUT(I32, stream != NULL ? kafka_epoch(call, stream) : -1, .since = 7));
    write_nodes(out, &self, IS_SHOWN);
    write_nodes(out, &self, IS_IN_SYNC);
    if (out->version >= 5) {
        write_nodes(out, &self, IS_OFFLINE);
    }
    KAFKA_WRITE(out, PUT_TAGS());
}
