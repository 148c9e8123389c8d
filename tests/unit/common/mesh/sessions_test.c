/* Relayed sessions: order, repeats, limits and ends. In a world of three nodes whose link between
 * the first two is cut, the third node is the relay. */
#include "tests/lib/test.h"
#include "tests/unit/common/mesh/world.h"

static void open_cut(struct world *world, unsigned count)
{
    world_open(world, count, 16, 1);
    world_cut(world, 0, 1);
    world_run(world, 2 * MESH_SILENT_MS);
}

static void send_for(struct world *world, struct flow *flow, unsigned ms)
{
    for (unsigned i = 0; i < ms; i += 10) {
        flow_send(world, flow, prng_below(&world->prng, 10) == 0 ? 70000 : 100);
        world_run(world, 10);
    }
}

static void expect_whole(struct world *world, const struct flow *flow)
{
    world_run(world, 10000);
    ck_assert_ptr_nonnull(flow->session);
    ck_assert_uint_eq(flow->received, flow->sent);
    ck_assert_uint_eq(flow->wrong, 0);
}

TEST(messages_arrive_once_and_in_order_although_frames_are_dropped)
{
    struct world world CLOSED_BY(world_close);
    open_cut(&world, 3);
    struct flow *flow = world_flow(&world, 0, 1);
    world.loss = 5;
    send_for(&world, flow, 1000);
    expect_whole(&world, flow);
}

/* A relay that continues passes on frames that were repeated long ago. */
TEST(a_relay_that_dies_or_hangs_costs_no_message)
{
    struct world world CLOSED_BY(world_close);
    open_cut(&world, 4);
    struct flow *flow = world_flow(&world, 0, 1);
    for (unsigned relay = 2; relay < 4; relay++) {
        send_for(&world, flow, 100);
        world_hang(&world, relay, true);
        send_for(&world, flow, 3000);
        world_hang(&world, relay, false);
        send_for(&world, flow, 500);
        flow_send(&world, flow, 0);
        world_run(&world, 1);
        world_kill(&world, relay);
        send_for(&world, flow, 500);
        world_start(&world, relay);
        send_for(&world, flow, 500);
    }
    expect_whole(&world, flow);
}

TEST(an_idle_session_sends_nothing)
{
    struct world world CLOSED_BY(world_close);
    open_cut(&world, 3);
    struct flow *flow = world_flow(&world, 0, 1);
    send_for(&world, flow, 100);
    world_run(&world, 100);
    uint64_t frames = world.frames;
    expect_whole(&world, flow);
    ck_assert_uint_eq(world.frames, frames);
    ck_assert_uint_eq(mesh_sessions_count(world.nodes[0].sessions).repeats, 0);
}

TEST(a_sender_has_no_room_beyond_the_limits_of_session_and_daemon)
{
    enum { COUNT = 20, MIB = 1 << 20 };
    struct world world CLOSED_BY(world_close);
    struct flow *flow = NULL;
    world_open(&world, COUNT, 16, 1);
    for (unsigned i = 1; i < COUNT; i++) {
        flow = world_flow(&world, 0, i);
        while (mesh_session_has_room(flow->session) && flow->sent < 5) {
            flow_send(&world, flow, MIB);
        }
        ck_assert_uint_eq(flow->sent, i <= 16 ? 4 : 1);
    }
    world_run(&world, 200);
    ck_assert(mesh_session_has_room(flow->session));
    ck_assert_uint_eq(mesh_sessions_count(world.nodes[0].sessions).kept_bytes, 0);
}

TEST(a_message_above_the_limit_ends_the_session)
{
    struct world world CLOSED_BY(world_close);
    open_cut(&world, 3);
    struct flow *flow = world_flow(&world, 0, 1);
    flow_send(&world, flow, 8 << 20);
    world_run(&world, 50);
    ck_assert_ptr_null(flow->session);
}

static struct flow *open_idle(struct world *world)
{
    open_cut(world, 3);
    struct flow *flow = world_flow(world, 0, 1);
    flow_send(world, flow, 0);
    world_run(world, 100);
    ck_assert_uint_eq(flow->received, 1);
    return flow;
}

TEST(a_session_ends_at_once_when_its_peer_has_a_new_epoch)
{
    struct world world CLOSED_BY(world_close);
    struct flow *flow = open_idle(&world);
    world_kill(&world, 1);
    world_start(&world, 1);
    world_run(&world, 4 * MESH_STATE_MS);
    ck_assert_ptr_null(flow->session);
}

TEST(a_session_ends_when_its_peer_cannot_be_reached_for_a_second)
{
    struct world world CLOSED_BY(world_close);
    struct flow *flow = open_idle(&world);
    world_kill(&world, 2);
    world_run(&world, MESH_AWAY_MS / 2);
    ck_assert_ptr_nonnull(flow->session);
    world_run(&world, MESH_AWAY_MS);
    ck_assert_ptr_null(flow->session);
    ck_assert(flow->has_ended_at_receiver);
}

TEST(a_session_ends_when_frames_are_not_acknowledged)
{
    struct world world CLOSED_BY(world_close);
    struct flow *flow = open_idle(&world);
    world.loss = 100;
    send_for(&world, flow, MESH_UNACKED_MS - MESH_REPEAT_MS);
    ck_assert_ptr_nonnull(flow->session);
    send_for(&world, flow, 2 * MESH_REPEAT_MS);
    ck_assert_ptr_null(flow->session);
}

TEST(an_idle_peer_learns_of_an_end_that_it_has_missed)
{
    struct world world CLOSED_BY(world_close);
    struct flow *flow = open_idle(&world);
    world.loss = 100;
    flow_end(flow);
    world_run(&world, 3000);
    ck_assert(!flow->has_ended_at_receiver);
    world.loss = 0;
    world_run(&world, 2 * MESH_REPEAT_MS);
    ck_assert(flow->has_ended_at_receiver);
    uint64_t frames = world.frames;
    world_run(&world, 3000);
    ck_assert_uint_eq(world.frames, frames);
}

TEST(the_last_messages_arrive_before_the_end)
{
    struct world world CLOSED_BY(world_close);
    struct flow *flow = open_idle(&world);
    flow_send(&world, flow, 100000);
    flow_end(flow);
    world_run(&world, 20);
    ck_assert_uint_eq(flow->received, 2);
    ck_assert(flow->has_ended_at_receiver);
}

TEST(late_frames_do_not_begin_an_old_session_again)
{
    struct world world CLOSED_BY(world_close);
    world_open(&world, 3, 16, 1);
    world_cut(&world, 0, 1); /* keeps the first frame until it heals */
    struct flow *old = world_flow(&world, 0, 1);
    send_for(&world, old, 2000);
    flow_end(old);
    world_run(&world, 100);
    struct flow *flow = world_flow(&world, 0, 1);
    send_for(&world, flow, 100);
    world_heal(&world);
    send_for(&world, flow, 100);
    expect_whole(&world, flow);
    ck_assert_uint_eq(old->received, old->sent);
}

TEST(the_sessions_of_a_removed_node_end)
{
    struct world world CLOSED_BY(world_close);
    world_open(&world, 3, 16, 1);
    struct flow *flow = world_flow(&world, 2, 0);
    send_for(&world, flow, 100);
    world_set_members(&world, 0, 1);
    send_for(&world, flow, 100);
    ck_assert(flow->has_ended_at_receiver);
    ck_assert_uint_eq(flow->received, 10);
}
