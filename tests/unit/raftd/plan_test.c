/* The rules by which replicas move. tests/sim/plan tests them together, on a large cluster. */
#include "tests/lib/test.h"

#include <string.h>

#include "raftd/leader/plan.h"
#include "tests/unit/raftd/plan_site.h"

/* --- replacing --- */

TEST_WITH(site, a_node_is_replaced_when_it_has_been_down_for_repair_after)
{
    begin_quiet(site, 4);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    set_up(site, 1, false);
    ck_assert_uint_eq(pass(site, REPAIR_AFTER - 10), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_REPAIR_AFTER), 1);
    ck_assert_uint_eq(pass(site, 10), 1);
    ck_assert_str_eq(nodes_of(stream), "032");
    ck_assert_str_eq(plan_why(&site->plan, stream), "replace");
}

TEST_WITH(site, a_stream_without_a_leader_does_not_change)
{
    begin_quiet(site, 4);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    stream->has_leader = false;
    site->nodes[1].is_removing = true;
    ck_assert_uint_eq(pass(site, 0), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_NO_LEADER), 1);
}

TEST_WITH(site, one_replica_of_a_stream_changes_at_a_time)
{
    begin_quiet(site, 6);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    site->nodes[1].is_removing = site->nodes[2].is_removing = true;
    ck_assert_uint_eq(pass(site, MINUTE), 1);
    ck_assert_uint_eq(settle(site), 1);
    ck_assert_str_eq(nodes_of(stream), "043");
}

TEST_WITH(site, a_removal_waits_for_a_target_that_is_down_until_that_is_dead)
{
    begin_quiet(site, 4);
    add_streams(site, 1, "012", GB);
    site->nodes[1].is_removing = true;
    set_up(site, 3, false);
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    ck_assert_uint_eq(site->results[1].movable, 1);
    ck_assert_uint_eq(pass(site, REPAIR_AFTER), 0);
    ck_assert_uint_eq(site->results[1].movable, 0);
}

TEST_WITH(site, a_lost_disk_gets_its_replicas_again_at_once)
{
    begin_quiet(site, 3);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    stream->lost = 2;
    ck_assert_uint_eq(pass(site, MINUTE), 1);
    ck_assert_str_eq(nodes_of(stream), "012");
    ck_assert_uint_eq(site->results[1].copies, 1);
}

TEST_WITH(site, a_disk_that_is_lost_during_its_copies_does_not_hold_up_the_next_one)
{
    begin_quiet(site, 3);
    struct plan_stream *streams = add_streams(site, PLAN_COPIES_MAX, "012", GB);
    for (int disk = 0; disk < 2; disk++) {
        for (size_t i = 0; i < PLAN_COPIES_MAX; i++) {
            streams[i].lost = 2;
        }
        ck_assert_uint_eq(pass(site, MINUTE), PLAN_COPIES_MAX);
    }
}

TEST_WITH(site, no_node_is_replaced_while_many_are_down_unless_it_is_removed)
{
    begin_quiet(site, 8);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    add_streams(site, 1, "345", GB);
    set_up(site, 0, false);
    set_up(site, 3, false);
    ck_assert_uint_eq(pass(site, 2 * REPAIR_AFTER), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_MANY_DOWN), 2);
    stream->nodes[0] = PLAN_GONE;
    ck_assert_uint_eq(pass(site, 4 * MINUTE), 1);
    ck_assert_uint_eq(pass(site, 2 * MINUTE), 1); /* now only one is down */
}

/* A new leader places a new stream before it has reports. */
TEST_WITH(site, nodes_that_were_not_asked_yet_delay_no_replacement)
{
    add_nodes(site, 4);
    add_streams(site, 1, "012", GB);
    site->nodes[1].saved_down_s = REPAIR_AFTER;
    for (size_t i = 0; i < 4; i++) {
        site->nodes[i].is_known = false;
        set_up(site, i, false);
    }
    ck_assert_uint_eq(pass(site, 0), 0);
    for (size_t i = 0; i < 4; i++) {
        site->nodes[i].is_known = true;
        set_up(site, i, i != 1);
    }
    ck_assert_uint_eq(pass(site, 0), 1);
}

