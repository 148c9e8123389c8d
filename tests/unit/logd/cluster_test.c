/* Streams with a replica on each of three nodes. */
#include "tests/unit/logd/cluster_lib.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/replica/private.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "logd/cluster/leads.h"
#include "logd/stream/lead.h"
#include "tests/lib/test.h"

TEST_WITH(trio, what_is_published_reaches_all_replicas)
{
    for (uint64_t i = 0; i < 20; i++) {
        ck_assert_uint_eq(trio_publish(trio, 1 + i * 5, 5), 1 + i * 5);
    }
    trio_agree(trio);
    trio_check_records(trio, 101);
}

/* How many entries the node lacks, and whether it is down, as far as the leader knows. */
static uint64_t look_at(struct trio *trio, unsigned number, bool *ret_is_down)
{
    const struct stream *stream = node_stream(&trio->nodes[trio_leader(trio)].node, TRIO_STREAM);
    struct raft_id id;
    uint64_t entries;
    for (unsigned i = 0; replica_behind(stream->replica, i, &id, &entries, ret_is_down); i++) {
        if (id.node == number + 1) {
            return entries;
        }
    }
    return UINT64_MAX;
}

static uint64_t behind(struct trio *trio, unsigned number)
{
    bool is_down;
    return look_at(trio, number, &is_down);
}

static bool one_is_down(void *ud)
{
    unsigned count = 0;
    for (unsigned i = 0; i < TRIO; i++) {
        bool is_down = false;
        (void) look_at(ud, i, &is_down);
        count += is_down;
    }
    return count == 1;
}

static bool nobody_is_behind(void *ud)
{
    return behind(ud, 0) + behind(ud, 1) + behind(ud, 2) == 0;
}

TEST_WITH(trio, the_leader_knows_how_far_the_others_are_behind)
{
    unsigned leader = trio_leader(trio);
    unsigned dead = (leader + 1) % TRIO;
    trio_publish(trio, 1, 1);
    trio_run_until(trio, nobody_is_behind, trio);
    trio_kill(trio, dead, 0);
    trio_publish(trio, 2, 1);
    trio_publish(trio, 3, 1);
    ck_assert_uint_eq(behind(trio, dead), 2);
    ck_assert_uint_eq(behind(trio, leader), 0);
    trio_run_until(trio, one_is_down, trio);
    trio_start(trio, dead);
    trio_run_until(trio, nobody_is_behind, trio);
    ck_assert(!one_is_down(trio));
}

/* Check that all replicas agree, and that the leader has exactly the records 1 to `count`. */
static void check_all(struct trio *trio, uint64_t count)
{
    trio_agree(trio);
    unsigned leader = trio_leader(trio);
    ck_assert_uint_eq(node_stream(&trio->nodes[leader].node, TRIO_STREAM)->next_offset, count + 1);
    trio_check_records(trio, count + 1);
}

TEST_WITH(trio, when_the_leader_dies_another_one_goes_on)
{
    uint64_t count = 0;
    for (unsigned round = 0; round < 4; round++) {
        unsigned leader = trio_leader(trio);
        for (unsigned i = 0; i < 5; i++, count += 2) {
            ck_assert_uint_eq(trio_publish(trio, count + 1, 2), count + 1);
        }
        trio_kill(trio, leader, round % 3);
        for (unsigned i = 0; i < 5; i++, count += 2) {
            ck_assert_uint_eq(trio_publish(trio, count + 1, 2), count + 1);
        }
        if (round % 2 == 1) {
            node_remove_db(&trio->nodes[leader].node);
        }
        trio_start(trio, leader);
        check_all(trio, count);
    }
}

