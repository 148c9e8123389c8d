/* mesh_table: see the header. Owns nothing. */
#include "common/mesh/table.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/minmax.h"

enum { ID_BITS = 64, DIGIT_BITS = 4, NUMBER_BITS = 10 };

/* The IDs of all members, in ascending order. */
struct ring {
    uint64_t ids[MESH_NUMBERS];
    uint16_t numbers[MESH_NUMBERS];
    size_t count;
};

static unsigned reversed(unsigned number)
{
    unsigned result = 0;
    for (unsigned bit = 0; bit < NUMBER_BITS; bit++) {
        result = result << 1 | (number >> bit & 1);
    }
    return result;
}

/* The entry of `from`'s routing table for `to`. Of the nodes that have one more digit in common
 * with `to`, it is the one whose other digits are closest to those of `from`. All three are
 * positions in the ring. */
static size_t ring_entry(const struct ring *self, size_t from, size_t to)
{
    unsigned row = (unsigned) __builtin_clzll(self->ids[from] ^ self->ids[to]) / DIGIT_BITS;
    uint64_t rest = UINT64_MAX >> DIGIT_BITS * (row + 1);
    uint64_t first = self->ids[to] & ~rest;
    uint64_t wanted = first | (self->ids[from] & rest);
    size_t low = 0;
    for (size_t high = self->count; low < high;) {
        size_t middle = (low + high) / 2;
        low = self->ids[middle] < wanted ? middle + 1 : low;
        high = self->ids[middle] < wanted ? high : middle;
    }
    if (low == self->count || self->ids[low] > (first | rest)) {
        return low - 1;
    }
    bool is_lower_closer = low > 0 && self->ids[low - 1] >= first &&
                           wanted - self->ids[low - 1] <= self->ids[low] - wanted;
    return is_lower_closer ? low - 1 : low;
}

static int compare_members(const void *a, const void *b)
{
    uint32_t node_a = ((const struct mesh_member *) a)->node;
    uint32_t node_b = ((const struct mesh_member *) b)->node;
    return (node_a > node_b) - (node_a < node_b);
}

static void table_fill_hops(struct mesh_table *self)
{
    struct ring ring = {0};
    size_t own = 0;
    for (unsigned id = 0; id < MESH_NUMBERS; id++) {
        unsigned number = reversed(id);
        if (self->nodes[number] != 0) {
            own = number == self->own.number ? ring.count : own;
            ring.ids[ring.count] = (uint64_t) id << (ID_BITS - NUMBER_BITS);
            ring.numbers[ring.count++] = (uint16_t) number;
        }
    }
    for (size_t at = 0; at < ring.count; at++) {
        uint16_t number = ring.numbers[at];
        size_t steps = at > own ? at - own : own - at;
        self->distances[number] = (uint16_t) min_u64(steps, ring.count - steps);
        bool is_direct = mesh_table_is_leaf(self, number) || ring_entry(&ring, at, own) == own;
        self->hops[number] = is_direct ? number : ring.numbers[ring_entry(&ring, own, at)];
    }
}

void mesh_table_fill(struct mesh_table *self, uint32_t own_node, const struct mesh_member *members,
                     size_t count, unsigned leaves)
{
    memset(self, 0, sizeof(*self));
    for (size_t i = 0; i < count; i++) {
        struct mesh_member member = members[i];
        if (member.node != 0 && member.number < MESH_NUMBERS && self->nodes[member.number] == 0) {
            self->nodes[member.number] = member.node;
            self->members[self->count++] = member;
            self->own = member.node == own_node ? member : self->own;
        }
    }
    if (self->own.node == 0) {
        memset(self, 0, sizeof(*self));
        return;
    }
    self->leaves = leaves;
    qsort(self->members, self->count, sizeof(self->members[0]), compare_members);
    table_fill_hops(self);
}

int mesh_table_find(const struct mesh_table *self, uint32_t node)
{
    const struct mesh_member key = {.node = node};
    const struct mesh_member *found =
        bsearch(&key, self->members, self->count, sizeof(key), compare_members);
    return found != NULL ? found->number : -1;
}
