/* The replicas of a stream change while it is used. */
#include "tests/unit/logd/cluster_lib.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/cluster/removed.h"
#include "logd/ids/private.h"
#include "logd/records/cold.h"
#include "logd/recovery/database.h"
#include "logd/stream/lead.h"
#include "tests/lib/test.h"

/* Check that all replicas agree, and that the leader has exactly the records 1 to `count`. */
static void check_all(struct trio *trio, uint64_t count)
{
    trio_agree(trio);
    struct node *leader = &trio->nodes[trio_leader(trio)].node;
    ck_assert_uint_eq(node_stream(leader, TRIO_STREAM)->next_offset, count + 1);
    trio_check_records(trio, count + 1);
}

static void begin_single(struct trio *trio)
{
    trio_init(trio);
    trio->is_single = true;
    trio_open(trio);
}

TEST_WITHIN(a_stream_with_one_replica_grows_to_three, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin_single(&trio);
    uint64_t count = 0;
    for (; count < 40; count += 2) {
        ck_assert_uint_eq(trio_publish(&trio, count + 1, 2), count + 1);
    }
    ck_assert_uint_eq(trio_leader(&trio), 0);
    trio_place(&trio, (const uint32_t[]){1, 2, 3});
    while (!trio.replicas.is_settled) {
        ck_assert_uint_eq(trio_publish(&trio, count + 1, 2), count + 1);
        count += 2;
    }
    check_all(&trio, count);
    trio_kill(&trio, 0, 0); /* the others have everything */
    ck_assert_uint_eq(trio_publish(&trio, count + 1, 2), count + 1);
    trio_start(&trio, 0);
    check_all(&trio, count + 2);
}

/* A publish as frontd sends it for a client that numbers its publishes. Returns its offset. */
static uint64_t publish_numbered(struct trio *trio, uint64_t number)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear);
    struct slice batch = batch_make("r", number, 1, 100);
    pb_append_fixed64(&meta, LOG_PUBLISH__PRODUCER, 77);
    pb_append_varint(&meta, LOG_PUBLISH__NUMBER, number);
    pb_append_varint(&meta, LOG_PUBLISH__OLDEST, 1);
    node_ask(&trio->nodes[trio_leader(trio)].node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, TRIO_STREAM,
             buf_span(&meta), &batch, &answer);
    slice_release(&batch);
    ck_assert_int_eq(answer.status, 0);
    return meta_number(buf_span(&answer.meta), PUBLISH_OK__BASE_OFFSET);
}

/* The client sends a publish again because it got no answer. Since then, the stream has got more
 * replicas, and the node that stored the publish has died. */
TEST_WITHIN(a_publish_from_before_the_stream_grew_is_not_stored_again, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin_single(&trio);
    ck_assert_uint_eq(publish_numbered(&trio, 1), 1);
    ck_assert_uint_eq(publish_numbered(&trio, 2), 2);
    trio_place(&trio, (const uint32_t[]){1, 2, 3});
    trio_settle(&trio);
    ck_assert_uint_eq(publish_numbered(&trio, 2), 2);
    trio_kill(&trio, 0, 0);
    ck_assert_uint_eq(publish_numbered(&trio, 2), 2);
    ck_assert_uint_eq(publish_numbered(&trio, 3), 3);
}

enum { ROUNDS = 8, OPEN = 300 };

static bool all_done(void *ud)
{
    const struct answer *answers = ud;
    bool all = true;
    for (unsigned i = 0; i < OPEN; i++) {
        all = all && answers[i].done;
    }
    return all;
}

