/* The plan, with several nodes on a machine. */
#include "tests/lib/test.h"

#include "raftd/leader/plan.h"
#include "tests/unit/raftd/plan_site.h"

/* A letter for each node. Adds the nodes that are missing. */
static void set_machines(struct site *self, const char *machines)
{
    add_nodes(self, strlen(machines) - self->node_count);
    self->input.settings.is_balance_off = true;
    for (size_t i = 0; machines[i] != '\0'; i++) {
        self->nodes[i].machine = (uint16_t) (strchr(machines, machines[i]) - machines + 1);
    }
    (void) pass(self, MINUTE);
}

TEST_WITH(site, a_new_stream_takes_a_machine_that_is_down_before_a_sibling)
{
    uint16_t nodes[CATALOG_REPLICAS_MAX];
    set_machines(site, "aabbcc");
    set_zones(site, "xyzzzz");
    set_up(site, 4, false);
    set_up(site, 5, false);
    (void) pass(site, 0);
    for (int i = 0; i < 6; i++) {
        ck_assert(plan_found(&site->plan, 3, nodes));
        ck_assert_int_eq(1 << nodes[0] / 2 | 1 << nodes[1] / 2 | 1 << nodes[2] / 2, 7);
    }
    ck_assert(!plan_found(&site->plan, 5, nodes));
}

TEST_WITH(site, single_replicas_spread_over_the_nodes_of_a_machine_that_are_up)
{
    uint16_t nodes[CATALOG_REPLICAS_MAX];
    set_machines(site, "aaaa");
    set_up(site, 3, false);
    (void) pass(site, 0);
    for (int i = 0; i < 12; i++) {
        ck_assert(plan_found(&site->plan, 1, nodes));
        ck_assert_int_eq(nodes[0], i % 3);
    }
}

TEST_WITH(site, new_single_replicas_do_not_all_go_to_a_new_disk)
{
    uint16_t nodes[CATALOG_REPLICAS_MAX];
    set_machines(site, "aa");
    (void) add_streams(site, 12, "0", GB);
    for (int i = 1; i <= 12; i++) {
        (void) pass(site, 0);
        ck_assert(plan_found(&site->plan, 1, nodes));
        ck_assert_int_eq(nodes[0], i % 2);
    }
}

TEST_WITH(site, an_only_replica_moves_on_two_machines_and_grows_on_three_after_the_move)
{
    set_machines(site, "aabb");
    struct plan_stream *stream = add_streams(site, 1, "0", GB);
    stream->due = 3;
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_FEW_NODES), 1);
    site->nodes[0].is_removing = true;
    ck_assert_uint_eq(pass(site, 0), 1);
    set_machines(site, "aabbc");
    ck_assert_str_eq(nodes_of(stream), "1");
    ck_assert_uint_eq(settle(site), 1);
    ck_assert_uint_eq(strspn(nodes_of(stream), "124"), 3);
}

/* They are on node 0, and wait for a third machine. */
static void add_singles(struct site *self, size_t count)
{
    self->input.settings.is_balance_off = false;
    for (size_t i = 0; i < count; i++) {
        add_streams(self, 1, "0", 200 * GB)->due = 3;
    }
}

TEST_WITH(site, a_few_single_replicas_spread_over_their_machine_and_stay_on_it)
{
    set_machines(site, "aab");
    add_singles(site, 4);
    site->streams[0].is_manual = site->streams[1].is_manual = true;
    ck_assert_uint_eq(settle(site), 2);
    ck_assert_str_eq(nodes_of(&site->streams[2]), "1");
    ck_assert_str_eq(nodes_of(&site->streams[3]), "1");
}

