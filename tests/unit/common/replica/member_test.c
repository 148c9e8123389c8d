/* member: replicas of one group elect a leader, agree, change their members, and lose nothing when
 * processes die between two writes. A single replica gets other members and keeps its journal. */
#include <string.h>

#include "common/base/err.h"
#include "tests/lib/test.h"
#include "tests/unit/common/replica/nodes.h"

TEST(members_elect_a_leader_and_apply_the_same)
{
    struct nodes *nodes = nodes_new(1);
    uint64_t index = 0;
    nodes_found(nodes, 3);
    unsigned leader = nodes_wait_leader(nodes);
    ck_assert_int_eq(node_propose(nodes, leader % 3 + 1, &index), ERR_NOT_LEADER);
    nodes_put(nodes, 3000); /* more entries than a window keeps */
    nodes_agree(nodes);
    ck_assert_uint_eq(nodes->node[1].state.count, 3000);
    ck_assert_uint_eq(replica_in_flight(nodes->node[leader].replica), 0);
    ck_assert_uint_eq(replica_leader(nodes->node[leader % 3 + 1].replica).node, leader);
    nodes_free(&nodes);
}

TEST(the_next_leader_goes_on_when_one_dies_and_it_returns)
{
    struct nodes *nodes = nodes_new(2);
    nodes_found(nodes, 3);
    nodes_put(nodes, 50);
    unsigned dead = nodes_wait_leader(nodes);
    node_kill(nodes, dead, 1000);
    nodes_put(nodes, 50);
    ck_assert_uint_ne(nodes_leader(nodes), dead);
    node_open(nodes, dead, false, NULL);
    nodes_agree(nodes);
    ck_assert_uint_eq(nodes->node[dead].state.count, 100);
    nodes_free(&nodes);
}

TEST(what_a_leader_without_majority_took_is_void_and_it_is_told)
{
    struct nodes *nodes = nodes_new(3);
    uint64_t index = 0;
    nodes_found(nodes, 3);
    nodes_put(nodes, 5);
    unsigned old = nodes_wait_leader(nodes);
    nodes->cut[old] = true;
    for (unsigned i = 0; i < 10; i++) {
        ck_assert_int_eq(node_propose(nodes, old, &index), 0);
    }
    nodes_run(nodes, 1000000);
    ck_assert(!nodes->node[old].leads);
    ck_assert_uint_eq(replica_in_flight(nodes->node[old].replica), 10);
    nodes_put(nodes, 3);
    ck_assert_uint_eq(nodes->node[old].cuts, 0);
    nodes->cut[old] = false;
    nodes_agree(nodes);
    ck_assert_uint_eq(nodes->node[old].cuts, 1);
    ck_assert_uint_eq(nodes->node[old].state.count, 8);
    nodes_free(&nodes);
}

TEST(one_that_was_alone_grows_shrinks_and_moves_with_all_that_it_had)
{
    struct nodes *nodes = nodes_new(4);
    uint64_t index = 0;
    node_open(nodes, 1, true, NULL);
    nodes_put(nodes, 500);
    node_kill(nodes, 1, 1000);
    node_open(nodes, 1, true, NULL);
    ck_assert_uint_eq(nodes->node[1].state.count, 500);
    ck_assert_int_eq(node_propose(nodes, 1, &index), 0); /* this entry is in flight */
    nodes->node[1].leads = false;
    ck_assert_int_eq(replica_grow(nodes->node[1].replica, nodes->node[1].id), 0);
    ck_assert_int_eq(replica_grow(nodes->node[1].replica, nodes->node[1].id), ERR_ALREADY);
    ck_assert_int_eq(node_propose(nodes, 1, &index), ERR_AGAIN);
    nodes_put(nodes, 100);
    node_open(nodes, 2, false, NULL);
    node_open(nodes, 3, false, NULL);
    nodes_change(nodes, (unsigned[]){1, 2, 3}, 3);
    ck_assert_uint_eq(nodes->node[3].restores, 1);
    nodes_put(nodes, 100);
    nodes_agree(nodes);
    ck_assert_uint_eq(nodes->node[2].state.count, 701);
    nodes_change(nodes, (unsigned[]){3}, 1); /* node 3 must become leader first */
    ck_assert_uint_eq(nodes_leader(nodes), 3);
    node_kill(nodes, 1, 0);
    node_kill(nodes, 2, 0);
    nodes_put(nodes, 100);
    node_kill(nodes, 3, 1000);
    node_open(nodes, 3, false, NULL);
    nodes_put(nodes, 1);
    ck_assert_uint_eq(nodes->node[3].state.count, 802);
    nodes_free(&nodes);
}

