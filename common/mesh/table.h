/* mesh_table: one node's Pastry tables. They follow from the list of members alone, so all nodes
 * agree on them without a joining protocol. See docs/internals/mesh.md. */
#ifndef COMMON_MESH_TABLE_H
#define COMMON_MESH_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { MESH_NUMBERS = 1024 }; /* all mesh numbers are lower */

struct mesh_member {
    uint32_t node;
    uint16_t number; /* its mesh number. With its bits reversed, it is the node's ID */
};

/* All zero: no members. */
struct mesh_table {
    struct mesh_member own;
    unsigned leaves;
    size_t count;
    struct mesh_member members[MESH_NUMBERS]; /* ordered by node */
    /* by mesh number: */
    uint32_t nodes[MESH_NUMBERS];     /* 0: the number is free */
    uint16_t distances[MESH_NUMBERS]; /* steps from the own node in the ring of IDs */
    uint16_t hops[MESH_NUMBERS];      /* the next hop by Pastry's rule */
};

/* Compute the tables of `own_node`. Members with a number that is taken or too high are left out.
 * If the own node is no member, the table has none. */
void mesh_table_fill(struct mesh_table *self, uint32_t own_node, const struct mesh_member *members,
                     size_t count, unsigned leaves);
/* Returns the mesh number of a node, or -1 if it is no member. */
int mesh_table_find(const struct mesh_table *self, uint32_t node);

static inline bool mesh_table_is_leaf(const struct mesh_table *self, unsigned number)
{
    return self->distances[number] <= self->leaves / 2;
}

/* Does the own node keep a link to this other member? Then that one keeps it, too. */
static inline bool mesh_table_has_link(const struct mesh_table *self, unsigned number)
{
    return self->nodes[number] != 0 && number != self->own.number && self->hops[number] == number;
}

#endif
