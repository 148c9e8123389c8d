/* What an ordinary node takes from a supernode, and when it leaves it. */
#include "raftd/cluster/follower.h"

#include "tests/lib/test.h"

static enum follower_choice judge(uint64_t generation, uint64_t revision, bool has_leader)
{
    const struct follower_standing own = {.generation = 7, .revision = 100};
    const struct follower_standing other = {generation, revision, has_leader};
    return follower_judge(&own, &other, 101);
}

TEST(an_ordinary_node_takes_nothing_from_a_supernode_with_a_lower_revision)
{
    ck_assert_int_eq(judge(7, 99, true), FOLLOWER_IGNORE);
    ck_assert_int_eq(judge(7, 0, false), FOLLOWER_IGNORE);
    ck_assert_int_eq(judge(7, 101, true), FOLLOWER_STAY);
}

TEST(an_ordinary_node_takes_nothing_from_another_generation_unless_it_is_new)
{
    const struct follower_standing empty = {0};
    const struct follower_standing other = {8, 200, true};
    ck_assert_int_eq(judge(8, 200, true), FOLLOWER_IGNORE);
    ck_assert_int_eq(follower_judge(&empty, &other, 0), FOLLOWER_STAY);
}

TEST(an_ordinary_node_leaves_a_supernode_without_a_leader)
{
    ck_assert_int_eq(judge(7, 101, false), FOLLOWER_LEAVE);
}

TEST(an_ordinary_node_leaves_a_supernode_that_lacks_what_the_leader_has_named)
{
    ck_assert_int_eq(judge(7, 100, true), FOLLOWER_LEAVE);
}