/* Publishes go on, one in each turn, and none is refused. */
TEST_WITHIN(programs_do_not_notice_that_a_stream_grows, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    static struct answer answers[OPEN];
    begin_single(&trio);
    (void) trio_publish(&trio, 1, 1);
    struct node *node = &trio.nodes[0].node;
    for (unsigned i = 0; i < OPEN; i++) {
        struct slice batch = batch_make("r", 2 + i, 1, 100);
        node_send(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, TRIO_STREAM, (struct span){0}, &batch,
                  &answers[i]);
        slice_release(&batch);
        if (i == OPEN / 10) {
            trio_place(&trio, (const uint32_t[]){1, 2, 3});
        }
        trio_turn(&trio);
    }
    node_run_until(node, all_done, answers);
    for (unsigned i = 0; i < OPEN; i++) {
        ck_assert_int_eq(answers[i].outcome, BUS_OK);
        ck_assert_int_eq(answers[i].status, 0);
        answer_clear(&answers[i]);
    }
    trio_settle(&trio);
    check_all(&trio, OPEN + 1);
}

/* Nodes die at any moment of the growth, also several together. */
TEST_WITHIN(a_stream_grows_although_nodes_die, 120)
{
    struct prng prng;
    prng_init(&prng, 3);
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct trio trio CLOSED_BY(trio_end);
        begin_single(&trio);
        uint64_t count = 20;
        ck_assert_uint_eq(trio_publish(&trio, 1, (uint32_t) count), 1);
        trio_place(&trio, (const uint32_t[]){1, 2, 3});
        for (unsigned deaths = 0; deaths < 3; deaths++) {
            for (uint64_t turns = prng_below(&prng, 150); turns > 0; turns--) {
                trio_turn(&trio);
            }
            unsigned dead = 1 + (unsigned) prng_below(&prng, TRIO);
            unsigned first = (unsigned) prng_below(&prng, TRIO);
            for (unsigned i = 0; i < dead; i++) {
                trio_kill(&trio, (first + i) % TRIO, (unsigned) prng_below(&prng, 4));
            }
            for (unsigned i = 0; i < dead; i++) {
                trio_start(&trio, (first + i) % TRIO);
            }
            ck_assert_uint_eq(trio_publish(&trio, count + 1, 2), count + 1);
            count += 2;
        }
        trio_settle(&trio);
        check_all(&trio, count);
    }
}

static void run_command(const char *command)
{
    ck_assert_int_eq(system(command), 0); // NOLINT: only paths of our own
}

static void wipe(struct trio *trio, unsigned number)
{
    char command[500];
    trio_kill(trio, number, 0);
    (void) snprintf(command, sizeof(command), "rm -rf '%s'", trio->nodes[number].node.data_dir);
    run_command(command);
    trio_start(trio, number);
}

TEST_WITHIN(the_replicas_of_lost_disks_are_replaced, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    uint32_t incarnations[TRIO] = {1, 1, 1};
    uint64_t count = 0;
    for (unsigned i = 0; i < TRIO; i++, count += 10) { /* replace all disks, one by one */
        ck_assert_uint_eq(trio_publish(&trio, count + 1, 10), count + 1);
        wipe(&trio, i);
        incarnations[i] = 2 + i;
        trio_place(&trio, incarnations);
        trio_settle(&trio);
        check_all(&trio, count + 10);
    }
}

/* Has a node removed its replica? */
static bool has_left(void *ud)
{
    const struct trio *trio = ud;
    for (unsigned i = 0; i < TRIO; i++) {
        const struct stream *stream =
            trio->nodes[i].runs ? streams_find(trio->nodes[i].node.logd, TRIO_STREAM) : NULL;
        if (stream != NULL && stream_is_removed(stream) && stream->replica == NULL) {
            return true;
        }
    }
    return false;
}