TEST_WITH(site, a_node_that_flaps_is_replaced)
{
    size_t changes = 0;
    begin_quiet(site, 4);
    add_streams(site, 1, "012", GB);
    for (int round = 0; round < 4; round++) {
        ck_assert_uint_eq(changes, 0);
        set_up(site, 1, true);
        changes += pass(site, 4 * MINUTE);
        set_up(site, 1, false);
        changes += pass(site, 4 * MINUTE);
    }
    ck_assert_uint_eq(changes, 1);
}

TEST_WITH(site, five_minutes_up_reset_the_time_down)
{
    begin_quiet(site, 4);
    add_streams(site, 1, "012", GB);
    for (int round = 0; round < 3; round++) {
        set_up(site, 1, false);
        ck_assert_uint_eq(pass(site, 14 * MINUTE), 0);
        set_up(site, 1, true);
        ck_assert_uint_eq(pass(site, 5 * MINUTE), 0);
    }
}

TEST_WITH(site, a_new_leader_goes_on_with_the_time_down_that_the_catalogue_has)
{
    uint32_t down_s;
    begin_quiet(site, 4);
    add_streams(site, 1, "012", GB);
    (void) pass(site, 10 * MINUTE); /* a leader that has lasted saves once a minute */
    set_up(site, 1, false);
    (void) pass(site, 50);
    ck_assert(!plan_saves_down(&site->plan, &site->results[1], &down_s));
    (void) pass(site, 10 * MINUTE - 50);
    ck_assert(plan_saves_down(&site->plan, &site->results[1], &site->nodes[1].saved_down_s));
    history_release(&site->history);
    site->input.now_ms += 3600 * 1000; /* without a leader */
    ck_assert_uint_eq(pass(site, 5 * MINUTE - 10), 0);
    ck_assert_uint_eq(pass(site, 10), 1);
}

TEST_WITH(site, frequent_elections_do_not_postpone_the_repair)
{
    uint32_t down_s;
    begin_quiet(site, 4);
    add_streams(site, 1, "012", GB);
    set_up(site, 1, false);
    for (unsigned second = 30; second <= REPAIR_AFTER; second += 30) {
        history_release(&site->history);
        ck_assert_uint_eq(pass(site, 30), second == REPAIR_AFTER);
        if (plan_saves_down(&site->plan, &site->results[1], &down_s)) {
            site->nodes[1].saved_down_s = down_s;
        }
    }
}

TEST_WITH(site, a_node_is_forgotten_when_it_is_empty_and_was_removed_or_down_for_three_days)
{
    begin_quiet(site, 4);
    add_streams(site, 1, "0", GB)->has_leader = false;
    add_streams(site, 1, "2", GB);
    site->nodes[0].saved_down_s = site->nodes[1].saved_down_s = 72 * 3600 - 20;
    set_up(site, 0, false);
    set_up(site, 1, false);
    site->nodes[2].is_removing = true;
    history_release(&site->history);
    ck_assert_uint_eq(pass(site, 10), 1);
    ck_assert(!plan_forgets(&site->plan, &site->results[1]));
    ck_assert(!plan_forgets(&site->plan, &site->results[2]));
    (void) settle(site);
    ck_assert(!plan_forgets(&site->plan, &site->results[0])); /* it has the last copy */
    ck_assert(plan_forgets(&site->plan, &site->results[1]));
    ck_assert(plan_forgets(&site->plan, &site->results[2]));
}

TEST_WITH(site, a_node_receives_eight_copies_at_a_time)
{
    begin_quiet(site, 4);
    add_streams(site, 20, "012", GB);
    site->nodes[1].is_removing = true;
    ck_assert_uint_eq(pass(site, MINUTE), 8);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_QUEUED), 12);
    ck_assert_uint_eq(settle(site), 12);
}

TEST_WITH(site, a_copy_without_progress_gets_another_target)
{
    begin_quiet(site, 5);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    site->nodes[1].is_removing = true;
    ck_assert_uint_eq(pass(site, 10 * MINUTE), 1);
    ck_assert_str_eq(nodes_of(stream), "032");
    site->is_stuck = true;
    ck_assert_uint_eq(pass(site, 4 * MINUTE), 0);
    ck_assert_uint_eq(pass(site, 2 * MINUTE), 1);
    ck_assert_str_eq(nodes_of(stream), "042");
    site->nodes[1].is_removing = false;
    set_up(site, 3, false);
    ck_assert_uint_eq(pass(site, 6 * MINUTE), 1);
    ck_assert_str_eq(nodes_of(stream), "012"); /* there is no other, so it stays where it was */
}

