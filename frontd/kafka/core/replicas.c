/* replicas: see the header. The catalogue names the replicas, and the stream's leader says which
 * have caught up. Must never ask another daemon: clients need Metadata most while one hangs. */
#include "frontd/kafka/core/replicas.h"

#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/raft/members.h"
#include "common/wire/catalog.view.h"

#include "frontd/kafka/core/brokers.h"
#include "frontd/kafka/core/epochs.h"
#include "frontd/kafka/core/topics.h"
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
    COMES = 1 << 6,
    GOES = 1 << 7,
};

enum { NODES_MAX = 2 * RAFT_MEMBERS_MAX + KAFKA_FACTOR_MAX }; /* old, new and missing ones */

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

/* Show the brokers that a client has assigned, if they all have replicas, and one is in sync. The
 * first such one leads: every broker serves every stream. Returns it, or -1. */
static int64_t replicas_assign(struct replicas *self, const struct catalog_stream *stream)
{
    struct span list = kafka_setting(stream, KAFKA_SETTING_PREFIX KAFKA_NOTE_BROKERS);
    struct replicas chosen = {0};
    int64_t leader = -1;
    for (uint64_t node = 0;
         chosen.count < self->count && str_to_u64(str_take(&list, ','), &node) == 0;) {
        size_t at = replicas_find(self, (int64_t) node);
        if (at == self->count) {
            return -1;
        }
        leader = leader < 0 && (self->flags[at] & IS_IN_SYNC) != 0 ? self->nodes[at] : leader;
        chosen.nodes[chosen.count] = self->nodes[at];
        chosen.flags[chosen.count++] = self->flags[at];
    }
    if (leader >= 0) {
        *self = chosen;
    }
    return leader;
}

/* Show no more replicas than the factor, or than a move will leave. Those in sync are preferred. */
static void replicas_cut(struct replicas *self, const struct catalog_stream *stream)
{
    static const unsigned ranks[] = {IS_SHOWN | IS_IN_SYNC, IS_SHOWN, IS_SHOWN | IS_OFFLINE};
    int64_t given = kafka_factor(stream);
    int64_t shown = 0;
    int64_t factor =
        given != 0 ? given : (int64_t) catalog_stream_view(stream->message).placement.count;
    for (size_t rank = 0; factor != 0 && rank < sizeof(ranks) / sizeof(*ranks); rank++) {
        for (size_t i = 0; i < self->count; i++) {
            if (self->flags[i] == ranks[rank] && ++shown > factor) {
                self->flags[i] = 0;
            }
        }
    }
    /* Tools replace a topic whose factor differs. So the first broker stands in for replicas that
     * are missing, which are not in sync, and for those on nodes without a gateway. */
    for (size_t real = self->count; shown < given && self->count < NODES_MAX; shown++) {
        self->nodes[self->count] = self->nodes[0];
        self->flags[self->count++] = IS_SHOWN | ((size_t) shown < real ? self->flags[0] : 0U);
    }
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

/* Clients of Metadata 0 look up each replica among the brokers. Returns whether one is missing. */
static bool replicas_hide_dead(struct replicas *self, const struct hash64 *states)
{
    bool has_hidden = false;
    for (size_t i = 0; i < self->count; i++) {
        if ((state_of(states, (uint64_t) self->nodes[i]) & IS_BROKER) == 0 && self->flags[i] != 0) {
            self->flags[i] = 0;
            has_hidden = true;
        }
    }
    return has_hidden;
}

static void write_lists(struct kafka_out *out, const struct replicas *self, bool is_for_page)
{
    write_nodes(out, self, IS_SHOWN);
    write_nodes(out, self, IS_IN_SYNC);
    if (is_for_page) { /* like a Kafka without the feature of eligible leader replicas */
        KAFKA_WRITE(out, PUT(ARRAY, 0), PUT(ARRAY, 0));
    }
    if (is_for_page || out->version >= 5) {
        write_nodes(out, self, IS_OFFLINE);
    }
    KAFKA_WRITE(out, PUT_TAGS());
}

void kafka_replicas_write(struct kafka_call *call, const struct hash64 *states, int64_t index,
                          const struct catalog_stream *stream, bool is_for_page)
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
    }
    if (stream != NULL) {
        int64_t assigned = leader >= 0 && to_logd_reaches(frontd->logd, stream)
                               ? replicas_assign(&self, stream)
                               : -1;
        leader = assigned >= 0 ? assigned : leader;
        replicas_cut(&self, stream);
    }
    if (!is_for_page && out->version == 0 && replicas_hide_dead(&self, states) &&
        error == KAFKA_OK) {
        error = KAFKA_REPLICA_NOT_AVAILABLE;
    }
    int64_t epoch = stream != NULL ? kafka_epoch(stream) : -1;
    KAFKA_WRITE(out, PUT(I16, error), PUT(I32, index), PUT(I32, leader),
                PUT(I32, epoch, .since = is_for_page ? 0 : 7));
    write_lists(out, &self, is_for_page);
}

bool kafka_lacks_replicas(struct kafka_call *call, const struct catalog_stream *stream,
                          uint64_t least)
{
    struct hash64 *states = kafka_node_states(call);
    struct replicas self = {0};
    uint64_t factor = (uint64_t) kafka_factor(stream);
    uint64_t in_sync = 0;
    replicas_read(&self, stream);
    for (size_t i = 0; i < self.count; i++) {
        uint32_t node = (uint32_t) self.nodes[i];
        in_sync += (state_of(states, node) & LOGD_IS_DOWN) == 0 &&
                   !leaders_is_behind(call->frontd->leaders, stream->log_group, node);
    }
    hash64_destroy(&states);
    return in_sync < min_u64(least, self.count) && (factor == 0 || in_sync < factor);
}

bool kafka_has_replica(const struct catalog_stream *stream, int64_t node)
{
    struct replicas self = {0};
    replicas_read(&self, stream);
    return replicas_find(&self, node) < self.count;
}

bool kafka_is_moving(const struct catalog_stream *stream)
{
    struct catalog_stream_view stored = catalog_stream_view(stream->message);
    return stored.placement.count != 0 && !stored.settled;
}

void kafka_move_write(struct kafka_out *out, const struct catalog_stream *stream)
{
    struct catalog_stream_view stored = catalog_stream_view(stream->message);
    struct replicas all = {0};
    struct replicas old = {0};
    struct replicas wanted = {0};
    replicas_read(&all, stream);
    replicas_add(&old, stored.members.count != 0 ? stored.members : stored.founders);
    replicas_add(&wanted, stored.placement);
    for (size_t i = 0; i < all.count; i++) {
        all.flags[i] = IS_SHOWN | (replicas_find(&old, all.nodes[i]) == old.count ? COMES : 0U) |
                       (replicas_find(&wanted, all.nodes[i]) == wanted.count ? GOES : 0U);
    }
    write_nodes(out, &all, IS_SHOWN);
    write_nodes(out, &all, COMES);
    write_nodes(out, &all, GOES);
}