/* The stream leaves the third node and returns to it. */
TEST_WITHIN(a_replica_that_is_not_needed_is_removed, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    trio_place(&trio, (const uint32_t[]){1, 1, 0});
    trio_settle(&trio);
    trio_run_until(&trio, has_left, &trio);
    ck_assert_uint_eq(trio_publish(&trio, 11, 10), 11);

    struct trio_replicas now = trio.replicas;
    memset(&trio.replicas.wanted, 0, sizeof(trio.replicas.wanted)); /* its raftd is behind */
    memset(&trio.replicas.members, 0, sizeof(trio.replicas.members));
    trio_restart(&trio, 2);
    ck_assert(streams_find(trio.nodes[2].node.logd, TRIO_STREAM)->replica == NULL);
    trio.replicas = now;

    trio_place(&trio, (const uint32_t[]){1, 1, 2});
    trio_settle(&trio);
    check_all(&trio, 20);
    trio_kill(&trio, 2, 0);
    trio_start(&trio, 2);
    check_all(&trio, 20);

    trio_place(&trio, (const uint32_t[]){1, 1, 0});
    trio_settle(&trio);
    trio_run_until(&trio, has_left, &trio);
    trio_place(&trio, (const uint32_t[]){1, 1, 3}); /* in the same process */
    trio_settle(&trio);
    check_all(&trio, 20);
    trio_restart(&trio, 2);
    check_all(&trio, 20);
}

/* A node gives up the only replica. Then it restarts, and its raftd still has the catalogue from
 * before the move. */
TEST_WITHIN(a_stream_with_one_replica_moves_to_other_nodes, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin_single(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    trio_place(&trio, (const uint32_t[]){0, 2, 3});
    trio_settle(&trio);
    trio_run_until(&trio, has_left, &trio);
    struct trio_replicas now = trio.replicas;
    memset(&trio.replicas, 0, sizeof(trio.replicas));
    trio_restart(&trio, 0);
    const struct stream *stream = streams_find(trio.nodes[0].node.logd, TRIO_STREAM);
    ck_assert(stream == NULL || stream->replica == NULL);
    trio.replicas = now;
    trio_kill(&trio, 0, 0);
    ck_assert_uint_eq(trio_publish(&trio, 11, 10), 11);
    check_all(&trio, 20);
}

/* A disk was lost, and its replica was replaced. Then the old disk is found and put back. */
TEST_WITHIN(a_disk_returns_after_its_replica_was_replaced, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    char command[1500];
    trio_begin(&trio);
    const char *folder = trio.nodes[2].node.data_dir;
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    trio_agree(&trio);
    trio_kill(&trio, 2, 0);
    (void) snprintf(command, sizeof(command), "mv '%s' '%s.old'", folder, folder);
    run_command(command);
    trio_start(&trio, 2);
    trio_place(&trio, (const uint32_t[]){1, 1, 2});
    trio_settle(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 11, 10), 11);
    trio_kill(&trio, 2, 0);
    (void) snprintf(command, sizeof(command), "rm -r '%s' && mv '%s.old' '%s'", folder, folder,
                    folder);
    run_command(command);
    trio_start(&trio, 2);
    trio_run_until(&trio, has_left, &trio);
    trio_place(&trio, (const uint32_t[]){1, 1, 3});
    trio_settle(&trio);
    check_all(&trio, 20);
}

static bool is_damaged(const struct trio *trio)
{
    return stream_is_damaged(streams_find(trio->nodes[2].node.logd, TRIO_STREAM));
}

/* Damage the third node's replica, and move the stream away from this node and back. */
static void damage_and_replace(struct trio *trio, unsigned byte)
{
    trio_begin(trio);
    ck_assert_uint_eq(trio_publish(trio, 1, 10), 1);
    trio_agree(trio);
    uint64_t position = node_stream(&trio->nodes[2].node, TRIO_STREAM)->extents.items[0].position;
    trio_kill(trio, 2, 0);
    node_damage(&trio->nodes[2].node, position + byte);
    trio_start(trio, 2);
    ck_assert(is_damaged(trio));
    ck_assert(!stream_leads(streams_find(trio->nodes[2].node.logd, TRIO_STREAM)));
    trio_place(trio, (const uint32_t[]){1, 1, 0});
    trio_settle(trio);
    trio_run_until(trio, has_left, trio);
    trio_place(trio, (const uint32_t[]){1, 1, 2});
}

