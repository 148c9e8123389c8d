/* partners: see the header. Owns the times of last use. Must never disconnect from a node that has
 * a member of one of this logd's replicas: sleeping replicas rely on its heartbeats. */
#include "logd/cluster/partners.h"

#include "common/base/bits.h"
#include "common/bus/nodes.h"
#include "common/wire/catalog.view.h"
#include "common/wire/cluster.h"
#include "common/wire/near.h"
#include "logd/stream/body.h"

static const char PEER[] = "logd-0";

struct partners {
    struct logd *logd;
    struct bits all; /* the other nodes of the catalogue */
    struct bits near;
    size_t node_count;
    bool is_large;
    struct bits used;   /* since the last look */
    struct bits rested; /* at the last look */
    struct wheel_timer timer;
};

struct bus_peer *partners_use(struct partners *self, uint32_t node)
{
    bits_add(&self->used, node);
    return bus_connect_node(self->logd->bus, node, PEER);
}

bool partners_is_used(const struct partners *self, uint32_t node)
{
    return bits_has(&self->used, node);
}

bool partners_needs(const struct partners *self, uint32_t node)
{
    return !self->is_large || bus_peer_find(self->logd->bus, node, PEER) != NULL;
}

static void use_members(struct partners *self)
{
    struct raft_members members;
    STREAM_EACH (self->logd, stream) {
        members.count = 0;
        if (stream->replica != NULL) {
            (void) replica_members(stream->replica, &members); /* committed or not */
        }
        for (unsigned i = 0; i < members.count; i++) {
            bits_add(&self->used, members.member[i].id.node);
        }
    }
}

/* A node that rested and is connected again was used by a part that needs no neighbour. */
static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct partners *self = ud;
    struct bus *bus = self->logd->bus;
    struct bits rested = {0};
    if (bus == NULL || !self->is_large) {
        return;
    }
    use_members(self);
    for (const struct bus_peer *peer = NULL; (peer = bus_peer_next(bus, peer)) != NULL;) {
        uint32_t node = bus_peer_node(peer);
        if (node != 0 && !bits_has(&self->near, node) && !bits_has(&self->used, node) &&
            !bits_has(&self->rested, node)) {
            bits_add(&rested, node);
            bus_peer_rest(bus_peer_find(bus, node, PEER));
        }
    }
    bits_release(&self->used);
    bits_release(&self->rested);
    self->rested = rested;
    loop_timer_start(self->logd->loop, timer, cluster_idle_ms(&self->logd->mode.settings));
}

/* The near nodes may all be siblings, and a whole machine can be an old copy. So the next node of
 * another machine is a witness, too. `step` is the direction in the ring. */
static void add_other_machine(struct partners *self, const struct cluster_table *table,
                              const struct cluster_node *own, size_t step)
{
    for (size_t i = 1; own != NULL && i < table->node_count; i++) {
        size_t at = ((size_t) (own - table->nodes) + i * step) % table->node_count;
        if (!cluster_share_machine(own, &table->nodes[at])) {
            bits_add(&self->near, table->nodes[at].node);
            return;
        }
    }
}

static void learn_nodes(struct partners *self, const struct cluster_table *table)
{
    const struct cluster_node *own = cluster_table_find(table, bus_own_node(self->logd->bus));
    bits_release(&self->all);
    bits_release(&self->near);
    self->node_count = table->node_count;
    add_other_machine(self, table, own, 1);
    add_other_machine(self, table, own, table->node_count - 1);
    for (size_t i = 0; i < table->node_count; i++) {
        if (table->nodes[i].node == bus_own_node(self->logd->bus)) {
            continue;
        }
        bits_add(&self->all, table->nodes[i].node);
        if (own != NULL && cluster_is_near(table->node_count, (size_t) (own - table->nodes), i)) {
            bits_add(&self->near, table->nodes[i].node);
        }
    }
}

void partners_learn(struct partners *self, struct span changes)
{
    struct catalog_changes_view all = catalog_changes_view(changes);
    struct span last = view_last_bytes(all.cluster);
    if (last.size == 0 && view_last_bytes(all.mode).size == 0) {
        return;
    }
    struct cluster_table *table = last.size != 0 ? cluster_table_load(last) : NULL;
    if (table != NULL && bus_own_node(self->logd->bus) != 0) {
        learn_nodes(self, table);
    }
    mem_free(table);
    self->is_large = cluster_is_large(&self->logd->mode, self->node_count);
    const struct bits *needed = self->is_large ? &self->near : &self->all;
    for (int node = 0; (node = bits_next(needed, (unsigned) node + 1)) >= 0;) {
        (void) bus_connect_node(self->logd->bus, (uint32_t) node, PEER); /* the bus owns it */
    }
    uint64_t due_ms = loop_now_ms(self->logd->loop) + cluster_idle_ms(&self->logd->mode.settings);
    if (self->is_large && (!wheel_timer_is_running(&self->timer) || self->timer.due_ms > due_ms)) {
        wheel_add(loop_wheel(self->logd->loop), &self->timer, due_ms);
    }
}

static void partners_on_end(void *ud)
{
    struct partners *self = ud;
    bits_release(&self->all);
    bits_release(&self->near);
    bits_release(&self->used);
    bits_release(&self->rested);
}

struct partners *partners_new(struct logd *logd)
{
    struct partners *self = OWNER_NEW(logd->owner, struct partners);
    self->logd = logd;
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->owner, partners_on_end, self);
    return self;
}