TEST_WITH(trio, after_all_have_died_together_everything_acknowledged_is_there)
{
    uint64_t count = 0;
    for (unsigned round = 0; round < 4; round++) {
        for (unsigned i = 0; i < 5; i++, count += 2) {
            ck_assert_uint_eq(trio_publish(trio, count + 1, 2), count + 1);
        }
        for (unsigned i = 0; i < TRIO; i++) {
            trio_kill(trio, i, 0);
        }
        for (unsigned i = 0; i < TRIO; i++) {
            trio_start(trio, i);
        }
        check_all(trio, count);
    }
}

static bool is_lost(void *ud)
{
    const struct node *node = ud;
    const struct stream *stream = streams_find(node->logd, TRIO_STREAM);
    return stream != NULL && stream_is_lost(stream);
}

TEST_WITH(trio, an_emptied_disk_does_not_vote_again)
{
    (void) trio_publish(trio, 1, 2);
    char command[500];
    struct node *node = &trio->nodes[1].node;
    trio_kill(trio, 1, 0);
    (void) snprintf(command, sizeof(command), "rm -rf '%s'", node->data_dir);
    ck_assert_int_eq(system(command), 0); // NOLINT: a path of our own
    trio_start(trio, 1);
    node_run_until(node, is_lost, node);
    ck_assert_ptr_null(node_stream(node, TRIO_STREAM)->replica);
    ck_assert_uint_eq(trio_publish(trio, 3, 2), 3); /* the other two nodes continue */
}

/* Publish without waiting for the answer. */
static void publish_at(struct trio *trio, unsigned number, struct answer *answer)
{
    struct slice batch = batch_make("r", 1, 1, 100);
    node_send(&trio->nodes[number].node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, TRIO_STREAM,
              (struct span){0}, &batch, answer);
    slice_release(&batch);
}

static bool has_a_publish(void *ud)
{
    return !list_is_empty(&node_stream(ud, TRIO_STREAM)->publishes);
}

TEST_WITH(trio, the_last_node_stops_although_a_publish_has_no_majority)
{
    static struct answer answer;
    unsigned leader = trio_leader(trio);
    struct node *node = &trio->nodes[leader].node;
    publish_at(trio, leader, &answer);
    while (!has_a_publish(node)) {
        loop_turn(node->loop); /* the others must not run: they would store it */
    }
    trio_kill(trio, (leader + 1) % TRIO, 0);
    trio_kill(trio, (leader + 2) % TRIO, 0);
    logd_drain(node->logd);
    trio_run_until(trio, node_is_drained, node);
    ck_assert(!answer.done || answer.outcome != BUS_OK || answer.status != 0);
}

enum { ROUNDS = 12 };

/* One or several nodes die at any write, with publishes in flight. */
TEST_WITHIN(nothing_acknowledged_is_lost_when_nodes_die_at_any_moment, 120)
{
    struct trio trio CLOSED_BY(trio_end);
    struct prng prng;
    prng_init(&prng, 1);
    trio_begin(&trio);
    uint64_t last = 0;
    static struct answer all[ROUNDS][8];
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct answer *answers = all[round];
        unsigned leader = trio_leader(&trio);
        for (unsigned i = 0; i < 8; i++) {
            publish_at(&trio, leader, &answers[i]);
        }
        for (uint64_t turns = prng_below(&prng, 40); turns > 0; turns--) {
            trio_turn(&trio);
        }
        unsigned dead = 1 + (unsigned) prng_below(&prng, TRIO);
        unsigned first = (unsigned) prng_below(&prng, TRIO);
        for (unsigned i = 0; i < dead; i++) {
            trio_kill(&trio, (first + i) % TRIO, (unsigned) prng_below(&prng, 4));
        }
        for (unsigned i = 0; i < 8; i++) {
            uint64_t base = meta_number(buf_span(&answers[i].meta), 1);
            if (answers[i].done && answers[i].outcome == BUS_OK && answers[i].status == 0) {
                last = base > last ? base : last;
            }
        }
        for (unsigned i = 0; i < dead; i++) {
            if (prng_below(&prng, 3) == 0) {
                node_remove_db(&trio.nodes[(first + i) % TRIO].node);
            }
            trio_start(&trio, (first + i) % TRIO);
        }
        uint64_t next = trio_publish(&trio, 1, 1);
        ck_assert_uint_gt(next, last);
        last = next;
        trio_agree(&trio);
    }
}

