/* sleep: replicas without work need no messages and no time. They wake for work, and when the node
 * of their leader fails. */
#include "common/base/err.h"
#include "common/replica/voters.h"
#include "tests/lib/test.h"
#include "tests/unit/common/replica/nodes.h"

enum { LONG_US = 5000000 };

/* Wait until nothing is sent any more. Returns the leader. */
static unsigned fall_asleep(struct nodes *nodes)
{
    uint64_t before = UINT64_MAX;
    for (unsigned i = 0; i < 100 && before != nodes->sent; i++) {
        before = nodes->sent;
        nodes_run(nodes, 2 * NODES_IDLE_US);
    }
    ck_assert_uint_eq(nodes->sent, before);
    return nodes_wait_leader(nodes);
}

TEST(idle_replicas_send_nothing_and_wake_at_once_for_work)
{
    struct nodes *nodes = nodes_new(1);
    nodes_found(nodes, 3);
    for (unsigned round = 1; round <= 5; round++) {
        uint64_t index = 0;
        unsigned leader = fall_asleep(nodes);
        uint64_t sent = nodes->sent;
        uint64_t term = replica_term(nodes->node[leader].replica);
        nodes_run(nodes, LONG_US);
        ck_assert_uint_eq(nodes->sent, sent);
        ck_assert_int_eq(node_propose(nodes, leader, &index), 0);
        for (unsigned i = 0; i < 3; i++) { /* the entry reaches the followers, and they answer */
            nodes_step(nodes);
        }
        ck_assert_uint_eq(nodes->node[leader].state.count, round);
        nodes_agree(nodes);
        ck_assert_uint_eq(replica_term(nodes->node[leader].replica), term); /* no election */
    }
    nodes_free(&nodes);
}

TEST(the_nodes_of_idle_replicas_send_half_as_many_heartbeats_as_a_leader)
{
    struct raft_config config;
    struct nodes *nodes = nodes_new(3);
    raft_config_init(&config);
    nodes_found(nodes, 3);
    (void) fall_asleep(nodes);
    uint64_t before = nodes->beats;
    nodes_run(nodes, LONG_US);
    uint64_t pairs = 3 * 2; /* each node sends to two others */
    ck_assert_uint_le(nodes->beats - before, pairs * (LONG_US / config.heartbeat_us / 2 + 1));
    ck_assert_uint_ge(nodes->beats - before, pairs * (LONG_US / config.heartbeat_us / 3));
    nodes_free(&nodes);
}

TEST(sleeping_replicas_elect_another_leader_when_the_node_of_theirs_dies)
{
    struct nodes *nodes = nodes_new(2);
    nodes_found(nodes, 3);
    for (unsigned round = 1; round <= 6; round++) {
        unsigned dead = fall_asleep(nodes);
        node_kill(nodes, dead, 0);
        if (round % 2 == 0) { /* the connection closes before heartbeats are missing */
            for (unsigned i = 1; i <= 3; i++) {
                if (i != dead) {
                    replica_set_lost(nodes->node[i].set, nodes->now, dead);
                }
            }
        }
        ck_assert_uint_ne(nodes_wait_leader(nodes), dead);
        (void) fall_asleep(nodes); /* the others can sleep without the dead node */
        node_open(nodes, dead, false, NULL);
        nodes_put(nodes, 1);
        nodes_agree(nodes);
    }
    nodes_free(&nodes);
}

TEST(the_death_of_a_follower_wakes_nobody)
{
    struct nodes *nodes = nodes_new(5);
    nodes_found(nodes, 3);
    unsigned leader = fall_asleep(nodes);
    unsigned dead = leader % 3 + 1;
    uint64_t sent = nodes->sent;
    node_kill(nodes, dead, 0);
    nodes_run(nodes, LONG_US);
    ck_assert_uint_eq(nodes->sent, sent);
    nodes_put(nodes, 10);
    ck_assert_uint_eq(nodes_leader(nodes), leader);
    node_open(nodes, dead, false, NULL);
    nodes_agree(nodes);
    ck_assert_uint_eq(nodes->node[dead].state.count, 10);
    nodes_free(&nodes);
}