TEST_WITH(site, a_node_without_a_link_to_the_leader_is_no_target)
{
    begin_quiet(site, 5);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    stream->leader = 1;
    site->nodes[1].is_removing = true;
    set_cut(site, 1, 3, true);
    set_cut(site, 1, 4, true);
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_LINK_CUT), 1);
    ck_assert_uint_eq(site->results[1].movable, 1);
    set_cut(site, 1, 4, false);
    set_cut(site, 2, 4, true);
    ck_assert_uint_eq(pass(site, 0), 1);
    ck_assert_str_eq(nodes_of(stream), "042");
}

TEST_WITH(site, a_target_with_links_to_all_replicas_is_preferred_and_balancing_takes_no_other)
{
    begin_quiet(site, 5);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    site->nodes[1].is_removing = true;
    set_cut(site, 2, 3, true);
    ck_assert_uint_eq(settle(site), 1);
    ck_assert_str_eq(nodes_of(stream), "042");
    add_streams(site, 20, "042", GB);
    set_cut(site, 4, 3, true);
    site->input.settings.is_balance_off = false;
    (void) settle(site);
    ck_assert_uint_eq(site->results[3].replicas, 0);
    set_cut(site, 4, 3, false);
    (void) settle(site);
    ck_assert_uint_gt(site->results[3].replicas, 0);
}

TEST_WITH(site, a_copy_behind_a_cut_link_soon_gets_another_target)
{
    begin_quiet(site, 5);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    site->nodes[1].is_removing = true;
    ck_assert_uint_eq(pass(site, 10), 1);
    site->is_stuck = true;
    set_cut(site, 0, 3, true);
    ck_assert_uint_eq(pass(site, 10), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_LINK_CUT), 1);
    ck_assert_uint_eq(pass(site, 10), 1);
    ck_assert_str_eq(nodes_of(stream), "042");
    set_cut(site, 0, 4, true);
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_LINK_CUT), 1);
    site->nodes[1].is_removing = false;
    stream->is_manual = true;
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    stream->is_manual = false;
    ck_assert_uint_eq(pass(site, 0), 1);
    ck_assert_str_eq(nodes_of(stream), "012");
}

TEST_WITH(site, of_two_copies_only_the_one_behind_a_cut_link_gets_another_target)
{
    begin_quiet(site, 4);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    stream->is_settled = false;
    stream->voting = stream->caught_up = 1;
    site->is_stuck = true;
    set_cut(site, 0, 2, true);
    ck_assert_uint_eq(pass(site, MINUTE), 1);
    ck_assert_str_eq(nodes_of(stream), "013");
}

TEST_WITH(site, a_replacement_may_fill_a_disk_further_than_a_stream_that_grows)
{
    begin_quiet(site, 4);
    add_streams(site, 3, "012", 40 * GB);
    add_streams(site, 1, "0", GB)->due = 3;
    site->nodes[1].is_removing = true;
    site->nodes[3].disk_used = 850 * GB;
    ck_assert_uint_eq(pass(site, MINUTE), 2); /* the copies under way count */
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_NO_TARGET), 2);
}

TEST_WITH(site, a_replacement_needs_no_room_for_uploaded_records)
{
    begin_quiet(site, 4);
    struct plan_stream *stream = add_streams(site, 1, "012", 400 * GB);
    site->nodes[1].is_removing = true;
    site->nodes[3].disk_bytes = 100 * GB;
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    stream->uploaded_bytes = 390 * GB;
    ck_assert_uint_eq(pass(site, MINUTE), 1);
    ck_assert_str_eq(nodes_of(stream), "032");
}

TEST_WITH(site, nothing_moves_while_the_cluster_is_on_hold)
{
    add_nodes(site, 5);
    add_streams(site, 20, "012", GB)->lost = 1;
    site->nodes[4].is_removing = true;
    site->input.is_on_hold = true;
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_HOLD), 1);
    ck_assert(!plan_forgets(&site->plan, &site->results[4]));
}

/* --- numbers and zones --- */

TEST_WITH(site, a_stream_grows_to_five_replicas_and_shrinks_to_three)
{
    begin_quiet(site, 5);
    set_zones(site, "aabbc");
    struct plan_stream *stream = add_streams(site, 1, "024", GB);
    stream->due = 5;
    ck_assert_uint_eq(settle(site), 1);
    ck_assert_uint_eq(stream->count, 5);
    stream->due = 3;
    ck_assert_uint_eq(settle(site), 2); /* one at a time, and those of crowded zones */
    ck_assert_uint_eq(stream->count, 3);
    ck_assert_ptr_nonnull(strchr(nodes_of(stream), '4'));
}

