/* Which nodes vote on the catalogue. */
#include "tests/lib/test.h"

#include <stdio.h>
#include <string.h>

#include "raftd/cluster/voters.h"

enum { MANY = 5 };

struct group {
    struct cluster_table nodes;
    struct raft_members members;
    enum voters_state states[CLUSTER_NODES_MAX];
};

/* Returns a group with a founder that votes and `count` - 1 learners. */
static struct group group_of(uint32_t count)
{
    struct group group = {.nodes = {.node_count = count, .next_node = count + 1}};
    for (uint32_t i = 0; i < count; i++) {
        group.nodes.nodes[i].node = i + 1;
        group.nodes.nodes[i].incarnation = 1;
        (void) raft_members_put(&group.members, (struct raft_id){i + 1, 1},
                                i == 0 ? RAFT_VOTER : RAFT_LEARNER, i == 0);
    }
    return group;
}

/* Choose until nothing changes. Returns the voters: "1 2 3". */
static const char *voters(struct group *self)
{
    static char text[64];
    struct raft_members next;
    size_t size = 0;
    for (int i = 0; i < MANY; i++) {
        voters_choose(&self->nodes, &self->members, self->states, &next);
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
    struct group two = group_of(2);
    struct group three = group_of(3);
    struct group five = group_of(5);
    ck_assert_str_eq(voters(&two), "1");
    ck_assert_str_eq(voters(&three), "1 2 3");
    ck_assert_str_eq(voters(&five), "1 2 3");
}

TEST(a_node_that_is_down_does_not_become_a_voter)
{
    struct group group = group_of(3);
    group.states[2] = VOTERS_DOWN;
    /* with two voters, the loss of either would stop the group */
    ck_assert_str_eq(voters(&group), "1");
    group.states[2] = VOTERS_UP;
    ck_assert_str_eq(voters(&group), "1 2 3");
}

TEST(a_lost_voter_is_replaced_if_another_node_is_up)
{
    struct group group = group_of(4);
    group.states[3] = VOTERS_DOWN;
    ck_assert_str_eq(voters(&group), "1 2 3");
    group.states[0] = VOTERS_DOWN;
    ck_assert_str_eq(voters(&group), "1 2 3");
    group.states[0] = VOTERS_LOST;
    ck_assert_str_eq(voters(&group), "1 2 3");
    group.states[3] = VOTERS_UP;
    ck_assert_str_eq(voters(&group), "2 3 4");
    group.states[0] = VOTERS_UP;
    ck_assert_str_eq(voters(&group), "2 3 4");
}

TEST(a_node_is_lost_when_it_was_down_for_ten_minutes_without_a_break)
{
    struct voters_away away = {0};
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
    struct voters_away away = {0};
    for (uint32_t node = 1; node <= 3 * CLUSTER_NODES_MAX; node++) {
        ck_assert_int_eq(voters_see(&away, node, false, 1), VOTERS_DOWN);
        ck_assert_int_eq(voters_see(&away, node, false, 1 + VOTERS_AWAY_MS), VOTERS_LOST);
    }
}
