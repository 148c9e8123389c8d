/* succession: see the header. Computes values, and changes nothing. */
#include "raftd/catalog/succession.h"

#include <string.h>

#include "common/base/search.h"

static bool share_address(const struct cluster_node *a, const struct cluster_node *b)
{
    return a->port == b->port && strcmp(a->host, b->host) == 0 &&
           memcmp(a->public_key, b->public_key, CLUSTER_KEY_SIZE) != 0;
}

/* --- marks --- */

/* A node whose mark does not fit is replaced after repair_after. */
static void put_mark(struct succession_marks *marks, const struct cluster_node *node,
                     bool is_replaced)
{
    if (node->is_replaced != is_replaced && marks->count < SUCCESSION_MARKS_MAX) {
        marks->items[marks->count].node = node->node;
        marks->items[marks->count++].down_s = cluster_down_pack(node->down_s, is_replaced);
    }
}

/* Mark the members that are down at the address of `node`. Returns false if one there is up. */
static bool mark_others(const struct cluster_table *table, const struct cluster_node *node,
                        succession_up_fn *is_up, void *ud, struct succession_marks *marks)
{
    bool is_free = true;
    for (size_t i = 0; table != NULL && i < table->node_count; i++) {
        const struct cluster_node *other = &table->nodes[i];
        if (share_address(node, other) && is_up(ud, other->node)) {
            is_free = false;
        } else if (share_address(node, other)) {
            put_mark(marks, other, true);
        }
    }
    return is_free;
}

bool succession_join(const struct cluster_table *table, const struct cluster_node *joiner,
                     succession_up_fn *is_up, void *ud, struct succession_marks *ret_marks)
{
    ret_marks->count = 0;
    return mark_others(table, joiner, is_up, ud, ret_marks);
}

void succession_review(const struct cluster_table *table, succession_up_fn *is_up, void *ud,
                       struct succession_marks *ret_marks)
{
    ret_marks->count = 0;
    for (size_t i = 0; table != NULL && i < table->node_count; i++) {
        const struct cluster_node *node = &table->nodes[i];
        if (!node->is_replaced || !is_up(ud, node->node)) {
            continue;
        }
        const struct cluster_node *successor = succession_successor(table, node);
        if (successor == NULL || !is_up(ud, successor->node)) {
            put_mark(ret_marks, node, false);
            (void) mark_others(table, node, is_up, ud,
                               ret_marks); /* those that run stay as they are */
            return;                        /* the next member may have this one as its successor */
        }
    }
}

const struct cluster_node *succession_successor(const struct cluster_table *table,
                                                const struct cluster_node *node)
{
    for (size_t i = node->is_replaced ? table->node_count : 0; i-- > 0;) {
        if (!table->nodes[i].is_replaced && share_address(node, &table->nodes[i])) {
            return &table->nodes[i];
        }
    }
    return NULL;
}

/* --- what is left to take over --- */

static bool is_listed(const struct catalog_replica *replicas, size_t count, uint32_t node)
{
    for (size_t i = 0; i < count; i++) {
        if (replicas[i].node == node) {
            return true;
        }
    }
    return false;
}

/* Has the node a replica that may vote, or is it to get one? */
static bool has_replica(const struct catalog_stream *stream, uint32_t node)
{
    const struct catalog_placement *placement = stream->placement;
    if (placement != NULL) {
        return is_listed(placement->members, placement->member_count, node) ||
               is_listed(placement->wanted.items, placement->wanted.count, node);
    }
    return stream->founders.count != 0
               ? is_listed(stream->founders.items, stream->founders.count, node)
               : node == CLUSTER_FOUNDER;
}

/* A deleted stream with one replica has nothing to copy from, and nobody misses it. */
static bool is_given_up(const struct catalog_stream *stream)
{
    const struct catalog_placement *placement = stream->placement;
    unsigned count = placement != NULL ? placement->wanted.count : stream->founders.count;
    return stream->deleted_us != 0 && count <= 1;
}

/* Without a mark, the two nodes may only have swapped their addresses. Then `node` waits only for
 * what it does not have, too. */
static bool holds_for(const struct catalog *catalog, const struct replica_voters *voters,
                      const struct cluster_node *former, uint32_t node)
{
    if (search_u32(voters->nodes, voters->count, former->node) &&
        (former->is_replaced || !search_u32(voters->nodes, voters->count, node))) {
        return true;
    }
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, catalog) {
        bool is_settled = stream->placement == NULL || stream->placement->is_settled;
        if (has_replica(stream, former->node) && !is_given_up(stream) &&
            (former->is_replaced || !is_settled || !has_replica(stream, node))) {
            return true;
        }
    }
    return false;
}

uint32_t succession_awaited(const struct catalog *catalog, const struct replica_voters *voters,
                            const struct cluster_node *node)
{
    const struct cluster_table *table = catalog_nodes(catalog);
    for (size_t i = 0; i < table->node_count; i++) {
        const struct cluster_node *other = &table->nodes[i];
        /* A leader of release 0.5.0 marks nobody. */
        bool is_former = other->is_replaced || node->is_replaced || other->node < node->node;
        if (is_former && share_address(node, other) &&
            holds_for(catalog, voters, other, node->node)) {
            return other->node;
        }
    }
    return 0;
}