TEST_WITH(site, replicas_spread_over_the_zones_once_all_nodes_have_one)
{
    begin_quiet(site, 5);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    set_zones(site, "aabc");
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_NO_ZONE), 1);
    set_zones(site, "aabcb");
    add_streams(site, 5, "3", GB); /* node 4 has less, but its zone has a replica */
    ck_assert_uint_eq(pass(site, 0), 1);
    ck_assert_str_eq(plan_why(&site->plan, stream), "zones");
    ck_assert_uint_eq(settle(site), 0);
    ck_assert_str_eq(nodes_of(stream), "312");
}

TEST_WITH(site, five_replicas_in_zones_of_different_sizes_lack_no_target)
{
    begin_quiet(site, 6);
    set_zones(site, "aaaaab");
    add_streams(site, 1, "01234", GB);
    ck_assert_uint_eq(settle(site), 1);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_NO_TARGET), 0);
}

/* --- new streams --- */

TEST_WITH(site, new_streams_and_their_leaders_are_spread_over_nodes_and_zones)
{
    uint16_t nodes[CATALOG_REPLICAS_MAX];
    begin_quiet(site, 6);
    set_zones(site, "aabbcc");
    (void) pass(site, 0);
    for (int i = 0; i < 60; i++) {
        ck_assert(plan_found(&site->plan, 3, nodes));
        ck_assert_uint_eq(1U << nodes[0] / 2 | 1U << nodes[1] / 2 | 1U << nodes[2] / 2, 7);
    }
    for (size_t i = 0; i < 6; i++) {
        ck_assert_uint_eq(site->results[i].replicas, 30);
        ck_assert_uint_eq(site->results[i].leads, 10);
    }
}

static unsigned found(struct site *self, unsigned count)
{
    uint16_t nodes[CATALOG_REPLICAS_MAX];
    unsigned bits = 0;
    (void) pass(self, 0);
    bool is_found = plan_found(&self->plan, count, nodes);
    for (unsigned i = 0; is_found && i < count; i++) {
        bits |= 1U << nodes[i];
    }
    return bits;
}

TEST_WITH(site, a_new_stream_takes_any_node_if_necessary)
{
    begin_quiet(site, 5);
    site->nodes[0].is_drained = true;
    site->nodes[1].is_well = false;
    ck_assert_uint_eq(found(site, 3), 0x1c);
    ck_assert_uint_eq(found(site, 1), 0x04);
    set_up(site, 2, false);
    ck_assert_uint_eq(found(site, 3), 0x19);
    set_up(site, 3, false);
    ck_assert_uint_eq(found(site, 3), 0x13);
    ck_assert_uint_eq(found(site, 5), 0x1f);
    site->nodes[4].has_disk = false;
    ck_assert_uint_eq(found(site, 5), 0);
}

TEST_WITH(site, a_node_shares_its_streams_with_few_others)
{
    uint16_t nodes[CATALOG_REPLICAS_MAX];
    struct prng prng;
    prng_init(&prng, 1);
    begin_quiet(site, NODES_MAX);
    for (int i = 0; i < 6000; i++) {
        ck_assert(plan_found(&site->plan, 3, nodes));
        site->results[prng_below(&prng, NODES_MAX)].bytes += 1 << 18; /* loads vary */
    }
    for (size_t i = 0; i < NODES_MAX; i++) {
        ck_assert_uint_le(site->results[i].partners, 35);
    }
}

/* --- balancing --- */

TEST_WITH(site, new_nodes_fill_after_half_a_minute_with_four_copies_at_a_time)
{
    add_nodes(site, 3);
    for (int i = 0; i < 20; i++) {
        add_streams(site, 1, "012", GB);
        add_streams(site, 1, "120", GB);
        add_streams(site, 1, "201", GB);
    }
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    add_nodes(site, 3);
    ck_assert_uint_eq(pass(site, 20), 0);
    (void) pass(site, MINUTE);
    ck_assert_uint_eq(site->plan.moving, 12);
    (void) settle(site);
    for (size_t i = 0; i < 6; i++) {
        ck_assert_uint_ge(site->results[i].replicas, 29);
        ck_assert_uint_le(site->results[i].replicas, 31);
        ck_assert_uint_le(site->results[i].leads, 11);
    }
}

