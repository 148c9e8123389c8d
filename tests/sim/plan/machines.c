/* machines: days in which disks and whole machines fail, fill and are replaced, and streams are
 * created meanwhile. world.c checks each placement. There are at most two zones, because three
 * would keep the replicas apart by themselves. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#include "common/base/minmax.h"
#include "tests/sim/plan/world.h"

enum { STREAMS_PER_NODE = 40, NEW_STREAMS = 3, DISKS_MAX = 4 };

/* Of the days without names, as the plan of version 0.3.0 places them. */
static const uint64_t RELEASED_DIGEST = UINT64_C(0xf7c040475166064b);

struct layout {
    size_t machines; /* with 2, 3, 4, 1, 2 ... nodes */
    bool has_zones;
    bool has_names;
};

static bool is_in_use(const struct world *self, uint16_t node)
{
    return self->real[node].seen.is_up && !self->real[node].seen.is_removing;
}

/* Returns how many nodes in use are on the machine of this one. */
static size_t find_siblings(const struct world *self, uint16_t node, uint16_t ret_nodes[DISKS_MAX])
{
    uint16_t machine = self->real[node].seen.machine;
    size_t count = 0;
    for (uint16_t i = 0; i < self->node_count; i++) {
        if (is_in_use(self, i) &&
            (i == node || (machine != 0 && self->real[i].seen.machine == machine))) {
            ret_nodes[count++] = i;
        }
    }
    return count;
}

static void add_machine(struct world *self, size_t disks, unsigned zone, bool has_name)
{
    uint16_t machine = has_name ? (uint16_t) (self->node_count + 1) : 0;
    for (size_t i = 0; i < disks; i++) {
        self->real[world_join(self, zone)].seen.machine = machine;
    }
}

static void add_streams(struct world *self, size_t count)
{
    world_found(self, count);
    for (size_t i = self->stream_count - count; i < self->stream_count; i++) {
        world_resize(self, i, prng_below(&self->prng, 100) * MB);
    }
}

/* Stop these nodes, create streams, and let the time pass. */
static void stop(struct world *self, const uint16_t *nodes, size_t count, uint64_t seconds)
{
    for (size_t i = 0; i < count; i++) {
        world_set_up(self, nodes[i], false);
    }
    add_streams(self, NEW_STREAMS);
    world_pass(self, seconds);
    for (size_t i = 0; i < self->stream_count; i++) {
        world_expect(self, self->streams[i].has_leader, "one machine stops a stream");
    }
}

static void expect_empty(struct world *self, const uint16_t *nodes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        world_expect(self, !self->nodes[nodes[i]].is_named, "node %u is not replaced",
                     nodes[i] + 1U);
    }
}

static void disturb(struct world *self, const struct layout *layout, uint16_t node)
{
    uint16_t nodes[DISKS_MAX];
    size_t count = find_siblings(self, node, nodes);
    struct world_node *real = &self->real[node];
    const struct plan_node was = real->seen;
    uint64_t event =
        prng_below(&self->prng, self->node_count + DISKS_MAX < WORLD_NODES_MAX ? 10 : 6);
    if (event < 5) { /* a reboot, or a longer outage */
        stop(self, nodes, count, prng_below(&self->prng, HOUR / 2));
        for (size_t i = 0; i < count; i++) {
            world_set_up(self, nodes[i], true);
        }
    } else if (event == 5) {
        real->foreign = self->disk_bytes / 100 * 87 - min_u64(real->stored, self->disk_bytes / 2);
        world_pass(self, HOUR);
        real->foreign = 0;
    } else if (event < 9) { /* a disk dies or is removed; a new one comes after the healing */
        real->seen.is_drained = real->seen.is_removing = event == 8;
        stop(self, &node, event != 8, HOUR);
        expect_empty(self, &node, 1);
        self->real[world_join(self, was.zone)].seen.machine = was.machine;
    } else { /* a machine dies; of three, it is replaced only when another one has come */
        stop(self, nodes, count, HOUR);
        expect_empty(self, nodes, layout->machines > 3 ? count : 0);
        add_machine(self, count, was.zone, layout->has_names);
        world_pass(self, HOUR);
        expect_empty(self, nodes, count);
    }
}

/* The largest difference between the loads of two siblings, by the mean load. */
static double find_gap(const struct world *self)
{
    double gap = 0;
    uint16_t nodes[DISKS_MAX];
    for (uint16_t node = 0; node < self->node_count; node++) {
        for (size_t i = is_in_use(self, node) ? find_siblings(self, node, nodes) : 0; i-- > 0;) {
            gap = fmax(gap, plan_load(&self->plan, &self->nodes[node]) -
                                plan_load(&self->plan, &self->nodes[nodes[i]]));
        }
    }
    return gap / self->plan.mean_load;
}

