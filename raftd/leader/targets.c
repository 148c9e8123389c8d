/* targets: chooses the node for one new replica. */
#include "raftd/leader/private.h"

#include "common/base/minmax.h"

enum {
    PARTNERS_MAX = 24, /* with fewer pairs of nodes, two failures less often stop a stream */
    SLACK = 2,         /* replicas above the limit of the load, so that an empty cluster has room */
    SINGLE_SLACK = 16, /* the same for streams with one replica, which stay together if few */
};

struct need target_need(const struct plan_stream *stream, unsigned at, unsigned percent)
{
    struct need need = {.avoided = PLAN_NONE,
                        .leader = stream->has_leader ? stream->leader : PLAN_NONE,
                        .bytes = stream->bytes,
                        .uploaded_bytes = stream->uploaded_bytes,
                        .percent = percent};
    for (unsigned i = 0; i < stream->count; i++) {
        if (i == at) {
            need.avoided = stream->nodes[i];
        } else if (stream->nodes[i] != PLAN_GONE) {
            need.others[need.other_count++] = stream->nodes[i];
        }
    }
    return need;
}

bool target_is_paired(const struct plan *self, const struct need *need, uint16_t node)
{
    uint16_t machine = self->nodes[node].machine;
    for (unsigned i = 0; machine != 0 && i < need->other_count; i++) {
        if (self->nodes[need->others[i]].machine == machine) {
            return true;
        }
    }
    return false;
}

static bool is_free(const struct plan *self, const struct need *need, uint16_t node)
{
    for (unsigned i = 0; i < need->other_count; i++) {
        if (need->others[i] == node) {
            return false;
        }
    }
    bool is_kept =
        need->keeps_pair &&
        (self->machines == 1 || plan_machine(self, node) == plan_machine(self, need->avoided));
    return node != need->avoided && self->nodes[node].has_disk &&
           (is_kept || !target_is_paired(self, need, node));
}

static bool has_room(const struct plan_node *node, uint64_t bytes, unsigned percent)
{
    double used = (double) node->disk_used + (double) node->copy_bytes + (double) bytes;
    return node->disk_bytes == 0 || used * 100 < (double) node->disk_bytes * percent;
}

static bool is_able(const struct plan *self, const struct need *need, uint16_t node)
{
    const struct plan_node *it = &self->nodes[node];
    uint64_t bytes = need->bytes - (need->is_urgent ? need->uploaded_bytes : 0);
    return it->is_well && !it->is_drained && !it->is_removing &&
           (it->is_steady || need->is_urgent) && is_free(self, need, node) &&
           has_room(it, bytes, need->percent);
}

static bool misses_others(const struct plan *self, const struct need *need, uint16_t node)
{
    for (unsigned i = 0; self->cuts != NULL && i < need->other_count; i++) {
        if (plan_is_cut(self, need->others[i], node)) {
            return true;
        }
    }
    return false;
}

/* An urgent copy needs only the link with the leader. */
static bool has_links(const struct plan *self, const struct need *need, uint16_t node)
{
    return !plan_is_cut(self, need->leader, node) &&
           (need->is_urgent || !misses_others(self, need, node));
}

bool target_fits(const struct plan *self, const struct need *need, uint16_t node)
{
    return is_able(self, need, node) && has_links(self, need, node);
}

unsigned target_crowd(const struct plan *self, const struct need *need, uint16_t node)
{
    uint16_t zone = self->nodes[node].zone;
    unsigned crowd = 0;
    for (unsigned i = 0; zone != PLAN_NONE && i < need->other_count; i++) {
        crowd += self->nodes[need->others[i]].zone == zone;
    }
    return crowd;
}

unsigned target_strangers(const struct plan *self, const struct need *need, uint16_t node)
{
    unsigned strangers = 0;
    for (unsigned i = 0; i < need->other_count; i++) {
        uint16_t other = need->others[i];
        strangers +=
            self->shared[other * self->node_count + node] == 0 &&
            max_u64(self->nodes[node].partners, self->nodes[other].partners) >= PARTNERS_MAX;
    }
    return strangers;
}

static bool is_heavy(const struct plan *self, const struct plan_node *node, unsigned slack)
{
    return plan_load(self, node) > 1.1 * (self->mean_load + slack * (double) self->base_bytes);
}

bool target_sheds_singles(const struct plan *self, const struct plan_node *node)
{
    return is_heavy(self, node, SINGLE_SLACK);
}

/* The best node so far. A lower rank wins, then a lower load. */
struct choice {
    uint16_t node;
    unsigned rank;
    double load;
};

static void offer(struct choice *best, uint16_t node, unsigned rank, double load)
{
    if (best->node == PLAN_NONE || rank < best->rank || (rank == best->rank && load < best->load)) {
        *best = (struct choice){node, rank, load};
    }
}

enum { CROWD_SHIFT = 6, RANK_BITS = 9 };

