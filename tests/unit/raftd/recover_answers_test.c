/* Whether the catalogue may be recovered, and whose catalogue is kept. */
#include "tests/lib/test.h"

#include <string.h>

#include "common/base/err.h"
#include "raftd/recover/answers.h"

/* Nodes 1 and 2 of four have answered; both have committed all their ten entries. */
static struct recover_answers two_of_four(void)
{
    static struct recover_answer items[4];
    memset(items, 0, sizeof(items));
    struct recover_answers all = {items, 2};
    for (uint32_t i = 0; i < all.count; i++) {
        all.items[i] = (struct recover_answer){.node = i + 1,
                                               .revision = 10,
                                               .last_term = 3,
                                               .last_index = 10,
                                               .known.node = 4,
                                               .nodes = {1, 2, 3, 4},
                                               .node_count = 4};
    }
    return all;
}

/* Judge with `count` of the lost nodes 3, 4 and 9. The reason must contain `text`. */
static int judge(const struct recover_answers *all, size_t count, const char *text)
{
    static const uint32_t lost[] = {3, 4, 9};
    struct buf detail CLOSED_BY(buf_release) = {0};
    int error =
        answers_judge(all, &(struct catalog_loss){.nodes = lost, .node_count = count}, 1, &detail);
    ck_assert_msg(strstr(buf_text(&detail), text) != NULL, "%s", buf_text(&detail));
    return error;
}

TEST(the_highest_last_term_wins_and_then_the_longest_log)
{
    struct recover_answers all = two_of_four();
    all.items[1].last_index = 12;
    ck_assert_uint_eq(answers_newest(&all)->node, 2);
    all.items[0].last_term = 4;
    all.items[0].last_index = 11;
    ck_assert_uint_eq(answers_newest(&all)->node, 1);
    all.items[1].began_at = 5; /* an earlier recovery has reached only this node */
    ck_assert_uint_eq(answers_newest(&all)->node, 2);
}

TEST(a_node_without_a_log_wins_if_it_has_more_committed_changes)
{
    struct recover_answers all = two_of_four();
    all.items[1].last_term = 0;
    all.items[0].last_index = 12;
    ck_assert_uint_eq(answers_newest(&all)->node, 1);
    all.items[1].revision = all.items[1].last_index = 11;
    ck_assert_uint_eq(answers_newest(&all)->node, 2);
}

TEST(every_node_of_the_newest_catalogue_must_answer_or_be_named_as_lost)
{
    struct recover_answers all = two_of_four();
    ck_assert_int_eq(judge(&all, 0, "node 3, 4"), ERR_NO_QUORUM);
    ck_assert_int_eq(judge(&all, 1, "node 4"), ERR_NO_QUORUM);
    ck_assert_int_eq(judge(&all, 2, ""), 0);
    ck_assert_int_eq(judge(&all, 3, "no node 9"), ERR_NOT_FOUND);
    all.items[1].last_index++;
    all.items[1].nodes[all.items[1].node_count++] = 5;
    ck_assert_int_eq(judge(&all, 2, "node 5"), ERR_NO_QUORUM);
    all.items[1].nodes[0] = 6;
    ck_assert_int_eq(judge(&all, 2, "node 1 was removed"), ERR_BAD_REQUEST);
}

TEST(a_catalogue_that_has_a_leader_is_not_recovered)
{
    struct recover_answers all = two_of_four();
    all.items[1].leader = 3;
    ck_assert_int_eq(judge(&all, 2, "follows node 3"), ERR_DIFFERS);
    all.items[1].leader = 2;
    ck_assert_int_eq(judge(&all, 2, "node 2 leads"), ERR_DIFFERS);
}

TEST(a_recovery_is_complete_when_all_kept_nodes_follow_the_new_leader)
{
    struct recover_answers all = two_of_four();
    all.items[1].leader = 2;
    all.items[1].is_on_hold = true;
    all.items[1].began_at = 100;
    all.items[1].node_count = 2;
    ck_assert_int_eq(judge(&all, 2, "node 1 has not taken it"), ERR_NO_QUORUM);
    all.items[0].began_at = 100;
    all.items[0].leader = 2;
    ck_assert_int_eq(judge(&all, 2, ""), ERR_ALREADY);
}