/* Decide once, after this time. Returns the number of changes. */
static size_t after_ms(struct site *self, uint64_t ms)
{
    finish(self);
    self->input.now_ms += ms;
    return pass(self, 0);
}

TEST_WITH(site, nodes_pause_between_moves_that_even_out_loads)
{
    begin_quiet(site, 6);
    add_streams(site, 60, "012", GB);
    site->input.settings.is_balance_off = false;
    site->history.leaders_due_ms = UINT64_MAX;
    ck_assert_uint_eq(after_ms(site, 0), 1);
    ck_assert_uint_eq(after_ms(site, 799), 0);
    ck_assert_uint_eq(site->plan.again_ms, site->input.now_ms + 1);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_QUEUED), 1);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_UNEVEN), 0);
    ck_assert(site->history.is_balancing);
    ck_assert_uint_eq(after_ms(site, 1), 1);
    ck_assert_uint_eq(after_ms(site, 3 * 800), 3); /* rare decisions do not slow it down */
}

TEST_WITH(site, neither_a_full_disk_nor_a_replacement_waits_for_a_pause)
{
    begin_quiet(site, 6);
    add_streams(site, 60, "012", GB);
    site->input.settings.is_balance_off = false;
    site->history.leaders_due_ms = UINT64_MAX;
    ck_assert_uint_eq(after_ms(site, 0), 1);
    site->nodes[0].disk_used = 950 * GB;
    ck_assert_uint_ge(after_ms(site, 1), 4);
    site->nodes[1].is_removing = true;
    ck_assert_uint_ge(after_ms(site, 1), 8);
}

TEST_WITH(site, a_move_counts_from_its_beginning)
{
    add_nodes(site, 4);
    add_streams(site, 4, "012", GB);
    (void) pass(site, 2 * MINUTE);
    ck_assert_uint_eq(site->plan.moving, 3);
}

TEST_WITH(site, a_move_shifts_at_most_half_the_difference)
{
    add_nodes(site, 4);
    add_streams(site, 1, "012", GB);
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_UNEVEN), 1);
}

TEST_WITH(site, loads_that_differ_little_move_nothing)
{
    add_nodes(site, 4);
    add_streams(site, 100, "012", GB);
    add_streams(site, 100, "123", GB);
    add_streams(site, 100, "230", GB);
    add_streams(site, 100, "301", GB);
    add_streams(site, 9, "012", GB);
    ck_assert_uint_eq(pass(site, MINUTE), 0);
}

TEST_WITH(site, the_lightest_node_is_filled_although_the_heaviest_is_in_another_zone)
{
    add_nodes(site, 9);
    set_zones(site, "aaabbbccc");
    /* The zones have 106, 97, 97; 103, 103, 94; and 100, 100, 100 replicas. */
    add_streams(site, 100, "036", GB);
    add_streams(site, 97, "147", GB);
    add_streams(site, 94, "258", GB);
    add_streams(site, 6, "048", GB);
    add_streams(site, 3, "237", GB);
    (void) settle(site);
    ck_assert_uint_ge(site->results[5].replicas, 96);
    ck_assert_uint_eq(pass(site, MINUTE), 0);
}

TEST_WITH(site, a_larger_disk_gets_more_replicas)
{
    add_nodes(site, 8);
    site->nodes[7].disk_bytes *= 2;
    add_streams(site, 90, "012", GB);
    (void) settle(site);
    ck_assert_uint_ge(site->results[7].replicas, 56);
}

TEST_WITH(site, balancing_skips_streams_that_are_manual_or_not_whole)
{
    add_nodes(site, 8);
    add_streams(site, 10, "013", GB);
    add_streams(site, 10, "014", GB);
    for (int i = 0; i < 10; i++) {
        add_streams(site, 1, "012", GB)->is_manual = true;
        add_streams(site, 1, "012", GB)->caught_up = 1;
    }
    set_up(site, 3, false);
    site->nodes[4].is_drained = true;
    ck_assert_uint_eq(pass(site, 2 * MINUTE), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_MANUAL), 10);
}

TEST_WITH(site, a_node_whose_streams_have_no_leader_does_not_count_as_empty)
{
    add_nodes(site, 6);
    for (int i = 0; i < 10; i++) {
        add_streams(site, 1, "012", GB);
        add_streams(site, 1, "345", 0)->has_leader = false;
    }
    (void) pass(site, MINUTE);
    ck_assert_uint_eq(site->plan.moving, 0);
}