TEST(a_growth_that_did_not_reach_the_disk_has_not_happened)
{
    struct nodes *nodes = nodes_new(8);
    uint64_t index = 0;
    node_open(nodes, 1, true, NULL);
    nodes_put(nodes, 5);
    ck_assert_int_eq(node_propose(nodes, 1, &index), 0);
    ck_assert_int_eq(replica_grow(nodes->node[1].replica, nodes->node[1].id), 0);
    node_kill(nodes, 1, 0);
    node_open(nodes, 1, true, NULL);
    ck_assert(!nodes->node[1].found.has_hard);
    ck_assert_uint_eq(nodes->node[1].state.count, 5);
    nodes_put(nodes, 5);
    nodes_free(&nodes);
}

TEST(an_empty_one_that_was_alone_grows)
{
    struct nodes *nodes = nodes_new(5);
    node_open(nodes, 1, true, NULL);
    nodes->node[1].leads = false;
    ck_assert_int_eq(replica_grow(nodes->node[1].replica, nodes->node[1].id), 0);
    nodes_put(nodes, 3);
    node_open(nodes, 2, false, NULL);
    nodes_change(nodes, (unsigned[]){1, 2}, 2);
    nodes_agree(nodes);
    ck_assert_uint_eq(nodes->node[2].state.count, 3);
    nodes_free(&nodes);
}

TEST(a_vote_survives_a_restart)
{
    struct nodes *nodes = nodes_new(7);
    nodes_found(nodes, 3);
    unsigned leader = nodes_wait_leader(nodes);
    unsigned follower = leader % 3 + 1;
    uint64_t term = replica_term(nodes->node[follower].replica);
    node_kill(nodes, follower, 0);
    node_open(nodes, follower, false, NULL);
    ck_assert_uint_eq(replica_term(nodes->node[follower].replica), term);
    ck_assert(raft_id_equal(nodes->node[follower].found.hard.vote, nodes->node[leader].id));
    nodes_free(&nodes);
}

/* A replica has lost entries that it had acknowledged, and restarts while the leader sends them
 * again. If it then voted or led, the rest of these entries would be lost for all. */
TEST(a_replica_that_lost_entries_does_not_vote_until_it_has_all_of_them)
{
    struct nodes *nodes = nodes_new(9);
    nodes_found(nodes, 3);
    unsigned leader = nodes_wait_leader(nodes);
    unsigned damaged = leader % 3 + 1;
    unsigned late = damaged % 3 + 1;
    nodes_put(nodes, 5);
    nodes->cut[late] = true;
    nodes->node[damaged].writes_left = 0; /* its disk loses all that it writes from now on */
    nodes_put(nodes, 1500);
    uint64_t last = nodes->last;
    node_kill(nodes, damaged, 0);
    nodes->node[damaged].found.applied = last; /* shows that entries are missing */
    node_open(nodes, damaged, false, NULL);
    uint64_t first = replica_last_index(nodes->node[damaged].replica);
    ck_assert_uint_lt(first, last);
    while (replica_last_index(nodes->node[damaged].replica) == first) {
        nodes_step(nodes);
    }
    ck_assert_uint_lt(replica_last_index(nodes->node[damaged].replica), last);
    node_kill(nodes, leader, 0);
    node_kill(nodes, damaged, 0);
    node_open(nodes, damaged, false, NULL);
    nodes->cut[late] = false;
    nodes_run(nodes, 5000000);
    ck_assert_uint_eq(nodes_leader(nodes), 0);
    node_open(nodes, leader, false, NULL);
    nodes_put(nodes, 1);
    nodes_agree(nodes);
    nodes_free(&nodes);
}

/* Pretend that recovery has found entries `first` to `last` of this term. */
static void find(struct replica_found *found, uint64_t first, uint64_t last, raft_term term)
{
    struct extent extent = {.first_index = first, .last_index = last, .term = term};
    replica_found_extent(found, &extent);
}

static const struct replica_hard some_hard = {.id = {2, 3},
                                              .term = 7,
                                              .vote = {4, 5},
                                              .commit = 8,
                                              .commit_term = 6,
                                              .members_at = 1,
                                              .restored = true,
                                              .suspect_last = 12};

TEST(what_later_entries_or_a_copy_replaced_is_not_found)
{
    struct replica_found found = {0};
    uint8_t bytes[REPLICA_HARD_BYTES_MAX];
    find(&found, 1, 10, 1);
    find(&found, 11, 20, 2);
    find(&found, 6, 12, 3);
    ck_assert_uint_eq(found.count, 2);
    ck_assert_uint_eq(found.extents[0].last_index, 5);
    ck_assert_uint_eq(replica_found_last(&found), 12);
    /* the replica never had other members, so everything is committed */
    ck_assert_uint_eq(replica_found_committed(&found), 12);
    struct journal_entry entry = {.type = JOURNAL_HARD_STATE, .term = some_hard.term};
    entry.payload.bytes = span_make(bytes, replica_hard_encode(&some_hard, bytes));
    ck_assert_int_eq(replica_found_hard(&found, &entry), 0);
    ck_assert_uint_eq(replica_found_last(&found), 8);
    ck_assert_uint_eq(replica_found_committed(&found), 8);
    replica_found_release(&found);
}

