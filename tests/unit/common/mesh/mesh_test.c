/* Tables, floods and routes of the mesh, and what a relay refuses. */
#include "common/base/err.h"
#include "tests/lib/test.h"
#include "tests/unit/common/mesh/world.h"

static unsigned count_leaves(unsigned count, unsigned own)
{
    static struct mesh_table table;
    struct mesh_member members[MESH_NUMBERS];
    unsigned leaves = 0;
    for (unsigned i = 0; i < count; i++) {
        members[i] = (struct mesh_member){i + 1, (uint16_t) i};
    }
    mesh_table_fill(&table, own + 1, members, count, 16);
    for (unsigned i = 0; i < count; i++) {
        leaves += i != own && mesh_table_is_leaf(&table, i) && mesh_table_has_link(&table, i);
    }
    return leaves;
}

TEST(up_to_17_nodes_are_all_leaves_of_each_other)
{
    for (unsigned count = 1; count <= 20; count++) {
        for (unsigned own = 0; own < count; own++) {
            ck_assert_uint_eq(count_leaves(count, own), count <= 17 ? count - 1 : 16);
        }
    }
}

TEST(both_ends_want_a_link_also_if_mesh_numbers_are_free)
{
    enum { COUNT = 60 };
    static struct mesh_table tables[COUNT];
    struct mesh_member members[COUNT];
    for (unsigned i = 0; i < COUNT; i++) {
        members[i] = (struct mesh_member){500 - i, (uint16_t) (i * 17 + i % 3)};
    }
    for (unsigned i = 0; i < COUNT; i++) {
        mesh_table_fill(&tables[i], members[i].node, members, COUNT, 4);
    }
    for (unsigned i = 0; i < COUNT; i++) {
        for (unsigned k = 0; k < COUNT; k++) {
            ck_assert(mesh_table_has_link(&tables[i], members[k].number) ==
                      mesh_table_has_link(&tables[k], members[i].number));
            ck_assert(i == k || mesh_table_has_link(&tables[i], tables[i].hops[members[k].number]));
        }
    }
}

TEST(a_link_that_is_silent_for_a_second_is_down_and_comes_back)
{
    struct world world CLOSED_BY(world_close);
    world_open(&world, 3, 16, 1);
    struct mesh_map *map = &world.nodes[0].map;
    world_run(&world, 5000);
    ck_assert(mesh_map_link_counts(map, 2));
    world_cut(&world, 0, 1);
    world_run(&world, MESH_SILENT_MS + MESH_STATE_MS);
    ck_assert(!mesh_map_link_counts(map, 2));
    ck_assert(mesh_map_reaches(map, 2));
    world_heal(&world);
    world_run(&world, 2 * MESH_STATE_MS);
    ck_assert(mesh_map_link_counts(map, 2));
}

TEST(a_relay_that_stood_still_does_not_blame_its_links)
{
    struct world world CLOSED_BY(world_close);
    world_open(&world, 3, 16, 1);
    ck_assert(!mesh_relay_tick(world.nodes[0].relay, world.now_ms + 5000));
}

/* The last state of a dead node still lists its links, and so may a state that is late. */
TEST(a_link_counts_only_if_both_ends_list_it)
{
    struct world world CLOSED_BY(world_close);
    world_open(&world, 3, 16, 1);
    world_hang(&world, 1, true);
    world_cut(&world, 0, 1);
    world_run(&world, 2 * MESH_SILENT_MS);
    world_hang(&world, 2, true);
    mesh_relay_connect(world.nodes[0].relay, (struct mesh_port){2, 0}, 1, world.now_ms);
    uint64_t epochs[MESH_DAEMONS] = {0};
    bool links[MESH_NUMBERS] = {false};
    struct buf bytes CLOSED_BY(buf_release) = {0};
    mesh_state_write(&(struct mesh_state){.member = {2, 1}, .counter = 99}, epochs, links, &bytes);
    ck_assert_int_eq(mesh_relay_states(world.nodes[0].relay, 3, buf_span(&bytes), world.now_ms), 1);
    world_run(&world, 2 * MESH_STATE_MS);
    ck_assert(mesh_state_lists(mesh_map_state(&world.nodes[0].map, 1), 1));
    ck_assert(!mesh_map_reaches(&world.nodes[0].map, 2));
}

TEST(a_relay_that_restarts_replaces_its_old_state)
{
    struct world world CLOSED_BY(world_close);
    world_open(&world, 3, 16, 1);
    for (unsigned round = 0; round < 8; round++) {
        world_kill(&world, 2);
        world_start(&world, 2);
        world_run(&world, 3 * MESH_STATE_MS);
        ck_assert_uint_eq(mesh_map_epoch(&world.nodes[0].map, 3, WORLD_DAEMON),
                          world.nodes[2].epoch);
    }
}

