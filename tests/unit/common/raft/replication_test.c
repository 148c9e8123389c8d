/* replication: receiving, acknowledging and committing entries (paper 5.3, 5.4.2), and bugs of
 * other implementations (raft.md S2 to S8, A1, B, C, G6). */
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "tests/lib/test.h"
#include "tests/unit/common/raft/cluster.h"
#include "examples/raft/check.h"

/* Create stopped nodes. Each text lists the terms of one node's log, a digit for each entry. The
 * first entry is always the configuration, of term 1. */
static struct cluster *with_logs(unsigned count, const char *const *terms,
                                 void (*configure)(struct raft_config *config))
{
    struct cluster *cluster = cluster_new(count, configure);
    struct raft_members members = cluster_members(cluster, &"vvvvvvv"[7 - count]);
    for (unsigned node = 1; node <= count; node++) {
        node_disk_put(cluster, node, 1, &members);
        for (const char *term = terms[node - 1] + 1; *term != 0; term++) {
            node_disk_put(cluster, node, (raft_term) (*term - '0'), NULL);
        }
        node_crash(cluster, node);
    }
    return cluster;
}

/* Create a follower (node 1) in term 5 whose leader is node 2. Its log has the terms 1 5 5 5 5, and
 * its commit index is 1. */
static struct cluster *follower(void)
{
    static const char *const terms[] = {"1", "1", "1"};
    struct cluster *cluster = with_logs(3, terms, NULL);
    node_start(cluster, 1);
    struct envelope *append = cluster_post(cluster, RAFT_MESSAGE_APPEND, 2, 1, 5);
    append->message.index = 1;
    append->message.index_term = 1;
    append->message.count = 4;
    append->message.commit = 1;
    append->message.seq = 1;
    for (unsigned i = 0; i < 4; i++) {
        append->entry[i] = (struct entry){.term = 5, .value = 100 + i, .bytes = 10};
    }
    cluster_deliver(cluster, 0);
    node_drain(cluster, 1);
    node_write(cluster, 1, CLUSTER_WRITES);
    node_drain(cluster, 1);
    return cluster;
}

TEST(what_was_lost_on_the_way_comes_again)
{
    for (unsigned type = RAFT_MESSAGE_APPEND; type <= RAFT_MESSAGE_APPEND_REPLY; type++) {
        struct cluster *cluster = cluster_led(3, 1, NULL);
        cluster->drop_types = 1U << type;
        cluster_put(cluster, 20);
        cluster_run(cluster, 90000);
        cluster->drop_types = 0;
        cluster_run(cluster, 200000);
        ck_assert_uint_eq(cluster->committed_last, 22);
        ck_assert(cluster_agrees(cluster));
        cluster_destroy(&cluster);
    }
}

static void narrow(struct raft_config *config)
{
    config->message_bytes_max = 1000;
    config->inflight_bytes_max = 3000;
    config->inflight_messages_max = 64;
    config->uncommitted_bytes_max = 20000;
}

TEST(a_slow_follower_gets_no_more_than_the_window)
{
    struct cluster *cluster CLOSED_BY(cluster_destroy) = cluster_led(3, 1, narrow);
    cluster->node[3].disk_holds = true;
    cluster_put(cluster, 100);
    ck_assert_uint_eq(cluster->committed_last, 102);
    struct raft_progress progress = cluster_progress(cluster, 1, 3);
    ck_assert_uint_le(progress.inflight_bytes, 3000 + 1000);
    ck_assert_uint_ge(progress.inflight_bytes, 3000);
    cluster->node[3].disk_holds = false;
    cluster_settle(cluster);
    ck_assert(cluster_agrees(cluster));
    ck_assert_uint_eq(cluster_progress(cluster, 1, 3).inflight_bytes, 0);
}

static void few_messages(struct raft_config *config)
{
    config->inflight_messages_max = 4;
}

TEST(a_slow_follower_gets_no_more_messages_than_the_window)
{
    struct cluster *cluster CLOSED_BY(cluster_destroy) = cluster_led(3, 1, few_messages);
    cluster->node[3].disk_holds = true;
    for (unsigned i = 0; i < 20; i++) {
        cluster_put(cluster, 1); /* each entry gets a message of its own */
    }
    ck_assert_uint_eq(cluster->committed_last, 22);
    ck_assert_uint_eq(cluster_progress(cluster, 1, 3).inflight_messages, 4);
    cluster->node[3].disk_holds = false;
    cluster_settle(cluster);
    ck_assert(cluster_agrees(cluster));
    ck_assert_uint_eq(cluster_progress(cluster, 1, 3).inflight_messages, 0);
}

TEST(a_leader_without_majority_takes_only_so_much)
{
    struct cluster *cluster CLOSED_BY(cluster_destroy) = cluster_led(3, 1, narrow);
    cluster_isolate(cluster, 1, true);
    uint64_t value = 0;
    unsigned taken = 0;
    while (cluster_propose(cluster, 1, &value) == 0 && taken < 1000) {
        taken++;
    }
    ck_assert_uint_eq(taken, 200);
    ck_assert_int_eq(cluster_propose(cluster, 1, &value), ERR_OVERLOADED);
    cluster_isolate(cluster, 1, false);
    cluster_run(cluster, 150000);
    ck_assert_uint_eq(cluster->committed_last, 202);
    ck_assert_uint_eq(cluster_status(cluster, 1).uncommitted_bytes, 0);
    ck_assert_int_eq(cluster_propose(cluster, 1, &value), 0);
}