TEST(a_hard_state_survives_its_encoding_and_is_refused_when_cut)
{
    struct replica_hard hard = some_hard;
    struct replica_hard back;
    uint8_t bytes[REPLICA_HARD_BYTES_MAX];
    uint8_t again[REPLICA_HARD_BYTES_MAX];
    size_t head = replica_hard_encode(&hard, bytes); /* a hard state without members */
    (void) raft_members_put(&hard.members, hard.id, RAFT_VOTER, 1);
    size_t size = replica_hard_encode(&hard, bytes);
    ck_assert_int_eq(replica_hard_decode(span_make(bytes, size), 7, &back), 0);
    ck_assert_uint_eq(back.term, 7);
    ck_assert_uint_eq(replica_hard_encode(&back, again), size);
    ck_assert_mem_eq(again, bytes, size);
    for (size_t i = 0; i < size; i++) {
        ck_assert_int_eq(replica_hard_decode(span_make(bytes, i), 7, &back),
                         i == head ? 0 : ERR_BAD_FORMAT);
    }
}

TEST(leadership_can_be_handed_over)
{
    struct nodes *nodes = nodes_new(6);
    nodes_found(nodes, 3);
    unsigned leader = nodes_wait_leader(nodes);
    unsigned next = leader % 3 + 1;
    nodes_put(nodes, 5);
    ck_assert(!replica_was_handed_over(nodes->node[leader].replica));
    ck_assert_int_eq(replica_transfer(nodes->node[leader].replica, nodes->node[next].id), 0);
    nodes_run(nodes, 100000); /* run for less than an election timeout */
    ck_assert_uint_eq(nodes_leader(nodes), next);
    for (unsigned node = 1; node <= 3; node++) {
        ck_assert(replica_was_handed_over(nodes->node[node].replica) == (node == next));
    }
    nodes_free(&nodes);
}

/* Processes die between any two writes, messages are lost, nodes are cut off. `is_busy`: the
 * journals accept only a few writes at once. */
static void storm(uint64_t seed, bool is_busy)
{
    struct nodes *nodes = nodes_new(seed);
    uint64_t index = 0;
    nodes->queue_bytes_max = is_busy ? 4096 : 0;
    nodes->loss = (unsigned) prng_below(&nodes->prng, 100);
    nodes_found(nodes, 3);
    for (unsigned i = 0; i < 1500; i++) {
        unsigned node = 1 + (unsigned) prng_below(&nodes->prng, 3);
        for (unsigned k = (unsigned) prng_below(&nodes->prng, 30); k > 0; k--) {
            if (nodes->node[node].journal != NULL) {
                (void) node_propose(nodes, node, &index);
            }
        }
        unsigned what = (unsigned) prng_below(&nodes->prng, 200);
        if (what == 0 || (what == 20 && nodes_leader(nodes) == node)) {
            node_kill(nodes, node, (unsigned) prng_below(&nodes->prng, 3));
        } else if (what < 4) {
            nodes->cut[node] = what == 1;
        } else if (what < 20 && nodes->node[node].journal == NULL) {
            node_open(nodes, node, false, NULL);
        }
        nodes_step(nodes);
    }
    nodes->loss = 0;
    memset(nodes->cut, 0, sizeof(nodes->cut));
    for (unsigned i = 1; i <= 3; i++) {
        if (nodes->node[i].journal == NULL) {
            node_open(nodes, i, false, NULL);
        }
    }
    nodes_put(nodes, 1);
    nodes_agree(nodes);
    ck_assert_uint_gt(nodes->node[1].state.count, 100);
    nodes_free(&nodes);
}

TEST(nothing_applied_is_lost_or_changed_when_processes_die_at_any_write)
{
    for (uint64_t seed = 10; seed < 14; seed++) {
        storm(seed, false);
    }
}

TEST(nothing_is_lost_while_the_journals_are_busy)
{
    storm(20, true);
}

/* The leader must still have the entries that the other replica lacks. It cannot send a copy of its
 * state instead. A state is copied only when a majority has all its entries, and here the majority
 * needs the other replica. */
TEST(after_a_restart_of_all_a_leader_still_has_what_another_one_lacks)
{
    struct nodes *nodes = nodes_new(8);
    nodes_found(nodes, 3);
    nodes_put(nodes, 5);
    unsigned behind = nodes_wait_leader(nodes) % 3 + 1;
    unsigned ahead = behind % 3 + 1;
    node_kill(nodes, behind, 0);
    nodes_put(nodes, 5);
    /* the hard state now has the new commit index */
    ck_assert_int_eq(replica_renew(nodes->node[ahead].replica), 0);
    nodes_run(nodes, 100000);
    for (unsigned i = 1; i <= 3; i++) {
        node_kill(nodes, i, 0);
    }
    node_open(nodes, behind, false, NULL);
    node_open(nodes, ahead, false, NULL);
    ck_assert_uint_eq(nodes_wait_leader(nodes), ahead);
    nodes_put(nodes, 1);
    ck_assert_uint_eq(nodes->node[behind].restores, 0);
    nodes_free(&nodes);
}
