/* Routerds of other nodes: they are told our registrations and must confirm them, but are never
 * asked for routes. */
#include <string.h>

#include "common/wire/fields.h"
#include "common/wire/route_lease.h"
#include "tests/lib/test.h"
#include "tests/unit/frontd/topics/routers/fake.h"

enum {
    NODES = RAILGUN__BUS_TYPE__BUS_ROUTE_NODES,
    SUBSCRIBE = RAILGUN__BUS_TYPE__BUS_ROUTE_SUBSCRIBE,
    SYNCED = RAILGUN__BUS_TYPE__BUS_ROUTE_SYNCED,
    APPLIED = RAILGUN__BUS_TYPE__BUS_ROUTE_APPLIED,
    CLAIM = RAILGUN__BUS_TYPE__BUS_ROUTE_CLAIM,
    ROUTERDS = RAILGUN__BUS_TYPE__BUS_ROUTE_ROUTERDS,
    TICK_MS = 150, /* one tick and a little more */
};

/* Another node joins, and its routerd becomes ready. */
static void far_join(void)
{
    fake.far_node = 2;
    routers_nodes_changed(fake.routers);
    fake_turn();
    fake_up(FAKE_FAR);
    fake_reset(FAKE_FAR);
    const struct fake_sent *sent = fake_expect(FAKE_FAR, SYNCED);
    fake_changes(FAKE_FAR, NULL, true, fake_number(sent, ROUTE_SYNCED__ROUND));
    (void) fake_expect(FAKE_FAR, APPLIED);
}

TEST(a_registration_is_confirmed_when_other_nodes_have_confirmed_it)
{
    fake_make_ready(0);
    far_join();
    struct registration *one = fake_add(11);
    fake_turn();
    (void) fake_expect(FAKE_FAR, SUBSCRIBE);
    fake_confirm(0, one->serial);
    ck_assert_uint_eq(fake.confirmed_count, 0);
    fake_confirm(FAKE_FAR, one->serial);
    ck_assert_uint_eq(fake.confirmed_count, 1);
    fake_free(&one);
}

TEST(a_node_that_is_gone_delays_confirmations_until_its_lease_ends)
{
    fake_make_ready(0);
    far_join();
    struct registration *one = fake_add_confirmed(11);
    fake_down(FAKE_FAR);
    fake_pass(ROUTE_LEASE_MS - TICK_MS);
    ck_assert_uint_eq(fake.confirmed_count, 0);
    fake_pass(2 * TICK_MS);
    ck_assert_uint_eq(fake.confirmed_count, 1);
    fake_free(&one);
}

TEST(a_node_that_was_removed_delays_nothing)
{
    fake_make_ready(0);
    far_join();
    struct registration *one = fake_add_confirmed(11);
    fake.far_node = 0;
    routers_nodes_changed(fake.routers);
    fake_down(FAKE_FAR);
    ck_assert_uint_eq(fake.confirmed_count, 1);
    fake_pass(2 * ROUTE_LEASE_MS);
    ck_assert_str_eq(fake.cuts, "");
    fake_free(&one);
}

TEST(a_node_that_was_never_reached_delays_confirmations_only_at_first)
{
    fake_make_ready(0);
    fake.far_node = 2;
    routers_nodes_changed(fake.routers);
    struct registration *one = fake_add_confirmed(11);
    ck_assert_uint_eq(fake.confirmed_count, 0);
    fake_pass(ROUTE_LEASE_MS + TICK_MS);
    ck_assert_uint_eq(fake.confirmed_count, 1);
    struct registration *two = fake_add_confirmed(12);
    ck_assert_uint_eq(fake.confirmed_count, 2);
    fake_free(&one);
    fake_free(&two);
}

static struct registration *one_of_two_nodes(void)
{
    fake_make_ready(0);
    far_join();
    struct registration *one = fake_add_confirmed(11);
    fake_confirm(FAKE_FAR, one->serial);
    return one;
}

static void far_returns(const struct registration *one)
{
    fake_up(FAKE_FAR);
    fake_reset(FAKE_FAR);
    ck_assert_ptr_null(strstr(fake.cuts, "back"));
    fake_confirm(FAKE_FAR, one->serial);
}

TEST(subscribers_are_told_when_another_node_is_cut_off_and_when_it_is_back)
{
    struct registration *one = one_of_two_nodes();
    fake_down(FAKE_FAR);
    fake_pass(ROUTE_PAUSE_MS - TICK_MS);
    ck_assert_str_eq(fake.cuts, "");
    fake_pass(2 * TICK_MS);
    ck_assert_str_eq(fake.cuts, "cut 2 ");
    fake_pass(2 * ROUTE_LEASE_MS);
    far_returns(one);
    ck_assert_str_eq(fake.cuts, "cut 2 back 2 ");
    fake_pass(2 * ROUTE_LEASE_MS);
    ck_assert_str_eq(fake.cuts, "cut 2 back 2 ");
    fake_free(&one);
}

/* While the connection was lost, the other node's routerd has removed our subscriptions, but the
 * frontds there have continued to publish. */
