/* What an empty node does after it has asked the seeds. */
#include "tests/lib/test.h"

#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "raftd/join/seeds.h"

enum { PORT = 7480, EXPECT = 3 };

static const uint8_t own[CLUSTER_KEY_SIZE] = {2};

/* Three empty nodes: a, b and c. This node is a. The key of b begins with the byte `first`. */
static struct seeds three_empty(uint8_t first)
{
    struct seeds seeds;
    struct seeds_seen view;
    ck_assert_int_eq(seeds_read("a, b, c", PORT, &seeds), 0);
    seeds.items[0].public_key[0] = own[0];
    seeds.items[1].public_key[0] = first;
    seeds.items[2].public_key[0] = 9;
    seeds_see(&seeds, own, &view);
    for (size_t i = 0; i < seeds.count; i++) {
        seeds.items[i].sees = view;
    }
    return seeds;
}

/* Check the advice, and that its reason contains this text. */
static void check(const struct seeds *seeds, enum seeds_advice wanted, const char *text)
{
    struct buf reason = {0};
    enum seeds_advice advice = seeds_advise(seeds, own, EXPECT, &reason);
    ck_assert_msg(advice == wanted && strstr(buf_text(&reason), text) != NULL, "%d: %s", advice,
                  buf_text(&reason));
    buf_release(&reason);
}

static void set_cluster(struct seed *seed, uint8_t first)
{
    seed->cluster.bytes[0] = first;
}

TEST(seeds_are_hosts_with_or_without_a_port)
{
    struct seeds seeds;
    ck_assert_int_eq(seeds_read(" a,b:7600 \n [::1]:7700,::2, 10.0.0.1,", PORT, &seeds), 0);
    static const char *const hosts[] = {"a", "b", "::1", "::2", "10.0.0.1"};
    static const uint16_t ports[] = {PORT, 7600, 7700, PORT, PORT};
    ck_assert_uint_eq(seeds.count, 5);
    for (size_t i = 0; i < seeds.count; i++) {
        ck_assert_str_eq(seeds.items[i].host, hosts[i]);
        ck_assert_uint_eq(seeds.items[i].port, ports[i]);
    }
    static const char *const wrong[] = {
        "a:",   "a:x",   ":7480",   "a:0",  "a:65500",
        "[::1", "[]:80", "[::1]80", "[a]:", "1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16"};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        ck_assert_msg(seeds_read(wrong[i], PORT, &seeds) == ERR_BAD_FORMAT, "%s", wrong[i]);
    }
}

TEST(the_node_with_the_smallest_key_founds_the_cluster)
{
    struct seeds seeds = three_empty(3);
    check(&seeds, SEEDS_FOUND, "");
    seeds = three_empty(1);
    check(&seeds, SEEDS_WAIT, "waiting for b:7480 (founds");
}

TEST(no_node_founds_a_cluster_before_all_seeds_have_answered)
{
    struct seeds seeds = three_empty(3);
    (void) snprintf(seeds.items[2].problem, SEEDS_PROBLEM_SIZE, "Connection refused");
    check(&seeds, SEEDS_WAIT, "c:7480 (Connection refused)");
    check(&seeds, SEEDS_WAIT, "2 of 3 nodes");

    ck_assert_int_eq(seeds_read("", PORT, &seeds), 0);
    check(&seeds, SEEDS_WAIT, "1 of 3 nodes");
}

/* If two nodes saw different nodes, each of them could begin a cluster of its own. */
TEST(no_node_founds_a_cluster_before_all_see_the_same_nodes)
{
    struct seeds seeds = three_empty(3);
    seeds.items[1].sees.count--;
    check(&seeds, SEEDS_WAIT, "b:7480 (does not see the same");
}

TEST(names_of_one_node_count_once)
{
    struct seeds seeds = three_empty(3);
    struct seeds_seen view;
    seeds.items[2].public_key[0] = 3;
    seeds_see(&seeds, own, &view);
    for (size_t i = 0; i < seeds.count; i++) {
        seeds.items[i].sees = view;
    }
    check(&seeds, SEEDS_WAIT, "2 of 3 nodes");
}

TEST(an_empty_node_joins_a_cluster_even_if_other_seeds_are_down)
{
    struct seeds seeds = three_empty(3);
    (void) snprintf(seeds.items[1].problem, SEEDS_PROBLEM_SIZE, "Connection refused");
    set_cluster(&seeds.items[2], 1);
    check(&seeds, SEEDS_JOIN, "");
}

TEST(an_empty_node_does_not_choose_between_two_clusters)
{
    struct seeds seeds = three_empty(3);
    set_cluster(&seeds.items[1], 1);
    set_cluster(&seeds.items[2], 2);
    check(&seeds, SEEDS_WAIT, "b:7480 and c:7480 are in different clusters");
}

TEST(a_node_that_knows_its_cluster_joins_only_that_one_and_founds_none)
{
    const struct uuid cluster = {{7}};
    struct seeds seeds = three_empty(8);
    LOCAL_BUF(reason);
    ck_assert_int_eq(seeds_advise_return(&seeds, &cluster, "it", &reason), SEEDS_WAIT);
    set_cluster(&seeds.items[1], 6);
    ck_assert_int_eq(seeds_advise_return(&seeds, &cluster, "it", &reason), SEEDS_WAIT);
    ck_assert_ptr_nonnull(strstr(buf_text(&reason), "b:7480 (is in another cluster"));
    set_cluster(&seeds.items[1], 6);
    set_cluster(&seeds.items[2], 7);
    ck_assert_int_eq(seeds_advise_return(&seeds, &cluster, "it", &reason), SEEDS_JOIN);
    ck_assert(uuid_is_nil(&seeds.items[1].cluster));
}

TEST(of_two_clusters_the_right_one_has_the_id_or_else_more_seeds)
{
    const struct uuid large = {{7}};
    const struct uuid small = {{6}};
    const struct uuid none = {{0}};
    struct seeds seeds = three_empty(8);
    LOCAL_BUF(problem);
    set_cluster(&seeds.items[0], 7);
    ck_assert(!seeds_judge_member(&seeds, &large, &none, &problem) && problem.size == 0);
    set_cluster(&seeds.items[1], 6);
    ck_assert(seeds_judge_member(&seeds, &large, &none, &problem));
    set_cluster(&seeds.items[2], 7);
    ck_assert(!seeds_judge_member(&seeds, &large, &none, &problem));
    ck_assert(seeds_judge_member(&seeds, &small, &none, &problem));
    ck_assert(!seeds_judge_member(&seeds, &small, &small, &problem));
    ck_assert(seeds_judge_member(&seeds, &large, &small, &problem));
}
