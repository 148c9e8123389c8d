/* placement: see the header. Plain values. */
#include "raftd/leader/placement.h"

#include "common/base/rand.h"

/* Put the numbers 0 to count - 1 into a random order. */
static void shuffle(struct prng *prng, size_t *order, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        size_t other = (size_t) prng_below(prng, i + 1);
        order[i] = order[other];
        order[other] = i;
    }
}

static bool has_node(const struct catalog_replicas *replicas, uint32_t node)
{
    for (unsigned i = 0; i < replicas->count; i++) {
        if (replicas->items[i].node == node) {
            return true;
        }
    }
    return false;
}

enum { RANKS = 2 * (PLACEMENT_DOWN + 1) };

/* Nodes with a lower rank are chosen first. Returns RANKS if the node cannot be chosen. */
static unsigned rank(const struct cluster_node *node, placement_state_fn *state, void *ud)
{
    return uuid_is_nil(&node->disk) ? RANKS : 2 * state(ud, node->node) + (node->drained != 0);
}

void placement_choose(const struct cluster_table *nodes, placement_state_fn *state, void *ud,
                      uint64_t turn, struct catalog_replicas *ret_replicas)
{
    struct catalog_replicas chosen = {0};
    for (unsigned next = 0; next < RANKS; next++) {
        const struct cluster_node *equals[CLUSTER_NODES_MAX];
        size_t count = 0;
        for (size_t i = 0; i < nodes->node_count; i++) {
            if (rank(&nodes->nodes[i], state, ud) == next) {
                equals[count++] = &nodes->nodes[i];
            }
        }
        for (size_t i = 0; i < count && chosen.count < CATALOG_REPLICAS_USUAL; i++) {
            /* Each round begins one node later, because the turn also decides who leads. */
            const struct cluster_node *node = equals[(turn + turn / count + i) % count];
            chosen.items[chosen.count++] = (struct catalog_replica){node->node, 1, node->disk};
        }
    }
    *ret_replicas = chosen.count == CATALOG_REPLICAS_USUAL ? chosen : (struct catalog_replicas){0};
}

void placement_choose_one(const struct cluster_table *nodes, placement_state_fn *state, void *ud,
                          struct catalog_replicas *ret_replicas)
{
    unsigned best = RANKS;
    *ret_replicas = (struct catalog_replicas){0};
    for (size_t i = 0; i < nodes->node_count; i++) {
        const struct cluster_node *node = &nodes->nodes[i];
        unsigned its = rank(node, state, ud);
        if (its < best || (its == best && node->node < ret_replicas->items[0].node)) {
            best = its;
            ret_replicas->items[0] = (struct catalog_replica){node->node, 1, node->disk};
            ret_replicas->count = 1;
        }
    }
}

/* The replicas of a stream that began when its node was alone. */
static const struct catalog_replicas GROWS = {.count = 1, .items = {{.node = CLUSTER_FOUNDER}}};

/* Add nodes that are up and not drained, until there are `wanted`. Returns their number. */
static size_t fill(const struct cluster_table *nodes, placement_is_up_fn *is_up, void *ud,
                   uint64_t seed, size_t wanted, struct catalog_replicas *kept)
{
    size_t order[CLUSTER_NODES_MAX] = {0};
    struct prng prng;
    prng_init(&prng, seed);
    shuffle(&prng, order, nodes->node_count);
    for (size_t i = 0; i < nodes->node_count && kept->count < wanted; i++) {
        const struct cluster_node *node = &nodes->nodes[order[i]];
        if (!uuid_is_nil(&node->disk) && node->drained == 0 && !has_node(kept, node->node) &&
            is_up(ud, node->node)) {
            kept->items[kept->count++].node = node->node;
        }
    }
    return kept->count;
}

size_t placement_renew(const struct cluster_table *nodes, const struct catalog_stream *stream,
                       placement_is_up_fn *is_up, void *ud, uint64_t seed,
                       uint32_t ret_nodes[CATALOG_REPLICAS_MAX])
{
    const struct catalog_replicas *now =
        stream->placement != NULL ? &stream->placement->wanted : &stream->founders;
    bool grows = now->count == 0;
    now = grows ? &GROWS : now;
    size_t wanted = catalog_stream_replicas_due(stream);
    struct catalog_replicas kept = {0};
    bool is_lost = false;
    for (unsigned i = 0; i < now->count; i++) {
        const struct catalog_replica *replica = &now->items[i];
        const struct cluster_node *node = cluster_table_find(nodes, replica->node);
        if (node != NULL && !uuid_is_nil(&node->disk)) {
            kept.items[kept.count++].node = node->node;
            /* The catalogue does not say on which disk a stream with one replica began. Assume the
             * node's first disk. While another disk is in its place, nothing is changed,
             * because the first disk may come back with the records. */
            const struct uuid *disk = grows ? &node->first_disk : &replica->disk;
            is_lost = is_lost || !span_equal(uuid_span(&node->disk), uuid_span(disk));
        }
    }
    bool is_pending = stream->placement != NULL && stream->placement->repair.is_pending;
    bool has_records = kept.count != 0 && !(is_lost && now->count == 1) && !is_pending;
    if ((kept.count == wanted && !is_lost) || !has_records ||
        fill(nodes, is_up, ud, seed, wanted, &kept) < wanted) {
        return 0;
    }
    for (unsigned i = 0; i < kept.count; i++) {
        ret_nodes[i] = kept.items[i].node;
    }
    return kept.count;
}
