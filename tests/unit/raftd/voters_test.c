/* Which nodes vote on the catalogue. */
#include "tests/lib/test.h"

#include <stdio.h>
#include <string.h>

#include "raftd/cluster/voters.h"

enum { MANY = 8 };

struct group {
    struct cluster_table nodes;
    struct raft_members members;
    enum voters_state states[CLUSTER_NODES_MAX];
};

/* Returns a group with a founder that votes. The next call replaces it. */
static struct group *group_of(uint32_t count)
{
    static struct group group;
    memset(&group, 0, sizeof(group));
    group.nodes.node_count = count;
    group.nodes.next_node = count + 1;
    for (uint32_t i = 0; i < count; i++) {
        group.nodes.nodes[i].node = i + 1;
        group.nodes.nodes[i].incarnation = 1;
    }
    (void) raft_members_put(&group.members, (struct raft_id){1, 1}, RAFT_VOTER, 1);
    return &group;
}

/* A node votes only after it has learnt with a priority, and has one until it no longer votes. */
static void check_step(const struct raft_members *now, const struct raft_members *next)
{
    for (unsigned i = 0; i < next->count; i++) {
        const struct raft_member *before = raft_members_find(now, next->member[i].id);
        if (before == NULL) {
            ck_assert(next->member[i].set == RAFT_LEARNER && next->member[i].priority == 0);
        } else if (((before->set | next->member[i].set) & RAFT_VOTER) != 0) {
            ck_assert(before->priority != 0 && next->member[i].priority != 0);
        }
    }
}

/* Choose until nothing changes. Returns the voters: "1 2 3". */
static const char *voters(struct group *self)
{
    static char text[64];
    struct raft_members next;
    size_t size = 0;
    for (int i = 0; i < MANY; i++) {
        voters_choose(&self->nodes, &self->members, self->states, &next);
        check_step(&self->members, &next);
        self->members = next;
    }
    text[0] = '\0';
    for (unsigned i = 0; i < next.count; i++) {
        if ((next.member[i].set & RAFT_VOTER) != 0) {
            size += (size_t) snprintf(text + size, sizeof(text) - size, "%s%u", size > 0 ? " " : "",
                                      next.member[i].id.node);
        }
    }
    return text;
}

TEST(three_nodes_vote_if_there_are_three)
{
    ck_assert_str_eq(voters(group_of(2)), "1");
    ck_assert_str_eq(voters(group_of(3)), "1 2 3");
    ck_assert_str_eq(voters(group_of(8)), "1 2 3");
}

TEST(a_new_leader_replaces_a_voter_that_the_catalogue_knows_to_be_down_for_long)
{
    struct group *group = group_of(4);
    ck_assert_str_eq(voters(group), "1 2 3");
    group->states[1] = VOTERS_DOWN;
    group->nodes.nodes[1].down_s = VOTERS_AWAY_MS / 1000 - 1;
    voters_give_up(&group->nodes, VOTERS_AWAY_MS, group->states);
    ck_assert_str_eq(voters(group), "1 2 3");
    group->nodes.nodes[1].down_s++;
    voters_give_up(&group->nodes, VOTERS_AWAY_MS, group->states);
    ck_assert_str_eq(voters(group), "1 3 4");
}

/* At level 2, all nodes were in the group. */
TEST(learners_of_old_data_leave_the_group)
{
    struct group *group = group_of(15);
    for (uint32_t node = 2; node <= 15; node++) {
        (void) raft_members_put(&group->members, (struct raft_id){node, 1}, RAFT_LEARNER, 0);
    }
    ck_assert_str_eq(voters(group), "1 2 3 4 5");
    ck_assert_uint_eq(group->members.count, 5);
}

TEST(five_of_a_thousand_nodes_vote_and_are_spread_over_the_zones)
{
    struct group *group = group_of(CLUSTER_NODES_MAX);
    ck_assert_str_eq(voters(group), "1 2 3 4 5");
    for (size_t i = 0; i < CLUSTER_NODES_MAX; i++) {
        group->nodes.nodes[i].zone[0] = (char) ('a' + i / 400);
    }
    ck_assert_str_eq(voters(group), "1 2 401 402 801");
    group->states[800] = VOTERS_DOWN;
    ck_assert_str_eq(voters(group), "1 2 401 402 801");
    group->states[800] = VOTERS_LOST;
    ck_assert_str_eq(voters(group), "1 2 401 402 802");
    ck_assert_uint_eq(group->members.count, 5);
}

TEST(a_drained_voter_is_replaced_by_a_node_that_is_not_drained)
{
    struct group *group = group_of(5);
    ck_assert_str_eq(voters(group), "1 2 3");
    group->nodes.nodes[1].drained = CLUSTER_DRAINED;
    group->nodes.nodes[3].drained = CLUSTER_DRAINED;
    ck_assert_str_eq(voters(group), "1 3 5");
    group->nodes.nodes[2].drained = CLUSTER_DRAINED;
    ck_assert_str_eq(voters(group), "1 3 5");
}