TEST(many_proposals_are_one_write_and_one_message_a_follower)
{
    struct cluster *cluster CLOSED_BY(cluster_destroy) = cluster_led(3, 1, NULL);
    uint64_t before = cluster->sent_total;
    uint64_t writes = cluster_status(cluster, 1).wseq;
    cluster_put(cluster, 64);
    ck_assert_uint_eq(cluster_status(cluster, 1).wseq, writes + 1);
    ck_assert_uint_le(cluster->sent_total - before,
                      6); /* entries, acknowledgement, commit index: each twice */
}

static void without_notices(struct raft_config *config)
{
    config->commit_notices = false;
}

TEST(without_commit_notices_an_entry_and_its_answer_are_all_messages)
{
    struct cluster *cluster CLOSED_BY(cluster_destroy) = cluster_led(3, 1, without_notices);
    uint64_t before = cluster->sent_total;
    for (unsigned i = 0; i < 10; i++) {
        cluster_put(cluster, 1);
    }
    ck_assert_uint_eq(cluster->committed_last, 12);
    ck_assert_uint_eq(cluster->sent_total - before, 10 * 2 * 2);
    ck_assert_uint_eq(cluster->node[2].commit, 11); /* the last entry told it the one before */
    cluster_run(cluster, cluster->node[1].config.heartbeat_us);
    ck_assert(cluster_agrees(cluster));
}

TEST(nonsense_from_outside_is_refused_and_changes_nothing)
{
    struct cluster *cluster CLOSED_BY(cluster_destroy) = follower();
    uint64_t before = raft_hash(cluster->node[1].raft);
    struct raft_taken taken;
    struct raft_entry entries[2] = {{.term = 5, .bytes = 1}, {.term = 4, .bytes = 1}};
    struct raft_message message;
    memset(&message, 0, sizeof(message));
    message.group = 7;
    message.from = cluster_id(cluster, 2);
    message.to = cluster_id(cluster, 1);
    message.term = 5;
    message.type = RAFT_MESSAGE_APPEND;
    message.index = 5;
    message.index_term = 5;
    message.count = 2; /* decreasing terms */
    message.entries = entries;
    ck_assert_int_eq(raft_recv(cluster->node[1].raft, cluster->now, &message, &taken),
                     ERR_BAD_FORMAT);
    entries[1].term = 6; /* a future term */
    ck_assert_int_eq(raft_recv(cluster->node[1].raft, cluster->now, &message, &taken),
                     ERR_BAD_FORMAT);
    entries[1].term = 5;
    entries[1].type = RAFT_ENTRY_CONFIG; /* a configuration without members */
    ck_assert_int_eq(raft_recv(cluster->node[1].raft, cluster->now, &message, &taken),
                     ERR_BAD_FORMAT);
    message.group = 8;
    ck_assert_int_eq(raft_recv(cluster->node[1].raft, cluster->now, &message, &taken), 0);
    node_drain(cluster, 1);
    ck_assert_uint_eq(taken.count, 0);
    ck_assert_uint_eq(cluster_status(cluster, 1).last, 5);
    ck_assert_uint_eq(raft_hash(cluster->node[1].raft), before);
}

TEST(the_same_history_gives_the_same_hash)
{
    uint64_t hash[2];
    for (unsigned i = 0; i < 2; i++) {
        struct cluster *cluster = cluster_led(3, 1, NULL);
        cluster_put(cluster, 10);
        cluster_run(cluster, 333333);
        hash[i] = raft_hash(cluster->node[1].raft) ^ raft_hash(cluster->node[2].raft);
        cluster_destroy(&cluster);
    }
    ck_assert_uint_eq(hash[0], hash[1]);
}

TEST(a_clone_goes_on_as_the_original_would)
{
    struct cluster *cluster CLOSED_BY(cluster_destroy) = cluster_led(3, 1, NULL);
    cluster_put(cluster, 3);
    struct node *own = &cluster->node[2];
    size_t size = raft_size(&own->config);
    struct raft *clone = mem_copy(own->raft, size);
    struct image *memory = mem_copy(own->memory, sizeof(*memory));
    const struct raft_log *log = *(const struct raft_log *const *) (const void *) own->raft;
    raft_rebind(clone, log, memory);
    /* the hash does not depend on the address of the log */
    ck_assert_uint_eq(raft_hash(clone), raft_hash(own->raft));
    raft_advance(own->raft, cluster->now + 1000000);
    ck_assert_uint_ne(raft_hash(clone), raft_hash(own->raft));
    raft_advance(clone, cluster->now + 1000000);
    ck_assert_uint_eq(raft_hash(clone), raft_hash(own->raft));
    struct raft_output output;
    struct raft_output other;
    bool more = true;
    while (more) {
        more = raft_drain(clone, &other);
        ck_assert(raft_drain(own->raft, &output) == more);
        ck_assert(!more || output.type == other.type);
    }
    ck_assert_uint_eq(raft_hash(clone), raft_hash(own->raft));
    mem_free(clone);
    mem_free(memory);
}

TEST(a_transport_that_lost_something_makes_the_leader_careful_and_no_more)
{
    struct cluster *cluster CLOSED_BY(cluster_destroy) = cluster_led(3, 1, NULL);
    cluster->drop_types = 1U << RAFT_MESSAGE_APPEND;
    cluster_put(cluster, 5);
    cluster->drop_types = 0;
    ck_assert_uint_eq(cluster->committed_last, 2);
    raft_unreachable(cluster->node[1].raft, 2);
    cluster_settle(cluster); /* no time passes */
    ck_assert_uint_eq(cluster_status(cluster, 1).commit, 7);
    ck_assert_int_eq(cluster_progress(cluster, 1, 2).state, RAFT_REPLICATE);
}