TEST(a_node_whose_catalogue_was_behind_reaches_the_new_nodes)
{
    struct world world CLOSED_BY(world_close);
    world_open(&world, 5, 16, 1);
    world_kill(&world, 0);
    world_start(&world, 0);
    world_set_members(&world, 0, 1);
    world_run(&world, 1000);
    ck_assert(!mesh_map_reaches(&world.nodes[0].map, 5));
    world_set_members(&world, 0, 0);
    world_run(&world, 2 * MESH_STATE_MS);
    ck_assert(mesh_map_link_counts(&world.nodes[0].map, 5));
}

TEST(frames_find_a_way_around_every_cut_link_without_circles)
{
    enum { COUNT = 48, CUTS = 100 };
    struct world world CLOSED_BY(world_close);
    struct flow *flows[COUNT][COUNT];
    world_open(&world, COUNT, 4, 1);
    while (world.cut_count < CUTS) {
        unsigned one = (unsigned) prng_below(&world.prng, COUNT);
        unsigned other = (unsigned) prng_below(&world.prng, COUNT);
        if (mesh_table_has_link(&world.nodes[one].map.table, other)) {
            world_cut(&world, one, other);
        }
    }
    world_run(&world, 2 * MESH_SILENT_MS);
    for (unsigned i = 0; i < COUNT * COUNT; i++) {
        flows[i / COUNT][i % COUNT] = world_flow(&world, i / COUNT, i % COUNT);
        flow_send(&world, flows[i / COUNT][i % COUNT], 0);
    }
    world_run(&world, 100);
    for (unsigned i = 0; i < COUNT * COUNT; i++) {
        ck_assert_uint_eq(flows[i / COUNT][i % COUNT]->received, i / COUNT != i % COUNT);
    }
    ck_assert_uint_le(world.hops_max, 4);
}

/* Pastry's rule leads to the node's former neighbours, whose detours lead back. */
TEST(all_nodes_reach_a_node_that_has_only_one_link_left)
{
    enum { COUNT = 100 };
    struct world world CLOSED_BY(world_close);
    world_open(&world, COUNT, 4, 1);
    for (unsigned last = 1; last < 4; last++) {
        for (unsigned i = 1; i < COUNT; i++) {
            if (i != last) {
                world_cut(&world, 0, i);
            }
        }
        world_run(&world, MESH_SILENT_MS + 2 * MESH_STATE_MS);
        for (uint32_t from = 2; from <= COUNT; from++) {
            bool is_detour = false;
            uint32_t at = from;
            for (unsigned hops = 0; at > 1 && hops < MESH_HOPS_MAX; hops++) {
                at = mesh_map_next(&world.nodes[at - 1].map, 1, &is_detour);
            }
            ck_assert_uint_eq(at, 1);
        }
        world_heal(&world);
    }
}

TEST(the_same_message_to_all_nodes_crosses_each_link_once)
{
    enum { COUNT = 48 };
    struct world world CLOSED_BY(world_close);
    const struct span message = span_of("news");
    world_open(&world, COUNT, 4, 1);
    for (unsigned i = 1; i < COUNT; i++) {
        mesh_session_write(world_flow(&world, 0, i)->session, &message, 1);
    }
    world_run(&world, 20); /* acknowledgements come later */
    ck_assert_uint_eq(world.frames, COUNT - 1);
    world_run(&world, 100);
    ck_assert_uint_eq(mesh_sessions_count(world.nodes[0].sessions).kept_bytes, 0);
}

/* Returns what the relay of node 1 makes of a frame for node 2. */
static int offer(struct world *world, struct mesh_port port, struct mesh_address from, uint8_t hops)
{
    struct buf head CLOSED_BY(buf_release) = {0};
    mesh_frame_begin(&head, &from, hops);
    mesh_frame_add(&head, &(struct mesh_entry){.to = {2, WORLD_DAEMON, 1}});
    return mesh_relay_frame(world->nodes[0].relay, port, buf_span(&head), &(struct slice){0},
                            world->now_ms);
}

TEST(a_relay_drops_frames_of_strangers_and_those_that_went_too_far)
{
    const struct mesh_port link = {3, 0};
    const struct mesh_port daemon = {0, 40};
    struct world world CLOSED_BY(world_close);
    world_open(&world, 4, 16, 1);
    ck_assert_int_eq(offer(&world, link, (struct mesh_address){4, 40, 1}, MESH_HOPS_MAX - 1), 0);
    ck_assert_int_eq(offer(&world, link, (struct mesh_address){4, 40, 1}, MESH_HOPS_MAX), 1);
    ck_assert_int_eq(offer(&world, link, (struct mesh_address){1, 40, 1}, 1), 1);
    ck_assert_int_eq(offer(&world, daemon, (struct mesh_address){1, 40, 1}, 0), 0);
    ck_assert_int_eq(offer(&world, daemon, (struct mesh_address){1, 41, 1}, 0), 1);
    ck_assert_int_eq(offer(&world, daemon, (struct mesh_address){3, 40, 1}, 0), 1);
    ck_assert_int_eq(offer(&world, link, (struct mesh_address){4, 64, 1}, 1), ERR_PROTOCOL);
    world_set_members(&world, 0, 1);
    ck_assert_int_eq(offer(&world, link, (struct mesh_address){4, 40, 1}, 1), 1);
}
