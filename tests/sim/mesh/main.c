/* mesh NODES SECONDS SEED: simulates nodes that run common/mesh. First it measures the healthy
 * mesh. Then two nodes begin to hang in each second, for 5 s each, while others send 50 messages a
 * second in each of 100 sessions. Fails if the mesh misses a figure of docs/internals/mesh.md. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/minmax.h"
#include "tests/unit/common/mesh/world.h"

enum {
    LEAVES = 16,
    LINKS_MAX = 60,
    HOPS_MAX = 3,
    FLOWS = 100,
    STEP_MS = 20,
    HANG_EVERY_MS = 500,
    HANG_MS = 5000,
    HUNG_MAX = HANG_MS / HANG_EVERY_MS,
};

/* Follow the route between each two nodes. */
static bool check_healthy(struct world *world)
{
    uint64_t links_max = 0;
    uint64_t hops_max = 0;
    uint64_t hops_sum = 0;
    for (unsigned from = 0; from < world->count; from++) {
        uint64_t links = 0;
        for (uint32_t to = 1; to <= world->count; to++) {
            uint64_t hops = 0;
            bool is_detour = false;
            for (uint32_t at = from + 1; at != to && hops <= MESH_HOPS_MAX; hops++) {
                at = at != 0 ? mesh_map_next(&world->nodes[at - 1].map, to, &is_detour) : 0;
            }
            links += hops == 1;
            hops_sum += hops;
            hops_max = max_u64(hops_max, hops);
        }
        links_max = max_u64(links_max, links);
    }
    printf("%u nodes: at most %" PRIu64 " links and %" PRIu64 " hops, %.2f hops on average\n",
           world->count, links_max, hops_max,
           (double) hops_sum / world->count / (world->count - 1));
    return links_max <= LINKS_MAX && hops_max <= HOPS_MAX;
}

static unsigned pick(struct world *world, const bool *is_taken)
{
    unsigned index = 0;
    do {
        index = (unsigned) prng_below(&world->prng, world->count);
    } while (is_taken[index] || world->nodes[index].is_hung);
    return index;
}

static bool check_flows(const struct world *world)
{
    struct flow sum = {0};
    LIST_FOREACH (&world->flows, at) {
        const struct flow *flow = LIST_ENTRY(at, struct flow, of_world);
        sum.sent += flow->sent;
        sum.received += flow->received;
        sum.wrong += flow->wrong + (flow->session == NULL);
        sum.delay_max_ms = max_u64(sum.delay_max_ms, flow->delay_max_ms);
    }
    printf("%" PRIu64 " messages: %" PRIu64 " lost, %" PRIu64 " out of order or with an ended "
           "session; at most %u hops and %" PRIu64 " ms\n",
           sum.sent, sum.sent - sum.received, sum.wrong, world->hops_max, sum.delay_max_ms);
    return sum.sent != 0 && sum.received == sum.sent && sum.wrong == 0;
}

static bool check_churn(struct world *world, unsigned seconds)
{
    static bool is_end[MESH_NUMBERS];
    struct flow *flows[FLOWS];
    unsigned hung[HUNG_MAX];
    unsigned ends[2 * FLOWS];
    unsigned end_count = (unsigned) min_u64(world->count / 3, 2 * (uint64_t) FLOWS);
    unsigned changes = 0;
    for (unsigned i = 0; i < end_count; i++) {
        ends[i] = pick(world, is_end);
        is_end[ends[i]] = true;
    }
    for (unsigned i = 0; i < FLOWS; i++) {
        flows[i] =
            world_flow(world, ends[i % end_count], ends[(i + 1 + i / end_count) % end_count]);
    }
    world->floods = world->flood_bytes = 0;
    for (unsigned ms = 0; ms < seconds * 1000; ms += STEP_MS) {
        unsigned *slot = &hung[ms / HANG_EVERY_MS % HUNG_MAX];
        if (ms % HANG_EVERY_MS == 0 && ms >= HANG_MS) {
            world_hang(world, *slot, false);
            changes++;
        }
        if (ms % HANG_EVERY_MS == 0) {
            *slot = pick(world, is_end);
            world_hang(world, *slot, true);
            changes++;
        }
        for (unsigned i = 0; i < FLOWS; i++) {
            flow_send(world, flows[i], 100);
        }
        world_run(world, STEP_MS);
    }
    world_run(world, MESH_UNACKED_MS);
    printf(
        "a node that hangs or continues costs each node %" PRIu64 " floods with %" PRIu64 " KiB\n",
        world->floods / changes / world->count, world->flood_bytes / changes / world->count / 1024);
    return check_flows(world);
}

int main(int argc, char **argv)
{
    unsigned long count = argc == 4 ? strtoul(argv[1], NULL, 10) : 0;
    unsigned long seconds = argc == 4 ? strtoul(argv[2], NULL, 10) : 0;
    if (count < 50 || count > MESH_NUMBERS || seconds < 1 || seconds > 3600) {
        (void) fprintf(stderr, "usage: mesh NODES (50 to 1024) SECONDS SEED\n");
        return 2;
    }
    struct world world;
    world_open(&world, (unsigned) count, LEAVES, strtoull(argv[3], NULL, 10));
    bool is_good = check_healthy(&world);
    is_good = check_churn(&world, (unsigned) seconds) && is_good;
    world_close(&world);
    return is_good ? 0 : 1;
}