TEST(zones_never_make_a_majority_of_voters_that_are_down)
{
    struct group *group = group_of(9);
    ck_assert_str_eq(voters(group), "1 2 3 4 5");
    group->nodes.node_count = 8;
    group->nodes.nodes[3].zone[0] = 'b';
    group->nodes.nodes[4].zone[0] = 'c';
    group->states[3] = group->states[4] = VOTERS_DOWN;
    ck_assert_str_eq(voters(group), "1 2 4");
}

TEST(a_node_that_is_down_does_not_become_a_voter)
{
    struct group *group = group_of(3);
    group->states[2] = VOTERS_DOWN;
    /* with two voters, the loss of either would stop the group */
    ck_assert_str_eq(voters(group), "1");
    group->states[2] = VOTERS_UP;
    ck_assert_str_eq(voters(group), "1 2 3");
}

TEST(a_lost_voter_is_replaced_if_another_node_is_up)
{
    struct group *group = group_of(4);
    group->states[3] = VOTERS_DOWN;
    ck_assert_str_eq(voters(group), "1 2 3");
    group->states[0] = VOTERS_DOWN;
    ck_assert_str_eq(voters(group), "1 2 3");
    group->states[0] = VOTERS_LOST;
    ck_assert_str_eq(voters(group), "1 2 3");
    group->states[3] = VOTERS_UP;
    ck_assert_str_eq(voters(group), "2 3 4");
    group->states[0] = VOTERS_UP;
    ck_assert_str_eq(voters(group), "2 3 4");
}

TEST(a_node_is_lost_when_it_was_down_for_ten_minutes_without_a_break)
{
    struct voters_away away = {.lost_after_ms = VOTERS_AWAY_MS};
    ck_assert_int_eq(voters_see(&away, 1, true, 0), VOTERS_UP);
    ck_assert_int_eq(voters_see(&away, 1, false, 1000), VOTERS_DOWN);
    ck_assert_int_eq(voters_see(&away, 2, false, 2000), VOTERS_DOWN);
    ck_assert_int_eq(voters_see(&away, 1, false, 999 + VOTERS_AWAY_MS), VOTERS_DOWN);
    ck_assert_int_eq(voters_see(&away, 1, false, 1000 + VOTERS_AWAY_MS), VOTERS_LOST);
    ck_assert_int_eq(voters_see(&away, 1, true, 1000 + VOTERS_AWAY_MS), VOTERS_UP);
    ck_assert_int_eq(voters_see(&away, 1, false, 1001 + VOTERS_AWAY_MS), VOTERS_DOWN);
    ck_assert_int_eq(voters_see(&away, 2, false, 2000 + VOTERS_AWAY_MS), VOTERS_LOST);
}

TEST(a_voter_counts_as_lost_however_many_nodes_were_removed_before)
{
    struct voters_away away = {.lost_after_ms = VOTERS_AWAY_MS};
    for (uint32_t node = 1; node <= 3 * CLUSTER_NODES_MAX; node++) {
        ck_assert_int_eq(voters_see(&away, node, false, 1), VOTERS_DOWN);
        ck_assert_int_eq(voters_see(&away, node, false, 1 + VOTERS_AWAY_MS), VOTERS_LOST);
    }
}

/* A letter for each node. */
static struct group *on_machines(struct group *group, const char *machines)
{
    for (size_t i = 0; machines[i] != '\0'; i++) {
        group->nodes.nodes[i].machine[0] = machines[i];
    }
    return group;
}

TEST(voters_count_machines_from_three_machines_on)
{
    ck_assert_str_eq(voters(on_machines(group_of(3), "aaa")), "1 2 3");
    ck_assert_str_eq(voters(on_machines(group_of(4), "aaab")), "1 2 4");
    ck_assert_str_eq(voters(on_machines(group_of(9), "aaabbbcde")), "1 4 7");
    ck_assert_str_eq(voters(on_machines(group_of(10), "aabcdefghi")), "1 3 4 5 6");
}

TEST(the_first_of_two_machines_gets_the_majority_back)
{
    struct group *group = on_machines(group_of(5), "abbba");
    group->states[4] = VOTERS_LOST;
    ck_assert_str_eq(voters(group), "1 2 3");
    group->states[4] = VOTERS_UP;
    ck_assert_str_eq(voters(group), "1 2 5");
}

TEST(the_vote_of_a_lost_node_goes_to_no_machine_that_has_one)
{
    struct group *group = on_machines(group_of(6), "aabbcc");
    ck_assert_str_eq(voters(group), "1 3 5");
    group->states[4] = VOTERS_LOST;
    ck_assert_str_eq(voters(group), "1 3 6");
    group->states[5] = VOTERS_LOST;
    ck_assert_str_eq(voters(group), "1 3 6");
}

TEST(voters_on_one_machine_stay_until_other_machines_are_up)
{
    struct group *group = group_of(9);
    ck_assert_str_eq(voters(group), "1 2 3 4 5");
    group->states[3] = group->states[4] = VOTERS_DOWN;
    ck_assert_str_eq(voters(on_machines(group, "aaabcaaaa")), "1 2 4");
    group->states[4] = VOTERS_UP;
    ck_assert_str_eq(voters(group), "1 4 5");
}