static bool all_have_released(void *ud)
{
    const struct trio *trio = ud;
    bool all = true;
    for (unsigned i = 0; i < TRIO; i++) {
        struct journal_stats stats = journal_stats_read(trio->nodes[i].node.logd->journal);
        all = all && stats.first_seq > 2;
    }
    return all;
}

/* Start three nodes with small journal files, publish 4 MB and purge them. Returns the next
 * offset. */
static uint64_t fill_and_purge(struct trio *trio, unsigned release_ms)
{
    trio_init(trio);
    for (unsigned i = 0; i < TRIO; i++) {
        struct logd_options *options = &trio->nodes[i].node.options;
        options->journal.file_bytes = 1 << 20;
        options->limits.batch_bytes_max = 256 << 10;
        options->release_ms = release_ms;
        options->checkpoint_ms = 50;
    }
    trio_open(trio);
    struct answer answer CLOSED_BY(answer_clear);
    for (unsigned i = 0; i < 20; i++) {
        (void) trio_publish(trio, 1, 2000);
    }
    uint64_t next = trio_publish(trio, 1, 1) + 1;
    node_ask(&trio->nodes[trio_leader(trio)].node, RAILGUN__BUS_TYPE__BUS_LOG_PURGE, TRIO_STREAM,
             (struct span){0}, NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
    return next;
}

/* The first configuration is in the first file, and only a leader can write a snapshot of it. */
TEST(a_node_that_starts_alone_releases_no_file_that_its_replica_needs)
{
    struct trio trio CLOSED_BY(trio_end);
    (void) fill_and_purge(&trio, 60 * 1000);
    trio_agree(&trio);
    trio_save(&trio, 0);
    for (unsigned i = 0; i < TRIO; i++) {
        trio_kill(&trio, i, 0);
    }
    struct node *alone = &trio.nodes[0].node;
    alone->options.release_ms = 1;
    trio_start(&trio, 0);
    for (uint64_t end_ms = loop_now_ms(alone->loop) + 500; loop_now_ms(alone->loop) < end_ms;) {
        trio_turn(&trio);
    }
    struct journal_stats stats = journal_stats_read(alone->logd->journal);
    ck_assert_uint_eq(stats.first_seq, 1);
}

/* The journal also releases the files with the first hard states and the first configuration. */
TEST(replicas_remain_members_when_the_journal_releases_its_files)
{
    struct trio trio CLOSED_BY(trio_end);
    uint64_t next = fill_and_purge(&trio, 10);
    trio_run_until(&trio, all_have_released, &trio);
    for (unsigned i = 0; i < TRIO; i++) {
        trio_kill(&trio, i, 0);
    }
    for (unsigned i = 0; i < TRIO; i++) {
        trio_start(&trio, i);
        ck_assert(replica_is_member(node_stream(&trio.nodes[i].node, TRIO_STREAM)->replica));
    }
    ck_assert_uint_eq(trio_publish(&trio, next, 1), next);
}

/* Has the leader removed entries from memory that the node still lacks? */
static bool has_forgotten(const struct trio *trio, unsigned leader, uint64_t index)
{
    const struct stream *stream = streams_find(trio->nodes[leader].node.logd, TRIO_STREAM);
    return stream->replica->core->trail.base > index;
}

/* Publish until the leader no longer has the entry after `index` in memory. Returns the new
 * count. */
static uint64_t leave_behind(struct trio *trio, uint64_t index, uint64_t count)
{
    while (!has_forgotten(trio, trio_leader(trio), index)) {
        ck_assert_uint_eq(trio_publish(trio, count + 1, 4000), count + 1);
        count += 4000;
    }
    return count;
}

/* Kill a node, and publish until it has to copy what it missed. Returns the new count. */
static uint64_t kill_and_leave_behind(struct trio *trio, unsigned dead, uint64_t count)
{
    uint64_t index = node_stream(&trio->nodes[dead].node, TRIO_STREAM)->applied_index;
    trio_kill(trio, dead, 0);
    return leave_behind(trio, index, count);
}

TEST_WITHIN(a_replica_that_missed_much_copies_it_from_the_leader, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    uint64_t count = 4;
    (void) trio_publish(&trio, 1, 4);
    trio_agree(&trio);
    for (unsigned round = 0; round < 3; round++) {
        unsigned dead = (trio_leader(&trio) + 1 + round % 2) % TRIO;
        count = kill_and_leave_behind(&trio, dead, count);
        trio_start(&trio, dead);
        if (round == 1) { /* the node is killed again while it copies */
            for (unsigned i = 0; i < 200; i++) {
                trio_turn(&trio);
            }
            trio_kill(&trio, dead, 1);
            trio_start(&trio, dead);
        }
        check_all(&trio, count);
    }
}

/* From now on, write the log of all nodes to a file. Returns the file. */
static FILE *log_to_file(void)
{
    char path[500];
    (void) snprintf(path, sizeof(path), "%s/log", test_folder());
    int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    ck_assert_int_eq(dup2(fd, STDERR_FILENO), STDERR_FILENO);
    ck_assert_int_eq(close(fd), 0);
    log_setup("logd-test", LOG_LEVEL_INFO);
    FILE *log = fopen(path, "re");
    ck_assert_ptr_nonnull(log);
    return log;
}

/* Run the nodes until `log` has a line with `text`. No earlier line may tell the operator to purge
 * records. */
static void wait_for_log(struct trio *trio, FILE *log, const char *text)
{
    char line[4096];
    for (;;) {
        while (fgets(line, sizeof(line), log) != NULL) {
            ck_assert_ptr_null(strstr(line, "purge them"));
            if (strstr(line, text) != NULL) {
                return;
            }
        }
        clearerr(log);
        trio_turn(trio);
    }
}

/* A long copy is made in steps. After each step, the replica does not know who leads, until it
 * hears from the leader. The copy must not end because of that, because the leader would offer it
 * again only after up to 26 s. */
TEST_WITHIN(a_long_copy_goes_on_after_each_step, 120)
{
    enum { STEP_BYTES = 32 << 20, RECORDS = 4000 };
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    (void) trio_publish(&trio, 1, 4);
    trio_agree(&trio);
    unsigned dead = (trio_leader(&trio) + 1) % TRIO;
    uint64_t count = kill_and_leave_behind(&trio, dead, 4);
    while (count * 100 < STEP_BYTES + STEP_BYTES / 8) { /* each record has 100 bytes */
        ck_assert_uint_eq(trio_publish(&trio, count + 1, RECORDS), count + 1);
        count += RECORDS;
    }
    FILE *log = log_to_file();
    trio_start(&trio, dead);
    check_all(&trio, count);
    for (char line[4096]; fgets(line, sizeof(line), log) != NULL;) {
        ck_assert_msg(strstr(line, "did not catch up") == NULL, "%s", line);
    }
    (void) fclose(log);
}

/* The leader's copy of an entry is damaged. The third node has an intact one, but may be down. */
static void check_damaged_leader(bool is_down)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    (void) trio_publish(&trio, 1, 4);
    trio_agree(&trio);
    unsigned leader = trio_leader(&trio);
    unsigned third = (leader + 2) % TRIO;
    struct node *node = &trio.nodes[leader].node;
    uint64_t index = node_stream(node, TRIO_STREAM)->applied_index;
    uint64_t count = kill_and_leave_behind(&trio, (leader + 1) % TRIO, 4);
    ck_assert_uint_eq(trio_leader(&trio), leader);
    const struct extents *extents = &node_stream(node, TRIO_STREAM)->extents;
    const struct extent *extent = &extents->items[extents_find_index(extents, index + 2)];
    node_damage(node, extent->position + extent->bytes / 2);
    trio_start(&trio, (leader + 1) % TRIO);
    if (is_down) {
        trio_kill(&trio, third, 0);
        FILE *log = log_to_file();
        wait_for_log(&trio, log, "start all nodes");
        ck_assert_int_eq(fclose(log), 0);
        trio_start(&trio, third);
    }
    const struct stream *copy = node_stream(&trio.nodes[(leader + 1) % TRIO].node, TRIO_STREAM);
    while (copy->next_offset <= count) {
        trio_turn(&trio);
    }
    trio_kill(&trio, leader, 0);
    check_all(&trio, count);
}

