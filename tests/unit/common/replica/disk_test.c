/* What members write to their journal, apart from power failures (power_test.c): many groups, a
 * failed or full disk, and replicas that are closed while they write. */
#include "common/replica/stop.h"
#include "tests/lib/test.h"
#include "tests/unit/common/replica/follower.h"

static void send_more(struct group *group, unsigned count)
{
    group_add(group, count);
    group_send(group);
}

/* A node whose only group has acknowledged four entries. */
static struct follower *follower_with_entries(void)
{
    struct follower *self = follower_new(test_folder(), 1);
    follower_start(self);
    send_more(self->groups, 3);
    follower_settle(self);
    ck_assert_uint_eq(self->known->stored, 4);
    return self;
}

TEST_WITHIN(a_thousand_groups_share_syncs_and_come_back, 120)
{
    enum { MANY = 1000, EACH = 5 };
    struct follower *node CLOSED_BY(follower_free) = follower_new(test_folder(), MANY);
    node->entry_bytes_max = 1000;
    follower_start(node);
    for (unsigned k = 0; k < EACH; k++) {
        for (unsigned i = 0; i < MANY; i++) {
            group_change_leader(&node->groups[i], node->known[i].last);
            group_ask_for_vote(&node->groups[i], true);
            send_more(&node->groups[i], 1);
        }
        follower_settle(node);
        for (unsigned i = 0; i < MANY; i++) {
            while (node->known[i].stored != node->known[i].last) { /* the next file was not ready */
                group_send(&node->groups[i]);
                follower_settle(node);
            }
        }
    }
    struct journal_stats stats = journal_stats_read(node->journal);
    ck_assert_uint_lt(stats.rounds, MANY);
    follower_stop(node);
    node->power.read_bytes = 0;
    follower_start(node);
    /* a start reads the entries once, and searches the newest file for its end */
    ck_assert_uint_gt(node->power.read_bytes, stats.bytes / 2);
    ck_assert_uint_lt(node->power.read_bytes, 2 * stats.bytes);
    follower_stop(node);
    follower_start_and_check(node);
}

/* Release what can be released now. Returns the number of the oldest file that stays. */
static uint64_t release(struct follower *node)
{
    for (unsigned i = 0; i < 2; i++) { /* the first time only renews the hard states */
        follower_release(node);
        follower_settle(node);
    }
    return journal_stats_read(node->journal).first_seq;
}

TEST(a_file_stays_until_the_entries_of_an_idle_group_in_it_are_committed)
{
    struct follower *node CLOSED_BY(follower_free) = follower_new(test_folder(), 2);
    struct group *idle = &node->groups[0];
    struct group *busy = &node->groups[1];
    node->entry_bytes_max = 50000;
    follower_start(node);
    send_more(idle, 3);
    while (journal_durable_upto(node->journal) >> 32 < 3) {
        group_commit(busy, busy->known->stored);
        send_more(busy, busy->known->stored == busy->known->last ? 4 : 0);
        follower_settle(node);
    }
    ck_assert_uint_eq(release(node), 1);
    group_commit(idle, 4);
    group_send(idle);
    ck_assert_uint_gt(release(node), 1);
    follower_stop(node);
    follower_start_and_check(node);
}

TEST(a_member_that_stops_during_a_copy_starts_in_the_term_of_the_copied_entries)
{
    struct follower *node CLOSED_BY(follower_free) = follower_with_entries();
    struct group *group = node->groups;
    group_commit(group, 4);
    group_send(group);
    follower_settle(node);
    group_change_leader(group, 4);
    group_add(group, 1);
    group_commit(group, 5);
    ck_assert_uint_eq(replica_copy_begin(group->replica, group->applied), 4);
    struct journal_entry entry = group_entry(group, 5, 2, 1);
    ck_assert_int_eq(replica_copy(group->replica, &entry), 0);
    slice_release(&entry.payload);
    follower_settle(node);
    ck_assert_uint_eq(group->applied, 5);
    follower_stop(node);
    follower_start(node);
    ck_assert_uint_eq(replica_end(group->replica).index, 5);
    ck_assert_uint_eq(replica_term(group->replica), 2);
}

TEST(a_new_member_keeps_what_it_has_copied_before_it_heard_of_a_leader)
{
    struct follower *node CLOSED_BY(follower_free) = follower_new(test_folder(), 1);
    struct group *group = node->groups;
    follower_start(node);
    group_commit(group, 1);
    ck_assert_uint_eq(replica_copy_begin(group->replica, 0), 0);
    struct journal_entry entry = group_entry(group, 1, 1, 0);
    ck_assert_int_eq(replica_copy(group->replica, &entry), 0);
    slice_release(&entry.payload);
    follower_settle(node);
    ck_assert_uint_eq(group->applied, 1);
    follower_stop(node);
    follower_start_and_check(node);
    ck_assert_uint_eq(replica_end(group->replica).index, 1);
}

TEST(a_member_whose_sync_fails_promises_nothing_more)
{
    struct follower *node CLOSED_BY(follower_free) = follower_with_entries();
    node->power.is_off = true;
    group_change_leader(node->groups, 4);
    group_ask_for_vote(node->groups, true);
    send_more(node->groups, 3);
    follower_settle(node);
    ck_assert(node->is_poisoned);
    ck_assert_uint_eq(node->known->stored, 4);
    ck_assert_uint_eq(node->known->vote_term, 0);
}

TEST(a_member_on_a_full_disk_still_votes)
{
    struct follower *node CLOSED_BY(follower_free) = follower_with_entries();
    follower_stop(node);
    node->options.disk_free_min = UINT64_MAX / 2;
    follower_start(node);
    group_change_leader(node->groups, 4);
    group_ask_for_vote(node->groups, true);
    follower_settle(node);
    ck_assert(journal_is_full(node->journal));
    ck_assert_uint_eq(node->known->vote_term, 2);
    follower_stop(node);
    follower_start_and_check(node);
}

TEST(a_new_replica_has_nothing_of_an_earlier_one_that_was_still_writing)
{
    struct follower *node CLOSED_BY(follower_free) = follower_with_entries();
    struct group *group = node->groups;
    send_more(group, 5); /* these are not on the disk yet */
    replica_close(&group->replica);
    *group->known = (struct known){.term = 2, .last = 1, .term_at[1] = 1};
    ck_assert_int_eq(replica_open_member(node->set, 1, (struct raft_id){1, 1}, NULL, NULL, group,
                                         &group->replica),
                     0);
    group_ask_for_vote(group, true);
    follower_settle(node);
    ck_assert_uint_eq(group->known->vote_term, 2);
    ck_assert_uint_eq(group->known->stored, 0);
    follower_stop(node);
    follower_start_and_check(node);
    ck_assert_uint_eq(replica_last_index(group->replica), 0);
}
