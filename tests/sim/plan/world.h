/* world: a cluster of many nodes for raftd/leader/plan.h. The plan is the real one; nodes, copies
 * and the leaders of streams are simulated. The catalogue's leader never fails by itself.
 *
 * The leader of a stream is taken to carry out each placement as soon as the copy is done, without
 * its own check that a majority stays. So the plan alone must never cost one. */
#ifndef TESTS_SIM_PLAN_WORLD_H
#define TESTS_SIM_PLAN_WORLD_H

#include "raftd/leader/plan.h"

enum { MB = 1000000, MINUTE = 60, HOUR = 3600, ZONES = 3, WORLD_NODES_MAX = 1000 };

struct world_node {
    struct plan_node seen;
    bool is_gone;     /* removed; it keeps its index, and counts as having no disk */
    uint64_t foreign; /* bytes on its disk that belong to others */
    uint64_t stored;
    uint64_t unfreed; /* moved away, but still in the journal */
};

struct copy {
    uint32_t stream;
    uint16_t target;
    uint64_t left;
};

struct world {
    struct prng prng;
    uint64_t now_s;
    struct world_node real[WORLD_NODES_MAX];
    struct plan_node nodes[WORLD_NODES_MAX];
    size_t node_count;
    struct plan_stream *streams;
    uint16_t (*voters)[CATALOG_REPLICAS_MAX];
    size_t stream_count;
    uint8_t replicas; /* of each stream: 3; or 1, on fewer than three machines */
    struct copy *copies;
    size_t copy_count;
    uint64_t disk_bytes;
    bool has_changed; /* a node has come or gone since the last step */
    struct plan plan;
    struct history history;
    size_t doomed;   /* streams that have lost two replicas */
    uint64_t digest; /* of all placements so far */
    uint64_t moves;
    uint64_t moved_bytes;
    uint64_t reorders;
    uint64_t last_move_s;
    uint64_t decisions;
    double decide_s; /* processor time */
};

/* A world without nodes, with room for so many. */
struct world *world_new(size_t nodes, size_t streams, uint64_t seed);
void world_destroy(struct world **self);
/* Add empty streams with replicas that the plan chooses. */
void world_found(struct world *self, size_t count);
/* Give each stream without a majority new replicas, at once, as if an operator had restored it.
 * Returns their number. */
size_t world_restore(struct world *self);

uint16_t world_join(struct world *self, unsigned zone);
void world_set_up(struct world *self, uint16_t node, bool is_up);
void world_resize(struct world *self, size_t stream, uint64_t bytes);
/* Make a plan, and let `seconds` pass. Ends the process if a rule is broken. */
void world_step(struct world *self, unsigned seconds);

/* Let time pass, with fewer plans while nothing moves. */
void world_pass(struct world *self, uint64_t seconds);

/* machines.c: the same days in clusters with several nodes on a machine. */
void machines_simulate(size_t nodes, uint64_t hours, uint64_t seed);

/* Print the text and end the process, unless the condition holds. */
__attribute__((format(printf, 3, 4))) void world_expect(const struct world *self, bool condition,
                                                        const char *format, ...);

#endif