TEST_WITHIN(a_replica_copies_from_another_node_what_the_leader_cannot_read, 60)
{
    check_damaged_leader(false);
}

/* Whoever purged the entries now would remove records that still exist. */
TEST_WITHIN(a_replica_waits_for_a_node_that_may_have_what_the_leader_cannot_read, 60)
{
    check_damaged_leader(true);
}

/* The replica has acknowledged these entries, so the leader may have counted it for a quorum. */
TEST_WITHIN(entries_after_a_copy_are_kept_at_a_restart, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    (void) trio_publish(&trio, 1, 4);
    trio_agree(&trio);
    unsigned dead = (trio_leader(&trio) + 1) % TRIO;
    struct node *node = &trio.nodes[dead].node;
    uint64_t count = kill_and_leave_behind(&trio, dead, 4);
    for (unsigned i = 0; i < 3; i++, count++) {
        ck_assert_uint_eq(trio_publish(&trio, count + 1, 1), count + 1);
    }
    trio_start(&trio, dead);
    check_all(&trio, count);
    for (unsigned i = 0; i < 3; i++, count++) {
        ck_assert_uint_eq(trio_publish(&trio, count + 1, 1), count + 1);
    }
    check_all(&trio, count);
    uint64_t last = replica_last_index(node_stream(node, TRIO_STREAM)->replica);
    trio_kill(&trio, dead, 1000);
    trio_start(&trio, dead);
    ck_assert_uint_eq(replica_last_index(node_stream(node, TRIO_STREAM)->replica), last);
    check_all(&trio, count);
}

