/* window: the entries that replicas keep in memory have a limit, also after a restart, with many
 * groups, and while a follower lags. */
#include "common/replica/private.h"
#include "tests/lib/test.h"
#include "tests/unit/common/replica/follower.h"
#include "tests/unit/common/replica/nodes.h"

/* The memory that a window keeps from being freed. */
static uint64_t held_by(const struct replica *replica)
{
    const struct raft_trail *trail = &replica->core->trail;
    const struct payload *previous = NULL;
    uint64_t bytes = 0;
    for (raft_index i = trail->base + 1; i <= trail->last; i++) {
        const struct payload *owner = raft_trail_at(trail, i)->payload.owner;
        bytes += sizeof(struct raft_trail_entry);
        if (owner != NULL && owner != previous) {
            bytes += payload_size(owner);
            previous = owner;
        }
    }
    return bytes;
}

/* The groups get committed entries in turn, so that they are mixed in the journal. */
static void fill(struct follower *node, unsigned rounds, unsigned entries)
{
    while (rounds-- > 0) {
        for (struct group *group = node->groups; group < node->groups + node->count; group++) {
            group_add(group, entries);
            group_commit(group, group->known->last);
            group_send(group);
        }
        follower_settle(node);
    }
}

TEST(after_a_restart_a_window_holds_no_entries_of_other_groups)
{
    struct follower *node = follower_new(test_folder(), 50);
    follower_start(node);
    fill(node, 10, 1);
    uint64_t before = held_by(node->groups[0].replica);
    follower_stop(node);
    follower_start_and_check(node);
    ck_assert_uint_le(held_by(node->groups[0].replica), before);
    follower_free(&node);
}

TEST(a_restart_reads_few_committed_entries_if_they_are_large)
{
    struct follower *node = follower_new(test_folder(), 1);
    node->options.file_bytes = 8 << 20;
    node->entry_bytes_max = 1 << 20;
    follower_start(node);
    fill(node, FOLLOWER_MEMBERS_EVERY - 1, 1);
    ck_assert_int_eq(replica_renew(node->groups[0].replica), 0);
    follower_settle(node);
    follower_stop(node);
    follower_start_and_check(node);
    ck_assert_uint_le(held_by(node->groups[0].replica), 4 << 20);
    ck_assert_uint_gt(node->set->window_bytes, 2 << 20); /* the next group would know of them */
    follower_free(&node);
}

TEST(many_groups_with_tiny_entries_share_the_limit)
{
    struct follower *node = follower_new(test_folder(), 50);
    uint64_t held = 0;
    node->entry_bytes_max = 2;
    follower_start(node);
    node->set->window_bytes_max = 400 << 10;
    node->set->now = 2000000; /* the other members count as silent */
    fill(node, 20, 7);
    for (unsigned i = 0; i < node->count; i++) {
        held += held_by(node->groups[i].replica);
    }
    ck_assert_uint_le(held, node->set->window_bytes_max);
    follower_free(&node);
}

TEST(a_leader_keeps_entries_for_a_follower_only_while_it_lags_and_there_is_room)
{
    struct nodes *nodes = nodes_new(1);
    nodes_found(nodes, 3);
    const struct node *leader = &nodes->node[nodes_wait_leader(nodes)];
    unsigned slow = leader->number % 3 + 1;
    leader->set->window_bytes_max = 200 << 10;
    for (unsigned is_too_much = 0; is_too_much <= 1; is_too_much++) {
        nodes->drops_large[slow] = true;
        nodes_put(nodes, is_too_much ? 3000 : 1500);
        nodes->drops_large[slow] = false;
        nodes_agree(nodes);
        ck_assert_uint_eq(nodes->node[slow].restores != 0, is_too_much);
        ck_assert_uint_le(held_by(leader->replica), 128 << 10);
    }
    nodes_free(&nodes);
}