static unsigned rank_of(const struct plan *self, const struct need *need, uint16_t node)
{
    const struct plan_node *it = &self->nodes[node];
    return target_crowd(self, need, node) << CROWD_SHIFT | (unsigned) !it->is_steady << 5 |
           (unsigned) !has_room(it, need->bytes, PERCENT_TARGET) << 4 |
           (unsigned) is_heavy(self, it, SLACK) << 3 | target_strangers(self, need, node);
}

uint16_t target_choose(struct plan *self, const struct need *need)
{
    struct choice best = {.node = PLAN_NONE};
    self->searches -= self->searches != 0;
    for (uint16_t node = 0; node < (uint16_t) self->node_count; node++) {
        if (target_fits(self, need, node)) {
            unsigned rank =
                (unsigned) misses_others(self, need, node) << RANK_BITS | rank_of(self, need, node);
            bool succeeds = need->avoided < PLAN_GONE &&
                            self->nodes[need->avoided].successor == self->nodes[node].number;
            /* Only links and zones count more than being the successor. */
            offer(&best, node, succeeds ? rank >> CROWD_SHIFT << CROWD_SHIFT : rank,
                  succeeds ? -1 : plan_load(self, &self->nodes[node]));
        } else if (self->cuts != NULL && is_able(self, need, node)) {
            self->has_met_cut = true;
        }
    }
    return best.node;
}

/* --- new streams --- */

/* What speaks against a node. It may get a new stream nevertheless: otherwise three nodes could
 * create none while one of them is drained.
 *
 * While one of three machines is down, a dead node that was replaced has the lowest load. But it
 * will not return, and with a replica it would pause healing. */
static unsigned against(const struct plan_node *node)
{
    unsigned dead =
        node->machine != 0 && node->is_dead && !node->is_up ? 1U + (node->replicas == 0) : 0;
    return dead << 5 | (unsigned) !node->is_up << 4 | (unsigned) !node->is_well << 3 |
           (unsigned) node->is_removing << 2 | (unsigned) node->is_drained << 1 |
           (unsigned) !has_room(node, 0, PERCENT_URGENT);
}

/* A replaced node and its successor count once. Otherwise a cluster of two would give a new stream
 * three replicas, and could never remove the replaced node. */
static bool is_superseded(const struct plan_node *node)
{
    return node->successor != 0 && !node->is_up;
}

static uint16_t found_next(const struct plan *self, const struct need *need, bool is_single)
{
    struct choice best = {.node = PLAN_NONE};
    for (uint16_t node = 0; node < (uint16_t) self->node_count; node++) {
        const struct plan_node *it = &self->nodes[node];
        if (!is_free(self, need, node) || is_superseded(it)) {
            continue;
        }
        if (is_single) {
            offer(&best, node, against(it) << 1 | target_sheds_singles(self, it), it->number);
        } else {
            offer(&best, node, against(it) << RANK_BITS | (rank_of(self, need, node) & ~(1U << 5)),
                  plan_load(self, it));
        }
    }
    return best.node;
}

/* The best node on the machine of this one, for a stream with one replica. Nodes that have room
 * take turns, the lightest first: by load alone, all partitions of a topic would share one disk. */
static uint16_t found_on_machine(const struct plan *self, uint16_t sibling)
{
    struct choice best = {.node = PLAN_NONE};
    for (uint16_t node = 0; node < (uint16_t) self->node_count; node++) {
        const struct plan_node *it = &self->nodes[node];
        if (it->has_disk && plan_machine(self, node) == plan_machine(self, sibling)) {
            uint64_t turn = it->history->turn;
            unsigned rank = against(it) << 1 | !has_room(it, 0, PERCENT_TARGET);
            offer(&best, node, rank << 1 | (turn != 0),
                  turn != 0 ? (double) turn : plan_load(self, it));
        }
    }
    self->nodes[best.node].history->turn = ++self->history->turns;
    return best.node;
}

void target_order(const struct plan *self, uint16_t *nodes, unsigned count)
{
    for (unsigned i = 1; i < count; i++) {
        const struct plan_node *first = &self->nodes[nodes[0]];
        const struct plan_node *node = &self->nodes[nodes[i]];
        if (node->leads < first->leads) {
            uint16_t other = nodes[0];
            nodes[0] = nodes[i];
            nodes[i] = other;
        }
    }
}

bool plan_found(struct plan *self, unsigned count, uint16_t ret_nodes[CATALOG_REPLICAS_MAX])
{
    struct plan_stream stream = {.source = PLAN_NONE, .is_settled = true};
    while (stream.count < count) {
        const struct need need = target_need(&stream, stream.count, PERCENT_TARGET);
        uint16_t node = found_next(self, &need, count == 1);
        if (node == PLAN_NONE) {
            return false;
        }
        stream.nodes[stream.count++] = count == 1 ? found_on_machine(self, node) : node;
    }
    target_order(self, stream.nodes, count);
    loads_put(self, &stream, 1);
    self->mean_load +=
        (double) count * (double) self->base_bytes / (double) max_u64(self->staying, 1);
    for (unsigned i = 0; i < count; i++) {
        ret_nodes[i] = stream.nodes[i];
    }
    return true;
}