TEST(subscribers_are_told_of_a_connection_to_another_node_that_was_lost_for_a_moment)
{
    struct registration *one = one_of_two_nodes();
    fake_down(FAKE_FAR);
    far_returns(one);
    ck_assert_str_eq(fake.cuts, "back 2 ");
    fake_free(&one);
}

/* The new routerd waits for our subscriptions before it answers the frontds of its node. */
TEST(subscribers_miss_nothing_when_a_routerd_of_another_node_starts_again)
{
    struct registration *one = one_of_two_nodes();
    fake_down(FAKE_FAR);
    fake.epoch++;
    far_returns(one);
    ck_assert_str_eq(fake.cuts, "");
    fake_free(&one);
}

TEST(other_nodes_are_never_asked_for_routes)
{
    far_join();
    ck_assert(!fake_finds("a"));
    fake_turn();
    fake_expect_nothing(FAKE_FAR);
    fake_make_ready(0);
    ck_assert_uint_eq(fake_resolve("b", 1), 0);
    ck_assert_uint_eq(routers_ready_count(fake.routers), 1);
}

/* A new subscriber on another node waits until this node knows it, but only for ROUTE_LEASE_MS.
 * After that, the routes that this node has stored may lack the subscriber. */
TEST(without_a_ready_routerd_here_known_routes_are_used_only_for_a_moment_if_there_are_other_nodes)
{
    fake_make_ready(0);
    far_join();
    (void) fake_resolve("a", 1);
    ck_assert(fake_finds("a"));
    fake_down(0);
    fake_up(0); /* routerd 0 does not become ready */
    fake_pass(ROUTE_PAUSE_MS - TICK_MS);
    ck_assert(fake_finds("a"));
    fake_pass(2 * TICK_MS);
    ck_assert(!fake_finds("a"));
    fake_pass(2 * ROUTE_LEASE_MS);
    ck_assert(!fake_finds("a"));
    fake_down(0);
    fake_make_ready(0);
    (void) fake_resolve("a", 1);
    ck_assert(fake_finds("a"));
}

TEST(all_routerds_of_another_node_must_confirm_registrations)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    far_join();
    struct registration *one = fake_add(11);
    pb_append_varint(&meta, ROUTE_ROUTERDS__INSTANCES, 1 << 0 | 1 << 1);
    fake_make_ready(0);
    fake_say(FAKE_FAR, ROUTERDS, buf_span(&meta));
    fake_confirm(0, one->serial);
    fake_confirm(FAKE_FAR, one->serial);
    ck_assert_uint_eq(fake.confirmed_count, 0);
    fake_up(FAKE_FAR + 1);
    fake_reset(FAKE_FAR + 1);
    (void) fake_expect(FAKE_FAR + 1, SUBSCRIBE);
    fake_confirm(FAKE_FAR + 1, one->serial);
    ck_assert_uint_eq(fake.confirmed_count, 1);
    fake_free(&one);
}

TEST(routerds_here_are_told_the_nodes_before_anything_else)
{
    fake_make_ready(0);
    pb_append_bytes(&fake.frontd.nodes, CATALOG_CHANGES__CLUSTER, span_of("x"));
    routers_nodes_changed(fake.routers);
    fake_turn();
    (void) fake_expect(0, NODES);
    fake_expect_nothing(0);
    struct registration *one = fake_add(11);
    fake_reset(0);
    (void) fake_expect(0, NODES);
    (void) fake_expect(0, SUBSCRIBE);
    fake_free(&one);
    buf_release(&fake.frontd.nodes);
}

static void count_grant(void *ud, int result)
{
    *(unsigned *) ud += result == 0;
}

static void expect_claim_order(unsigned first, unsigned second, unsigned third)
{
    unsigned grants = 0;
    struct claim *claim = routers_claim(fake.routers, span_of("default"), span_of("mine"), 99,
                                        count_grant, NULL, &grants);
    fake_turn();
    fake_expect_nothing(second);
    fake_expect_nothing(third);
    fake_reply(fake_expect(first, CLAIM), 0, (struct span){0});
    fake_turn();
    const struct fake_sent *open = fake_expect(second, CLAIM);
    fake_reply(fake_expect(third, CLAIM), 0, (struct span){0});
    fake_turn();
    ck_assert_uint_eq(grants, 0);
    fake_reply(open, 0, (struct span){0});
    fake_turn();
    ck_assert_uint_eq(grants, 1);
    routers_release(fake.routers, &claim);
}

static void skip_sent(void)
{
    for (unsigned i = 0; i < FAKE_ROUTERS; i++) {
        while (fake_next(i) != NULL) {
        }
    }
}

TEST(a_name_is_claimed_at_the_lowest_node_and_then_at_all_others_at_once)
{
    fake_make_ready(1);
    fake_make_ready(0);
    far_join();
    skip_sent();
    fake.frontd.node = fake.far_node + 1;
    expect_claim_order(FAKE_FAR, 0, 1);
    skip_sent();
    fake.frontd.node = fake.far_node - 1;
    expect_claim_order(0, 1, FAKE_FAR);
}