static void check_damaged(unsigned byte)
{
    struct trio trio CLOSED_BY(trio_end);
    damage_and_replace(&trio, byte);
    trio_settle(&trio);
    check_all(&trio, 10);
    trio_restart(&trio, 2);
    ck_assert(!is_damaged(&trio));
    check_all(&trio, 10);
}

TEST_WITHIN(a_replica_with_a_damaged_entry_is_replaced, 60)
{
    check_damaged(85);
}

TEST_WITHIN(a_replica_is_replaced_if_nobody_knows_what_is_damaged, 60)
{
    check_damaged(20);
}

/* The other nodes are down, so the new replica has received nothing yet. */
TEST_WITHIN(old_damage_does_not_matter_to_a_new_replica_after_a_restart, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    damage_and_replace(&trio, 20);
    trio_kill(&trio, 0, 0);
    trio_kill(&trio, 1, 0);
    trio.nodes[2].node.options.release_ms = UINT32_MAX; /* the damaged file stays */
    trio_restart(&trio, 2);
    while (replica_needs(node_stream(&trio.nodes[2].node, TRIO_STREAM)->replica) == 0) {
        trio_turn(&trio); /* until its hard state is on disk */
    }
    trio_restart(&trio, 2);
    ck_assert(!is_damaged(&trio));
    trio_start(&trio, 0);
    trio_start(&trio, 1);
    trio_settle(&trio);
    check_all(&trio, 10);
}

static bool is_intact(void *ud)
{
    return !is_damaged(ud);
}

TEST(a_damaged_replica_of_a_deleted_stream_needs_no_files)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    trio_agree(&trio);
    uint64_t position = node_stream(&trio.nodes[2].node, TRIO_STREAM)->extents.items[0].position;
    trio_kill(&trio, 2, 0);
    node_damage(&trio.nodes[2].node, position + 85);
    trio_start(&trio, 2);
    ck_assert(is_damaged(&trio));
    trio_delete(&trio);
    trio_run_until(&trio, is_intact, &trio);
}