/* The new replica is the only one on its node, and the first messages to it were lost. */
TEST(a_new_replica_gets_the_log_although_the_others_sleep)
{
    struct nodes *nodes = nodes_new(7);
    nodes_found(nodes, 3);
    node_kill(nodes, 3, 0); /* nothing was on its disk */
    nodes_put(nodes, 10);
    (void) fall_asleep(nodes);
    node_open(nodes, 3, false, NULL);
    nodes_agree(nodes);
    nodes_free(&nodes);
}

/* The epoch of a node must rise with each process, but it comes from a clock that may be set
 * back. */
TEST(replicas_sleep_after_the_clock_of_a_node_was_set_back)
{
    struct nodes *nodes = nodes_new(6);
    nodes->epoch = 1000;
    nodes_found(nodes, 3);
    for (unsigned round = 0; round < 4; round++) { /* stops a follower, in round 2 the leader */
        unsigned dead = (fall_asleep(nodes) + round) % 3 + 1;
        node_kill(nodes, dead, 0);
        nodes_run(nodes, LONG_US);
        nodes->epoch -= 100;
        node_open(nodes, dead, false, NULL);
        nodes_agree(nodes);
    }
    (void) fall_asleep(nodes);
    nodes_free(&nodes);
}

static unsigned count_down(const struct replica *replica)
{
    struct raft_id id;
    uint64_t entries;
    bool is_down;
    unsigned count = 0;
    for (unsigned i = 0; replica_behind(replica, i, &id, &entries, &is_down); i++) {
        count += is_down;
    }
    return count;
}

TEST(a_leader_that_has_just_woken_up_calls_only_dead_followers_down)
{
    struct nodes *nodes = nodes_new(8);
    nodes_found(nodes, 3);
    for (unsigned dead = 0; dead <= 1; dead++) {
        unsigned leader = fall_asleep(nodes);
        struct replica *replica = nodes->node[leader].replica;
        if (dead != 0) {
            node_kill(nodes, leader % 3 + 1, 0);
        }
        nodes_run(nodes, LONG_US);
        ck_assert_uint_ne(replica_confirm(replica), 0);
        for (unsigned i = 0; i < 200; i++) {
            ck_assert_uint_eq(count_down(replica), dead);
            nodes_step(nodes);
        }
    }
    nodes_free(&nodes);
}

static int count_caught_up(const struct replica *replica)
{
    struct replica_voters voters;
    replica_voters_read(replica, &voters);
    return __builtin_popcount(voters.caught_up);
}

TEST(a_follower_that_answers_but_gets_no_entries_is_not_caught_up)
{
    struct nodes *nodes = nodes_new(9);
    uint64_t index;
    nodes_found(nodes, 3);
    unsigned leader = fall_asleep(nodes);
    const struct replica *replica = nodes->node[leader].replica;
    nodes_run(nodes, 2 * LONG_US);
    /* Neither a sleep counts as standing still, nor to be always one entry behind. */
    for (raft_time until = nodes->now + LONG_US + LONG_US / 2; nodes->now < until;) {
        ck_assert_int_eq(node_propose(nodes, leader, &index), 0);
        ck_assert_int_eq(count_caught_up(replica), 3);
        nodes_step(nodes);
    }
    for (unsigned stalled = 1; stalled <= 2; stalled++) { /* with two, nothing is committed */
        nodes_run(nodes, NODES_IDLE_US);
        nodes->drops_large[(leader + stalled - 1) % 3 + 1] = true;
        ck_assert_int_eq(node_propose(nodes, leader, &index), 0);
        nodes_run(nodes, 2 * LONG_US);
        ck_assert_uint_eq(count_down(replica), 0);
        ck_assert_int_eq(count_caught_up(replica), 3 - (int) stalled);
    }
    for (unsigned i = 1; i <= 3; i++) {
        nodes->drops_large[i] = false;
    }
    nodes_run(nodes, 6 * LONG_US); /* the leader repeats lost entries more and more rarely */
    ck_assert_int_eq(count_caught_up(replica), 3);
    nodes_free(&nodes);
}