static struct world *simulate(struct layout layout, uint64_t hours, uint64_t seed)
{
    size_t nodes = layout.machines * DISKS_MAX;
    size_t room = nodes * STREAMS_PER_NODE + (hours * HOUR / MINUTE + 1) * NEW_STREAMS;
    struct world *self = world_new(nodes, room, seed);
    for (unsigned i = 0; i < layout.machines; i++) {
        add_machine(self, (i + 1) % DISKS_MAX + 1, layout.has_zones ? i % 2 : PLAN_NONE,
                    layout.has_names);
    }
    add_streams(self, self->node_count * STREAMS_PER_NODE);
    for (uint64_t end_s = self->now_s + hours * HOUR; self->now_s < end_s;) {
        uint16_t node = (uint16_t) prng_below(&self->prng, self->node_count);
        if (is_in_use(self, node)) { /* the next event often meets moves that are under way */
            disturb(self, &layout, node);
            world_pass(self, MINUTE + prng_below(&self->prng, 2) * HOUR);
        }
    }
    world_pass(self, (uint64_t) 2 * HOUR);
    uint64_t moves = self->moves;
    world_pass(self, HOUR);
    (void) printf("%zu machines%s: %" PRIu64 " moves; siblings differ by %.2f of the mean load\n",
                  layout.machines, layout.has_names ? "" : " without names", moves, find_gap(self));
    world_expect(self, self->moves == moves && self->copy_count == 0, "the moves have no end");
    world_expect(self, find_gap(self) <= 0.15, "the loads of siblings differ");
    return self;
}

/* Streams with one replica grow on a server, whose operator adds a disk whenever 60 % are used. The
 * disks from `own_disks` on are in a second machine. Nodes restart or are drained during moves. */
static void simulate_growth(size_t own_disks, uint64_t seed)
{
    struct world *self = world_new(1, STREAMS_PER_NODE, seed);
    uint64_t stored = 0;
    self->replicas = 1;
    add_machine(self, 1, PLAN_NONE, true);
    world_found(self, STREAMS_PER_NODE);
    while (stored * 100 < DISKS_MAX * self->disk_bytes * 55) {
        size_t stream = prng_below(&self->prng, self->stream_count);
        world_resize(self, stream, self->streams[stream].bytes + self->disk_bytes / 100);
        stored += self->disk_bytes / 100;
        if (stored * 100 > self->node_count * self->disk_bytes * 60) {
            uint16_t added = world_join(self, PLAN_NONE);
            self->real[added].seen.machine = (uint16_t) (added < own_disks ? 1 : own_disks + 1);
        }
        world_pass(self, MINUTE);
        uint16_t node = (uint16_t) prng_below(&self->prng, self->node_count);
        self->real[node].seen.is_drained = prng_below(&self->prng, 2) == 0;
        world_set_up(self, node, prng_below(&self->prng, 2) == 0);
        world_pass(self, prng_below(&self->prng, HOUR / 6));
        self->real[node].seen.is_drained = false;
        world_set_up(self, node, true);
        world_pass(self, HOUR / 2);
        for (size_t i = 0; i < self->node_count; i++) {
            world_expect(self, self->real[i].stored * 100 < self->disk_bytes * 90,
                         "a disk fills beside one with room");
        }
    }
    world_pass(self, (uint64_t) 2 * HOUR);
    uint64_t moves = self->moves;
    world_pass(self, HOUR);
    (void) printf("one replica, %zu disks in the first machine: %" PRIu64 " moves\n", own_disks,
                  moves);
    world_expect(self, self->moves == moves && self->copy_count == 0, "the moves have no end");
    world_expect(self, self->moved_bytes < 2 * stored, "streams move back and forth");
    world_destroy(&self);
}

void machines_simulate(size_t nodes, uint64_t hours, uint64_t seed)
{
    const struct layout layouts[] = {
        {3, false, true}, {4, false, true}, {nodes * 2 / 5, true, true}};
    struct world *self = simulate((struct layout){5, true, false}, 24, 1);
    world_expect(self, self->digest == RELEASED_DIGEST,
                 "nodes without machines get other placements than before: %#" PRIx64,
                 self->digest);
    world_destroy(&self);
    for (size_t i = 0; i < sizeof(layouts) / sizeof(layouts[0]); i++) {
        self = simulate(layouts[i], hours, seed);
        world_destroy(&self);
    }
    for (size_t disks = 1; disks <= DISKS_MAX; disks++) {
        simulate_growth(disks, seed);
    }
}