TEST_WITH(site, a_single_replica_leaves_a_full_machine_and_returns_from_a_target_that_fills)
{
    set_machines(site, "ab");
    add_singles(site, 1);
    site->nodes[0].lacks_space = true;
    for (uint8_t votes = 0; votes <= 1; votes++) {
        site->nodes[1].lacks_space = false;
        ck_assert_uint_eq(pass(site, MINUTE), 1);
        ck_assert_str_eq(nodes_of(site->streams), "1");
        site->streams->voting = site->streams->caught_up = votes;
        site->nodes[1].lacks_space = true;
        ck_assert_uint_eq(pass(site, MINUTE), 1);
        ck_assert_str_eq(nodes_of(site->streams), "0");
        finish(site);
    }
}

TEST_WITH(site, with_three_machines_only_a_sibling_replaces_a_disk)
{
    set_machines(site, "aabbcc");
    struct plan_stream *stream = add_streams(site, 1, "024", GB);
    set_up(site, 4, false);
    ck_assert_uint_eq(pass(site, REPAIR_AFTER), 1);
    ck_assert_str_eq(nodes_of(stream), "025");
    finish(site);
    set_up(site, 5, false);
    ck_assert_uint_eq(pass(site, REPAIR_AFTER), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_NO_TARGET), 1);
    ck_assert_uint_eq(site->results[5].movable, 0); /* so `node remove` does not wait for ever */
    uint16_t nodes[CATALOG_REPLICAS_MAX];
    ck_assert(plan_found(&site->plan, 3, nodes));
    ck_assert_uint_eq(site->results[4].replicas, 0); /* it was replaced, and stays empty */
}

TEST_WITH(site, healing_pauses_only_if_several_machines_have_nodes_that_are_down)
{
    set_machines(site, "aabbccdd");
    (void) add_streams(site, 1, "024", GB);
    (void) add_streams(site, 1, "135", GB);
    set_up(site, 2, false);
    set_up(site, 5, false);
    ck_assert_uint_eq(pass(site, REPAIR_AFTER), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_MANY_DOWN), 2);
    set_up(site, 5, true);
    set_up(site, 3, false);
    ck_assert_uint_eq(pass(site, REPAIR_AFTER), 2);
}

TEST_WITH(site, a_pair_stays_and_heals_until_a_machine_can_take_a_half)
{
    set_machines(site, "aabba");
    struct plan_stream *stream = add_streams(site, 1, "201", GB);
    stream->is_manual = true;
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_FEW_NODES), 1);
    set_up(site, 1, false);
    ck_assert_uint_eq(pass(site, REPAIR_AFTER), 1);
    finish(site);
    stream->caught_up = 6;
    set_machines(site, "aabbac");
    ck_assert_str_eq(nodes_of(stream), "204");
    stream->caught_up = 7;
    ck_assert_uint_eq(pass(site, 0), 1);
    ck_assert_str_eq(nodes_of(stream), "254");
    ck_assert_str_eq(plan_why(&site->plan, stream), "machine");
}

TEST_WITH(site, a_failed_copy_returns_to_a_pair_only_if_that_still_votes)
{
    set_machines(site, "aabc");
    struct plan_stream *stream = add_streams(site, 1, "201", GB);
    ck_assert_uint_eq(pass(site, 0), 1);
    set_up(site, 3, false);
    stream->is_source_paired = false;
    ck_assert_uint_eq(pass(site, REPAIR_AFTER), 0);
    stream->is_source_paired = true;
    ck_assert_uint_eq(pass(site, 0), 1);
    ck_assert_str_eq(nodes_of(stream), "201");
}

TEST_WITH(site, five_replicas_become_three_without_their_pairs)
{
    set_machines(site, "abbcc");
    struct plan_stream *stream = add_streams(site, 1, "01234", GB);
    stream->due = 3;
    ck_assert_uint_eq(settle(site), 2);
    ck_assert_str_eq(nodes_of(stream), "024");
}

TEST_WITH(site, three_replicas_on_a_lone_machine_heal_after_a_node_was_removed)
{
    set_machines(site, "aaa");
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    stream->nodes[2] = PLAN_GONE;
    ck_assert_uint_eq(pass(site, 0), 1);
    ck_assert_str_eq(nodes_of(stream), "012");
}
