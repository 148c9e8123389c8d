/* mesh_map: see the header. Owns the states. Computes paths when they are first needed after a
 * change. */
#include "common/mesh/map.h"

#include "common/base/mem.h"

void mesh_map_set_members(struct mesh_map *self, uint32_t own_node,
                          const struct mesh_member *members, size_t count, unsigned leaves)
{
    mesh_table_fill(&self->table, own_node, members, count, leaves);
    self->has_paths = false;
}

bool mesh_map_put(struct mesh_map *self, const struct mesh_state *state)
{
    struct mesh_state **known = &self->states[state->member.number];
    if (*known != NULL && !mesh_state_is_newer(state, *known)) {
        return false;
    }
    mem_free(*known);
    struct mesh_state *copy = mem_new(sizeof(*copy) + state->whole.size);
    uint8_t *bytes = memcpy(copy + 1, state->whole.data, state->whole.size);
    *copy = *state;
    copy->whole.data = bytes;
    copy->links = bytes + (state->links - state->whole.data);
    *known = copy;
    self->has_paths = false;
    return true;
}

void mesh_map_clear(struct mesh_map *self)
{
    for (unsigned number = 0; number < MESH_NUMBERS; number++) {
        MEM_FREE(self->states[number]);
    }
    self->has_paths = false;
}

static const struct mesh_state *map_state_at(const struct mesh_map *self, unsigned number)
{
    const struct mesh_state *state = self->states[number];
    return state != NULL && state->member.node == self->table.nodes[number] ? state : NULL;
}

const struct mesh_state *mesh_map_state(const struct mesh_map *self, uint32_t node)
{
    int number = mesh_table_find(&self->table, node);
    return number >= 0 ? map_state_at(self, (unsigned) number) : NULL;
}

static bool map_lists(const struct mesh_map *self, unsigned from, unsigned to)
{
    const struct mesh_state *state = map_state_at(self, from);
    return state != NULL && mesh_state_lists(state, to);
}

bool mesh_map_link_counts(const struct mesh_map *self, uint32_t node)
{
    int number = mesh_table_find(&self->table, node);
    unsigned own = self->table.own.number;
    return number >= 0 && map_lists(self, own, (unsigned) number) &&
           map_lists(self, (unsigned) number, own);
}

/* A breadth-first search over the links that both ends list. */
static void map_find_paths(struct mesh_map *self)
{
    uint16_t own = self->table.own.number;
    uint16_t queue[MESH_NUMBERS] = {own};
    size_t count = map_state_at(self, own) != NULL ? 1 : 0;
    memset(self->paths, 0, sizeof(self->paths));
    self->paths[own] = (uint16_t) (count != 0 ? 1 + own : 0);
    for (size_t at = 0; at < count && count < self->table.count; at++) {
        uint16_t from = queue[at];
        const struct mesh_state *state = self->states[from];
        for (unsigned i = 0; i < state->link_count; i++) {
            uint16_t to = mesh_state_link(state, i);
            if (self->paths[to] == 0 && map_lists(self, to, from)) {
                self->paths[to] = from == own ? (uint16_t) (1 + to) : self->paths[from];
                queue[count++] = to;
            }
        }
    }
    self->has_paths = true;
}

/* Returns the node's mesh number, or -1 if no path leads there. */
static int map_reach(struct mesh_map *self, uint32_t node)
{
    if (!self->has_paths) {
        map_find_paths(self);
    }
    int number = mesh_table_find(&self->table, node);
    return number >= 0 && self->paths[number] != 0 ? number : -1;
}

bool mesh_map_reaches(struct mesh_map *self, uint32_t node)
{
    return map_reach(self, node) >= 0;
}

uint64_t mesh_map_epoch(struct mesh_map *self, uint32_t node, unsigned daemon)
{
    int number = map_reach(self, node);
    return number >= 0 ? mesh_state_epoch(self->states[number], daemon) : 0;
}

uint32_t mesh_map_next(struct mesh_map *self, uint32_t node, bool *is_detour)
{
    int number = map_reach(self, node);
    if (number < 0) {
        return 0;
    }
    unsigned hop = self->table.hops[number];
    *is_detour = *is_detour || self->paths[hop] != 1 + hop;
    return self->table.nodes[*is_detour ? self->paths[number] - 1u : hop];
}