/* Without the list of what was removed, a disk could get the same replica again. */
TEST_WITHIN(replicas_are_removed_only_when_that_is_written_down, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct trio_node *third = &trio.nodes[2];
    char path[500];
    trio_begin(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    trio_agree(&trio);
    (void) snprintf(path, sizeof(path), "%s/removed-replicas", third->node.data_dir);
    ck_assert_int_eq(mkdir(path, 0700), 0); /* so that the file cannot be written */
    trio_place(&trio, (const uint32_t[]){1, 1, 0});
    trio_settle(&trio);
    const struct stream *stream = node_stream(&third->node, TRIO_STREAM);
    while (!stream_is_removed(stream)) {
        trio_turn(&trio);
    }
    ck_assert_ptr_nonnull(stream->replica);
    ck_assert_uint_ne(stream->extents.count, 0);
    ck_assert_int_eq(rmdir(path), 0);
    trio_run_until(&trio, has_left, &trio);
}

static void damage_file(const struct trio *trio, const char *name)
{
    char path[500];
    (void) snprintf(path, sizeof(path), "%s/%s", trio->nodes[2].node.data_dir, name);
    FILE *file = fopen(path, "r+e");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(fputc('7', file), '7'); /* another log group */
    ck_assert_int_eq(fclose(file), 0);
}

static bool is_list_written(void *ud)
{
    const struct trio *trio = ud;
    return !trio->nodes[2].node.logd->has_removed;
}

TEST_WITHIN(the_list_of_removed_replicas_has_a_copy, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    trio_place(&trio, (const uint32_t[]){1, 1, 0});
    trio_settle(&trio);
    trio_run_until(&trio, has_left, &trio);
    for (unsigned i = 0; i < 2; i++) { /* the damaged file is written again */
        trio_kill(&trio, 2, 0);
        damage_file(&trio, "removed-replicas");
        trio_start(&trio, 2);
        ck_assert_uint_eq(removed_upto(trio.nodes[2].node.logd, TRIO_STREAM), 1);
        trio_run_until(&trio, is_list_written, &trio);
    }
    trio_kill(&trio, 2, 0);
    damage_file(&trio, "removed-replicas");
    damage_file(&trio, "removed-replicas.copy");
    ck_assert_int_eq(node_open(&trio.nodes[2].node), ERR_BAD_FORMAT);
}

struct sought {
    uint64_t offset;
    uint64_t position; /* in the middle of its payload */
};

static int on_sought(void *ud, const struct journal_entry *entry, uint64_t position,
                     uint32_t frame_bytes)
{
    struct sought *sought = ud;
    if (entry->count != 0 && entry->base == sought->offset) {
        sought->position = position + frame_bytes - entry->payload.bytes.size / 2;
    }
    return 0;
}

/* Where the first node's journal has the record. */
static uint64_t find_record(struct trio *trio, uint64_t offset)
{
    const struct stream *stream = node_stream(&trio->nodes[0].node, TRIO_STREAM);
    struct sought sought = {.offset = offset};
    bool has_damage;
    ck_assert_int_eq(cold_walk(stream->logd->journal, extents_find_offset(&stream->extents, offset),
                               on_sought, &sought, &has_damage),
                     0);
    ck_assert_uint_ne(sought.position, 0);
    return sought.position;
}

enum { HOLES = 6 }; /* the number of records; each may be damaged */

/* The first node has lost some records, and leads. The third node gets a new replica, which needs
 * them all. */
static void check_holes(unsigned lost)
{
    struct trio trio CLOSED_BY(trio_end);
    struct node *first = &trio.nodes[0].node;
    uint64_t positions[HOLES];
    trio_begin(&trio);
    for (unsigned i = 0; i < HOLES; i++) {
        ck_assert_uint_eq(trio_publish(&trio, i + 1, 1), i + 1);
    }
    trio_agree(&trio);
    for (unsigned i = 0; i < HOLES; i++) {
        positions[i] = find_record(&trio, i + 1);
    }
    const struct stream *before = node_stream(first, TRIO_STREAM);
    ck_assert_int_eq(replica_renew(before->replica), 0);
    while (replica_needs(before->replica) < positions[HOLES - 1]) {
        trio_turn(&trio); /* until a hard state follows the records */
    }
    uint64_t save = database_hurry(first->logd->database);
    while (!database_has_saved(first->logd->database, save)) {
        trio_turn(&trio);
    }
    trio_kill(&trio, 0, 0);
    for (unsigned i = 0; i < HOLES; i++) {
        if ((lost >> i & 1) != 0) {
            node_damage(first, positions[i]);
        }
    }
    trio_start(&trio, 0);
    ck_assert_ptr_nonnull(node_stream(first, TRIO_STREAM)->corrupt);
    for (unsigned leader = trio_leader(&trio); leader != 0; leader = trio_leader(&trio)) {
        const struct stream *stream = node_stream(&trio.nodes[leader].node, TRIO_STREAM);
        (void) replica_transfer(stream->replica, (struct raft_id){1, 1}); /* tried again */
        trio_turn(&trio);
    }
    wipe(&trio, 2);
    trio_place(&trio, (const uint32_t[]){1, 1, 2});
    while (!trio.replicas.is_settled) {
        trio_turn(&trio);
    }
    trio_kill(&trio, 0, 0);
    check_all(&trio, HOLES);
}

TEST_WITHIN(a_new_replica_gets_the_first_record_although_the_leader_has_lost_it, 60)
{
    check_holes(1);
}

TEST_WITHIN(a_new_replica_gets_the_last_record_although_the_leader_has_lost_it, 60)
{
    check_holes(1 << (HOLES - 1));
}

TEST_WITHIN(a_new_replica_gets_all_records_that_the_leader_has_lost, 60)
{
    check_holes(2 + 8 + 16);
}

static bool must_leave(void *ud)
{
    const struct stream *stream = ud;
    return stream_must_leave(stream);
}

static bool may_stay(void *ud)
{
    return !must_leave(ud);
}

TEST_WITHIN(a_leader_stays_if_the_stream_returns_before_it_has_left, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    unsigned leader = trio_leader(&trio);
    struct stream *stream = node_stream(&trio.nodes[leader].node, TRIO_STREAM);
    uint32_t incarnations[TRIO] = {1, 1, 1};
    incarnations[leader] = 0;
    trio_place(&trio, incarnations);
    trio_run_until(&trio, must_leave, stream);
    trio_place(&trio, (const uint32_t[]){1, 1, 1});
    trio_settle(&trio);
    trio_run_until(&trio, may_stay, stream);
}

/* As raftd/catalog/replicas.c: a node keeps its replica while the catalogue names it. */
static uint32_t incarnation_for(const struct trio_replicas *replicas, uint32_t node)
{
    const struct raft_members *lists[] = {&replicas->members, &replicas->wanted};
    for (unsigned list = 0; list < 2; list++) {
        for (unsigned i = 0; i < lists[list]->count; i++) {
            if (lists[list]->member[i].id.node == node) {
                return lists[list]->member[i].id.incarnation;
            }
        }
    }
    return 0;
}

/* The stream leaves nodes and returns to them, and nodes die at any moment of that. */
TEST_WITHIN(a_stream_moves_although_nodes_die, 120)
{
    struct trio trio CLOSED_BY(trio_end);
    struct prng prng;
    prng_init(&prng, test_seed());
    trio_begin(&trio);
    uint64_t count = 10;
    uint32_t highest = 1;
    ck_assert_uint_eq(trio_publish(&trio, 1, (uint32_t) count), 1);
    trio_place(&trio, (const uint32_t[]){1, 1, 1});
    for (unsigned round = 0; round < 10; round++) {
        uint32_t incarnations[TRIO];
        unsigned without = (unsigned) prng_below(&prng, TRIO + 1); /* TRIO: all nodes */
        for (unsigned i = 0; i < TRIO; i++) {
            uint32_t known = incarnation_for(&trio.replicas, i + 1);
            incarnations[i] = i == without ? 0 : known != 0 ? known : ++highest;
        }
        trio_place(&trio, incarnations);
        for (uint64_t turns = prng_below(&prng, 200); turns > 0; turns--) {
            trio_turn(&trio);
        }
        unsigned dead = (unsigned) prng_below(&prng, TRIO);
        trio_kill(&trio, dead, (unsigned) prng_below(&prng, 4));
        trio_start(&trio, dead);
        while (prng_below(&prng, 2) != 0 && !trio.replicas.is_settled) {
            trio_turn(&trio);
        }
    }
    while (!trio.replicas.is_settled) {
        trio_turn(&trio);
    }
    trio_place(
        &trio,
        (const uint32_t[]){
            incarnation_for(&trio.replicas, 1) ? incarnation_for(&trio.replicas, 1) : ++highest,
            incarnation_for(&trio.replicas, 2) ? incarnation_for(&trio.replicas, 2) : ++highest,
            incarnation_for(&trio.replicas, 3) ? incarnation_for(&trio.replicas, 3) : ++highest});
    while (!trio.replicas.is_settled) {
        trio_turn(&trio);
    }
    check_all(&trio, count);
}

struct awaited {
    const struct trio *trio;
    struct raft_id member;
};

static bool is_member(void *ud)
{
    const struct awaited *awaited = ud;
    return raft_members_find(&awaited->trio->replicas.members, awaited->member) != NULL;
}

/* Each lost disk adds a replica to the catalogue's list, which has a limit. So the leader must
 * report in time which replicas have left. */
TEST_WITHIN(a_disk_that_is_lost_many_times_is_replaced, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    for (uint32_t i = 2; i < 2 + 2 * TRIO_MEMBERS_MAX; i++) {
        struct awaited awaited = {&trio, {3, i}};
        wipe(&trio, 2);
        trio_place(&trio, (const uint32_t[]){1, 1, i});
        trio_run_until(&trio, is_member, &awaited);
    }
    trio_settle(&trio);
    check_all(&trio, 10);
}

/* Is the replica a learner in the group? */
static bool is_learner(void *ud)
{
    const struct awaited *awaited = ud;
    const struct stream *stream = streams_find(awaited->trio->nodes[0].node.logd, TRIO_STREAM);
    struct raft_members members;
    (void) replica_members(stream->replica, &members);
    return raft_members_find(&members, awaited->member) != NULL;
}

/* A replica that never answered is not wanted any more. Its place in the catalogue's list is needed
 * for the next one. */
TEST_WITHIN(learners_that_are_not_wanted_make_room, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct awaited awaited = {&trio, {3, 2}};
    trio_begin(&trio);
    trio.replicas.members_max = TRIO + 1;
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    wipe(&trio, 2);
    trio_kill(&trio, 2, 0);
    trio_place(&trio, (const uint32_t[]){1, 1, 2});
    trio_run_until(&trio, is_learner, &awaited);
    trio_start(&trio, 2);
    wipe(&trio, 2);
    trio_place(&trio, (const uint32_t[]){1, 1, 3});
    trio_settle(&trio);
    check_all(&trio, 10);
}

static bool is_deleted(void *ud)
{
    const struct trio *trio = ud;
    return stream_is_deleted(streams_find(trio->nodes[0].node.logd, TRIO_STREAM));
}

/* The catalogue refuses reports about a stream that it has deleted. */
TEST_WITHIN(nothing_is_reported_about_a_deleted_stream, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin_single(&trio);
    trio_place(&trio, (const uint32_t[]){1, 2, 3});
    while (trio.reports < 3) {
        trio.is_deleted = trio.reports != 0; /* the nodes do not know it yet */
        trio_turn(&trio);
    }
    trio_delete(&trio);
    trio_run_until(&trio, is_deleted, &trio);
    unsigned reports = trio.reports;
    for (unsigned i = 0; i < 500; i++) {
        trio_turn(&trio);
    }
    ck_assert_uint_le(trio.reports, reports + 1); /* one may have been on its way */
}

static bool has_released(void *ud)
{
    const struct stream *stream = ud;
    return stream->extents.items[0].first_index > 10;
}

/* Journals that soon release files. */
static void begin_small(struct trio *trio)
{
    trio_init(trio);
    trio->is_single = true;
    trio->has_ids = true;
    for (unsigned i = 0; i < TRIO; i++) {
        struct logd_options *options = &trio->nodes[i].node.options;
        options->journal.file_bytes = 1 << 20;
        options->limits.batch_bytes_max = 256 << 10;
        options->release_ms = 10;
        options->checkpoint_ms = 50;
    }
    trio_open(trio);
}

/* Remove all records, and wait until the first node has released their files. */
static void remove_all(struct trio *trio)
{
    struct node *first = &trio->nodes[0].node;
    for (unsigned i = 0; i < 20; i++) { /* 4 MB */
        (void) trio_publish(trio, 1, 2000);
    }
    node_purge_all(&trio->nodes[0].node, TRIO_STREAM);
    node_run_until(first, has_released, node_stream(first, TRIO_STREAM));
}

/* New replicas have to load a snapshot. */
TEST_WITHIN(a_stream_grows_after_its_first_records_were_removed, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin_small(&trio);
    remove_all(&trio);
    uint64_t from = trio_publish(&trio, 1, 5);
    uint64_t next = from + 5;
    for (unsigned i = 0; i < 170; i++, next += 2000) { /* 35 MB: more than is copied at once */
        (void) trio_publish(&trio, next - from + 1, 2000);
    }
    trio_place(&trio, (const uint32_t[]){1, 2, 3});
    while (!trio.replicas.is_settled) {
        ck_assert_uint_eq(trio_publish(&trio, next - from + 1, 1), next);
        next++;
    }
    trio_kill(&trio, 0, 0);
    ck_assert_uint_eq(trio_publish(&trio, next - from + 1, 1), next);
    node_check_records(&trio.nodes[trio_leader(&trio)].node, TRIO_STREAM, from, next + 1, from - 1);
}

enum { IDS = 20000, BATCH = 1000 };

/* Publish records with the IDs "0" to "19999". Returns how many were stored. */
static uint64_t publish_ids(struct trio *trio)
{
    uint64_t stored = 0;
    for (unsigned first = 0; first < IDS; first += BATCH) {
        struct buf batch CLOSED_BY(buf_release) = {0};
        struct answer answer CLOSED_BY(answer_clear);
        for (unsigned i = first; i < first + BATCH; i++) {
            char id[16];
            (void) snprintf(id, sizeof(id), "%u", i);
            batch_append(&batch, span_of("payload"), span_of(id), (struct span){0},
                         (struct span){0});
        }
        struct payload *payload = payload_copy(buf_span(&batch));
        struct slice body = {payload, payload_span(payload)};
        node_ask(&trio->nodes[trio_leader(trio)].node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH,
                 TRIO_STREAM, (struct span){0}, &body, &answer);
        slice_release(&body);
        ck_assert_int_eq(answer.status, 0);
        stored += meta_number(buf_span(&answer.meta), PUBLISH_OK__COUNT);
    }
    return stored;
}

/* Has a new replica copied some IDs? */
static bool copies_ids(void *ud)
{
    const struct node *node = ud;
    return !list_is_empty(&node->logd->ids->copied);
}

/* New replicas cannot get the IDs from the log, because the records were removed. So they copy the
 * IDs. `dead`: the node that dies while the IDs are copied, or TRIO for none. `again`: the second
 * node dies right after it has loaded them. */
static void check_ids(bool is_released, unsigned dead, bool again)
{
    struct trio trio CLOSED_BY(trio_end);
    begin_small(&trio);
    ck_assert_uint_eq(publish_ids(&trio), IDS);
    uint64_t number = publish_numbered(&trio, 1);
    if (is_released) {
        remove_all(&trio);
    } else {
        (void) trio_publish(&trio, 1, 2000);
        (void) trio_publish(&trio, 1, 2000);
        node_purge_all(&trio.nodes[0].node, TRIO_STREAM);
    }
    trio_place(&trio, (const uint32_t[]){1, 2, 3});
    if (dead < TRIO) {
        node_run_until(&trio.nodes[1].node, copies_ids, &trio.nodes[1].node);
        trio_kill(&trio, dead, 0);
        trio_start(&trio, dead);
    }
    while (!trio.replicas.is_settled) {
        if (again && ids_pool_count(trio.nodes[1].node.logd->ids) != 0) {
            again = false;
            trio_kill(&trio, 1, 0);
            trio_start(&trio, 1);
        }
        trio_turn(&trio);
    }
    for (unsigned i = 1; i < TRIO; i++) {
        ck_assert_uint_eq(ids_count(node_stream(&trio.nodes[i].node, TRIO_STREAM)->ids), IDS);
    }
    trio_kill(&trio, 0, 0);
    ck_assert_uint_eq(publish_ids(&trio), 0);
    ck_assert_uint_eq(publish_numbered(&trio, 1), number);
}

TEST_WITHIN(new_replicas_know_the_ids_of_removed_records, 60)
{
    check_ids(true, TRIO, false);
}

/* The journal still has the file with the records, but does not find them any more. */
TEST_WITHIN(new_replicas_know_the_ids_of_records_that_were_just_removed, 60)
{
    check_ids(false, TRIO, false);
}

TEST_WITHIN(a_new_replica_that_died_copies_the_ids_again, 60)
{
    check_ids(true, 1, false);
}

TEST_WITHIN(ids_are_copied_again_if_the_leader_died, 60)
{
    check_ids(true, 0, false);
}

TEST_WITHIN(a_new_replica_keeps_the_copied_ids_if_logd_dies_soon, 60)
{
    check_ids(true, TRIO, true);
}
