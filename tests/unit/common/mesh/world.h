/* world: simulated nodes that run common/mesh, for its unit tests and for tests/sim/mesh. Each node
 * is one process with a relay and sessions. A connection keeps its order and, like TCP, delivers
 * late what was sent while it was cut or its receiver hung. The node with index i has the mesh
 * number i, and the node number i + 1. */
#ifndef TESTS_UNIT_COMMON_MESH_WORLD_H
#define TESTS_UNIT_COMMON_MESH_WORLD_H

#include "common/base/list.h"
#include "common/base/rand.h"
#include "common/mesh/relay.h"
#include "common/mesh/sessions.h"

enum { WORLD_DAEMON = 20, WORLD_SLOTS = 4, WORLD_CUTS_MAX = 128 };

/* Numbered messages in a session from one node to another. */
struct flow {
    struct list of_world;
    struct mesh_session *session; /* the sender's; NULL: it has ended there */
    bool has_ended_at_receiver;
    uint64_t sent;
    uint64_t received;
    uint64_t wrong; /* messages that were not the next one, or were damaged */
    uint64_t delay_max_ms;
};

struct world_node {
    struct world *world;
    unsigned index;
    uint64_t epoch;
    struct mesh_map map;
    struct mesh_relay *relay; /* NULL: the node is dead */
    struct mesh_sessions *sessions;
    bool is_hung;
    bool has_news;
};

struct world {
    struct world_node *nodes;
    unsigned count;
    unsigned leaves;
    uint64_t now_ms;
    struct prng prng;
    unsigned loss; /* percent of the frames that each relay drops */
    struct list flows;
    struct list slots[WORLD_SLOTS]; /* packets by the millisecond of their arrival */
    struct list held;
    struct payload *last_states;
    unsigned cuts[WORLD_CUTS_MAX][2];
    unsigned cut_count;
    /* counted on the links: */
    uint64_t frames;
    uint64_t floods; /* messages with states */
    uint64_t flood_bytes;
    unsigned hops_max;
};

/* Start all nodes, and run until each reaches all others. */
void world_open(struct world *self, unsigned count, unsigned leaves, uint64_t seed);
void world_close(struct world *self);
void world_run(struct world *self, unsigned ms);

void world_hang(struct world *self, unsigned index, bool is_hung);
void world_cut(struct world *self, unsigned one, unsigned other);
void world_heal(struct world *self);
void world_kill(struct world *self, unsigned index);
void world_start(struct world *self, unsigned index);
/* Give one node a catalogue without the last `missing` nodes. */
void world_set_members(struct world *self, unsigned index, unsigned missing);

/* The world owns the flow. Its session is NULL if it could not be opened. */
struct flow *world_flow(struct world *self, unsigned from, unsigned to);
/* Send a message with `padding` more bytes, unless the session has ended. */
void flow_send(struct world *world, struct flow *self, size_t padding);
void flow_end(struct flow *self);

#endif