static bool has_publishes(void *ud)
{
    const struct stream *stream = ud;
    return !list_is_empty(&stream->publishes);
}

static void kill_others(struct trio *trio, unsigned number)
{
    for (unsigned i = 1; i < TRIO; i++) {
        /* each node completes its open writes, then it dies */
        trio_kill(trio, (number + i) % TRIO, 1000);
    }
}

static void start_others(struct trio *trio, unsigned number)
{
    for (unsigned i = 1; i < TRIO; i++) {
        trio_start(trio, (number + i) % TRIO);
    }
}

/* A leader is cut off with a publish that no other node has. The other nodes store another entry at
 * the same index. When the old leader copies that entry, it must not answer that its own publish is
 * stored. */
TEST_WITHIN(what_a_leader_had_proposed_when_it_was_cut_off_is_refused_when_it_copies, 60)
{
    struct answer answer CLOSED_BY(answer_clear) = {0};
    struct trio trio CLOSED_BY(trio_end);
    trio_init(&trio);
    for (unsigned i = 0; i < TRIO; i++) {
        trio.nodes[i].node.options.journal.file_bytes = 32 << 20;
    }
    trio_open(&trio);
    (void) trio_publish(&trio, 1, 4);
    trio_agree(&trio);
    unsigned alone = trio_leader(&trio);
    struct trio_node *own = &trio.nodes[alone];
    kill_others(&trio, alone);
    publish_at(&trio, alone, &answer);
    node_run_until(&own->node, has_publishes, node_stream(&own->node, TRIO_STREAM));
    own->runs = false;
    start_others(&trio, alone); /* these nodes do not know the publish */
    uint64_t count = 4;
    for (; count < 104; count++) {
        ck_assert_uint_eq(trio_publish(&trio, count + 1, 1), count + 1);
    }
    count = leave_behind(&trio, count, count);
    trio_agree(&trio);
    kill_others(&trio, alone);
    own->runs = true;
    start_others(&trio, alone);
    check_all(&trio, count);
    node_wait(&own->node, &answer);
    ck_assert(answer.outcome != BUS_OK || answer.status == ERR_NOT_LEADER);
}

