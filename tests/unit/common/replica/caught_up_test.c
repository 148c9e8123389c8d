/* caught_up: a follower counts as caught up by the size of what it lacks, not by its number. */
#include "common/replica/voters.h"
#include "tests/lib/test.h"
#include "tests/unit/common/replica/nodes.h"

static bool is_caught_up(const struct replica *leader, uint32_t node)
{
    struct replica_voters voters;
    replica_voters_read(leader, &voters);
    unsigned i = 0;
    while (voters.nodes[i] != node) {
        i++;
    }
    return (voters.caught_up >> i & 1) != 0;
}

TEST(a_follower_that_lacks_a_few_large_entries_is_not_caught_up_and_gets_no_lead)
{
    struct nodes *nodes = nodes_new(1);
    nodes_found(nodes, 3);
    nodes_put(nodes, 1);
    nodes_run(nodes, 2 * NODES_IDLE_US);
    unsigned leader = nodes_wait_leader(nodes);
    unsigned slow = leader % 3 + 1;
    struct replica *replica = nodes->node[leader].replica;
    nodes->drops_large[slow] = true;
    nodes->large_bytes = 100000;
    for (unsigned i = 0; i < 12; i++) {
        uint64_t index;
        ck_assert_int_eq(node_propose(nodes, leader, &index), 0);
        nodes_step(nodes);
        nodes_step(nodes);
        ck_assert(i != 0 || is_caught_up(replica, slow));
    }
    nodes_step(nodes);
    ck_assert(!is_caught_up(replica, slow));
    ck_assert(!replica_keeps_up(replica, nodes->node[slow].id));
    ck_assert(is_caught_up(replica, slow % 3 + 1));
    nodes->drops_large[slow] = false;
    nodes_run(nodes, 30000000);
    ck_assert(is_caught_up(replica, slow));
    nodes_free(&nodes);
}