/* The leader's logd runs, but its raftd does not. */
TEST_WITH(site, a_stream_whose_leader_sends_no_report_does_not_count_as_empty)
{
    add_nodes(site, 6);
    for (int i = 0; i < 10; i++) {
        add_streams(site, 1, "012", GB);
        add_streams(site, 1, "345", 0)->is_unsized = true;
    }
    (void) pass(site, MINUTE);
    ck_assert_uint_eq(site->plan.moving, 0);
}

TEST_WITH(site, a_copy_goes_on_while_its_leader_sends_no_report)
{
    begin_quiet(site, 5);
    struct plan_stream *stream = add_streams(site, 1, "012", GB);
    site->nodes[1].is_removing = true;
    ck_assert_uint_eq(pass(site, 0), 1);
    site->is_stuck = stream->is_unsized = true;
    ck_assert_uint_eq(pass(site, 10 * MINUTE), 0);
}

TEST_WITH(site, balancing_waits_only_for_replacements_that_can_proceed)
{
    add_nodes(site, 6);
    add_streams(site, 20, "012", GB);
    struct plan_stream *stream = add_streams(site, 1, "345", GB);
    stream->lost = 1;
    ck_assert_uint_eq(pass(site, 4 * MINUTE), 1);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_REPLACEMENTS), 1);
    whole(stream);
    stream->lost = 1;
    stream->is_frozen = true;
    ck_assert_uint_gt(pass(site, 0), 1);
}

TEST_WITH(site, balancing_keeps_the_zones)
{
    add_nodes(site, 5);
    set_zones(site, "abccc");
    add_streams(site, 30, "012", GB);
    (void) settle(site);
    ck_assert_uint_eq(site->results[0].replicas + site->results[1].replicas, 60);
    ck_assert_uint_ge(site->results[4].replicas, 9);
}

TEST_WITH(site, a_full_node_gives_away_only_what_it_must)
{
    add_nodes(site, 6);
    for (int i = 0; i < 20; i++) {
        add_streams(site, 1, (const char *[]){"012", "120", "201"}[i % 3], 10 * GB);
        add_streams(site, 1, (const char *[]){"345", "453", "534"}[i % 3], 10 * GB);
    }
    site->nodes[0].disk_used = 855 * GB; /* and it stays so: the journal frees space late */
    site->nodes[3].disk_used = site->nodes[4].disk_used = 795 * GB;
    for (int round = 0; round < 10; round++) {
        (void) settle(site);
    }
    ck_assert_uint_eq(site->results[0].replicas, 19);
    ck_assert_uint_le(site->results[3].replicas + site->results[4].replicas, 40);
    (void) pass(site, 60 * MINUTE);
    ck_assert_uint_eq(site->results[0].replicas, 18);
}

TEST_WITH(site, busy_streams_get_different_leaders)
{
    add_nodes(site, 3);
    for (int i = 0; i < 3; i++) {
        add_streams(site, 1, "012", GB)->rate = 1000000;
    }
    ck_assert_uint_eq(settle(site), 2);
    ck_assert_uint_eq(site->results[1].leads, 1);
    ck_assert_uint_eq(site->results[2].leads, 1);
}

TEST_WITH(site, only_a_rate_that_lasts_changes_leaders)
{
    add_nodes(site, 3);
    struct plan_stream *busy = add_streams(site, 4, "012", GB);
    add_streams(site, 4, "120", GB);
    add_streams(site, 4, "201", GB);
    for (int burst = 0; burst < 3; burst++) {
        busy->rate = 0;
        ck_assert_uint_eq(pass(site, MINUTE), 0);
        busy->rate = 1000000;
        ck_assert_uint_eq(pass(site, 2 * MINUTE), 0);
    }
    ck_assert_uint_eq(pass(site, 2 * MINUTE), 3);
}

TEST_WITH(site, with_balancing_off_neither_replicas_nor_leaders_move)
{
    begin_quiet(site, 6);
    add_streams(site, 30, "012", GB);
    site->nodes[0].disk_used = 900 * GB;
    ck_assert_uint_eq(pass(site, MINUTE), 0);
    ck_assert_uint_eq(waiting(site, PLAN_WAIT_BALANCE_OFF), 1);
}