struct copying {
    const struct stream *stream;
    bool wanted;
};

static bool copies(void *ud)
{
    const struct copying *copying = ud;
    return copying->stream->replica->core->is_copying == copying->wanted;
}

/* While a replica copies, it ignores other messages. So it must stop copying to follow the next
 * leader. */
TEST_WITHIN(a_copy_ends_when_the_leader_is_gone, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    (void) trio_publish(&trio, 1, 4);
    trio_agree(&trio);
    unsigned dead = (trio_leader(&trio) + 1) % TRIO;
    struct node *node = &trio.nodes[dead].node;
    uint64_t count = kill_and_leave_behind(&trio, dead, 4);
    trio_start(&trio, dead);
    struct copying copying = {node_stream(node, TRIO_STREAM), true};
    node_run_until(node, copies, &copying);
    for (unsigned i = 0; i < 100; i++) { /* the replica knows no leader, as during an election */
        copying.stream->replica->core->leader = (struct raft_id){0, 0};
        trio_turn(&trio);
    }
    for (unsigned i = 1; i < TRIO; i++) {
        trio_kill(&trio, (dead + i) % TRIO, 0);
    }
    copying.wanted = false;
    node_run_until(node, copies, &copying);
    for (unsigned i = 1; i < TRIO; i++) {
        trio_start(&trio, (dead + i) % TRIO);
    }
    check_all(&trio, count);
}

enum { KEPT_FROM = 20 }; /* the other nodes have released all entries up to here */

/* Is there a gap between this node's own log and the entries that it copies? No node has the
 * entries in the gap any more. */
static bool is_copying_apart(void *ud)
{
    const struct node *node = ud;
    const struct stream *stream = streams_find(node->logd, TRIO_STREAM);
    return stream != NULL && stream->replica != NULL && stream->replica->core->copy_has_gap;
}

/* Have the other nodes released the files with entries that the dead replica lacks? */
static bool others_have_released(void *ud)
{
    const struct trio *trio = ud;
    bool all = true;
    for (unsigned i = 0; i < TRIO; i++) {
        const struct stream *stream =
            trio->nodes[i].runs ? streams_find(trio->nodes[i].node.logd, TRIO_STREAM) : NULL;
        all = all && (stream == NULL || stream->extents.items[0].first_index > KEPT_FROM);
    }
    return all;
}