TEST(a_new_leader_does_not_take_a_follower_that_gets_no_entries_for_caught_up)
{
    struct nodes *nodes = nodes_new(10);
    nodes_found(nodes, 3);
    unsigned leader = fall_asleep(nodes);
    unsigned next = leader % 3 + 1;
    nodes->drops_large[next % 3 + 1] = true;
    ck_assert_int_eq(replica_transfer(nodes->node[leader].replica, nodes->node[next].id), 0);
    nodes_run(nodes, NODES_IDLE_US);
    ck_assert_uint_eq(nodes_leader(nodes), next);
    for (raft_time until = nodes->now + LONG_US; nodes->now < until; nodes_step(nodes)) {
        ck_assert_int_eq(count_caught_up(nodes->node[next].replica), 2);
    }
    nodes_free(&nodes);
}

TEST(a_leader_whose_entries_reach_nobody_makes_way_for_another)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct nodes *nodes = nodes_new(seed);
        uint64_t index;
        nodes_found(nodes, 3);
        unsigned leader = fall_asleep(nodes);
        nodes->sends_small[leader] = true;
        ck_assert_int_eq(node_propose(nodes, leader, &index), 0);
        nodes_run(nodes, 2 * LONG_US);
        ck_assert_uint_eq(nodes_leader(nodes), leader); /* the link may only be slow */
        nodes_run(nodes, 2 * LONG_US);
        ck_assert_uint_ne(nodes_wait_leader(nodes), leader);
        nodes_put(nodes, 3);
        nodes_agree(nodes);
        nodes_free(&nodes);
    }
}

TEST(a_sleeping_leader_hands_over)
{
    struct nodes *nodes = nodes_new(3);
    nodes_found(nodes, 3);
    unsigned leader = fall_asleep(nodes);
    unsigned next = leader % 3 + 1;
    nodes_run(nodes, LONG_US);
    ck_assert_int_eq(replica_transfer(nodes->node[leader].replica, nodes->node[next].id), 0);
    for (unsigned i = 0; i < 10 && nodes_leader(nodes) != next; i++) {
        nodes_step(nodes);
    }
    ck_assert_uint_eq(nodes_leader(nodes), next);
    nodes_free(&nodes);
}

TEST(a_process_that_was_busy_does_not_cause_an_election_for_each_replica)
{
    enum { GROUPS = 500, AT_ONCE = 50 };
    struct nodes *nodes = nodes_new(4);
    struct node *node = &nodes->node[1];
    struct node owner = {.number = 1};
    struct replica *replicas[GROUPS];
    struct raft_members members = {0};
    for (unsigned i = 1; i <= 3; i++) {
        ck_assert_int_eq(raft_members_put(&members, nodes->node[i].id, RAFT_VOTER, 1), 0);
    }
    node_open(nodes, 1, false, &members);
    for (uint64_t i = 0; i < GROUPS; i++) { /* the second member should lead them */
        ck_assert_int_eq(replica_open_member(node->set, 100 + 3 * i, node->id, NULL, &members,
                                             &owner, &replicas[i]),
                         0);
    }
    nodes_step(nodes);
    uint64_t sent = nodes->sent;
    nodes->now += LONG_US;
    nodes_step(nodes);
    ck_assert_uint_gt(nodes->sent, sent);
    /* at most AT_ONCE replicas have asked the two other members for votes */
    ck_assert_uint_le(nodes->sent, sent + 2 * AT_ONCE);
    nodes_run(nodes, 500000);
    /* nobody else has become leader, so by now all replicas have asked for votes */
    ck_assert_uint_ge(nodes->sent, sent + 2 * GROUPS);
    for (unsigned i = 0; i < GROUPS; i++) {
        replica_close(&replicas[i]);
    }
    nodes_free(&nodes);
}