TEST_WITHIN(a_replica_gets_a_snapshot_if_the_others_have_released_what_it_missed, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_init(&trio);
    for (unsigned i = 0; i < TRIO; i++) {
        struct logd_options *options = &trio.nodes[i].node.options;
        options->journal.file_bytes = 1 << 20;
        options->limits.batch_bytes_max = 256 << 10;
        options->release_ms = 10;
        options->checkpoint_ms = 50;
    }
    trio_open(&trio);
    (void) trio_publish(&trio, 1, 4);
    trio_agree(&trio);
    unsigned dead = (trio_leader(&trio) + 1) % TRIO;
    uint64_t index = node_stream(&trio.nodes[dead].node, TRIO_STREAM)->applied_index;
    trio_kill(&trio, dead, 0);
    while (!has_forgotten(&trio, trio_leader(&trio), index) || trio_publish(&trio, 1, 1) < 40000) {
        (void) trio_publish(&trio, 1, 2000);
    }
    node_purge_all(&trio.nodes[trio_leader(&trio)].node, TRIO_STREAM);
    trio_run_until(&trio, others_have_released, &trio);
    uint64_t first = trio_publish(&trio, 1, 5);
    trio_start(&trio, dead);
    struct node *node = &trio.nodes[dead].node;
    node_run_until(node, is_copying_apart, node);
    trio_kill(&trio, dead, 1000); /* only half of the copy is on disk, so it must be ignored */
    trio_start(&trio, dead);
    struct raft_status status;
    raft_status_read(node_stream(node, TRIO_STREAM)->replica->core->raft, &status);
    ck_assert(!status.suspect); /* the replica may vote */
    ck_assert_uint_lt(status.last, KEPT_FROM);
    trio_agree(&trio);
    trio_kill(&trio, dead, 1000); /* the copy is complete now */
    trio_start(&trio, dead);
    ck_assert_uint_eq(trio_publish(&trio, 6, 1), first + 5);
    const struct stream *stream = node_stream(node, TRIO_STREAM);
    const struct stream *leader = node_stream(&trio.nodes[trio_leader(&trio)].node, TRIO_STREAM);
    while (stream->applied_index < leader->applied_index) {
        trio_turn(&trio);
    }
    ck_assert_uint_eq(stream->first_offset, first);
    ck_assert_uint_eq(stream->next_offset, first + 6);
    ck_assert_ptr_null(stream->corrupt);
}

TEST_WITH(trio, a_logd_that_is_stopped_lets_another_one_lead_first)
{
    unsigned leader = trio_leader(trio);
    struct node *node = &trio->nodes[leader].node;
    (void) trio_publish(trio, 1, 2);
    trio_agree(trio);
    logd_drain(node->logd);
    node_run_until(node, node_is_drained, node);
    ck_assert(!stream_leads(node_stream(node, TRIO_STREAM)));
    struct answer answer CLOSED_BY(answer_clear);
    publish_at(trio, leader, &answer);
    node_wait(node, &answer);
    ck_assert_int_eq(answer.status, ERR_NOT_LEADER); /* frontd then asks the next leader */
    trio_kill(trio, leader, 0);
    ck_assert_uint_eq(trio_publish(trio, 3, 2), 3);
}

TEST_WITH(trio, replicas_keep_little_in_memory_if_there_are_many)
{
    for (unsigned i = 0; i < TRIO; i++) { /* as if other streams used all the memory for windows */
        trio->nodes[i].node.logd->replicas->window_bytes_max = 0;
    }
    for (unsigned i = 0; i < 20; i++) { /* 4 MB */
        (void) trio_publish(trio, 1, 2000);
    }
    trio_agree(trio);
    for (unsigned i = 0; i < TRIO; i++) {
        const struct replica *replica = node_stream(&trio->nodes[i].node, TRIO_STREAM)->replica;
        ck_assert_uint_lt(replica->core->trail_bytes, 1 << 20);
    }
}

/* Has the leader, whichever node that is now, told its frontd so? */
static bool all_are_told_in_sync(void *ud)
{
    struct trio *trio = ud;
    return trio->nodes[trio_leader(trio)].node.in_sync == TRIO;
}

static bool in_sync_has_fallen(void *ud)
{
    const struct node *node = ud;
    return node->in_sync_falls != 0;
}

TEST_WITH(trio, a_frontd_that_connects_while_a_replica_is_briefly_behind_is_corrected)
{
    trio_run_until(trio, all_are_told_in_sync, trio);
    struct node *node = &trio->nodes[trio_leader(trio)].node;
    const struct replica *replica = node_stream(node, TRIO_STREAM)->replica;
    node->in_sync_falls = 0;
    replica->core->is_copying = true;
    WALK_EACH (struct bus_link, link, bus_link_next, node->bus) {
        leads_on_up(node->logd->leads, link);
    }
    replica->core->is_copying = false;
    trio_run_until(trio, in_sync_has_fallen, node);
    trio_run_until(trio, all_are_told_in_sync, trio);
}
