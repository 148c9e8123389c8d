/* Streams with three replicas, of which some have a disk that is full or slow. */
#include "tests/unit/logd/cluster_lib.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/replica/private.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/cluster/fitness.h"
#include "logd/recovery/seal.h"
#include "tests/lib/test.h"

enum { FILE_BYTES = 1 << 20, BATCH = 100, RECORD_BYTES = 1000, BATCHES_PER_FILE = 11 };
enum { SOME_PROBLEM = 2 * FITNESS_FULL_DISK }; /* logd neither sets nor clears it */

static atomic_bool is_full[TRIO]; /* no new file can be made; released ones can be used again */
static atomic_bool is_frozen[TRIO];

static int on_fallocate(void *ud, int fd, uint64_t position, uint64_t size)
{
    const struct trio_node *own = ud;
    if (atomic_load(&is_full[own->node.number - 1])) {
        errno = ENOSPC;
        return -1;
    }
    return fallocate(fd, 0, (off_t) position, (off_t) size);
}

/* Only the journal's threads wait, because all nodes share the test's thread. */
static int on_sync(void *ud, int fd)
{
    const struct trio_node *own = ud;
    (void) fd;
    while (atomic_load(&is_frozen[own->node.number - 1]) && gettid() != getpid()) {
        (void) poll(NULL, 0, 10);
    }
    return 0;
}

struct disks {
    struct trio trio;
    unsigned leader; /* at the beginning */
    unsigned asked;  /* the node that a wait is about */
};

static void disks_begin(struct disks *self)
{
    trio_init(&self->trio);
    for (unsigned i = 0; i < TRIO; i++) {
        struct trio_node *own = &self->trio.nodes[i];
        own->ops.fallocate = on_fallocate;
        own->ops.fdatasync = on_sync;
        own->node.options.journal.file_bytes = FILE_BYTES;
        own->node.options.release_ms = 20;
    }
    trio_open(&self->trio);
    (void) trio_publish(&self->trio, 1, 1);
    self->leader = trio_leader(&self->trio);
}

static void disks_end(struct disks *self)
{
    for (unsigned i = 0; i < TRIO; i++) {
        atomic_store(&is_frozen[i], false);
    }
    trio_end(&self->trio);
}

static struct logd *logd_at(struct disks *self, unsigned number)
{
    return self->trio.nodes[number].node.logd;
}

static struct stream *stream_at(struct disks *self, unsigned number)
{
    return node_stream(&self->trio.nodes[number].node, TRIO_STREAM);
}

static void wait_for(struct disks *self, node_until_fn *is_true, unsigned number)
{
    self->asked = number;
    trio_run_until(&self->trio, is_true, self);
}

static bool leads(void *ud)
{
    struct disks *self = ud;
    return stream_leads(stream_at(self, self->asked));
}

static bool follows(void *ud)
{
    return !leads(ud);
}

static bool is_well(void *ud)
{
    struct disks *self = ud;
    return fitness_problems(logd_at(self, self->asked)->fitness) == 0;
}

/* Do all nodes know whether the node rests, and which problems it has? */
static bool is_known(void *ud)
{
    struct disks *self = ud;
    const struct fitness *own = logd_at(self, self->asked)->fitness;
    for (unsigned i = 0; i < TRIO; i++) {
        const struct fitness *other = logd_at(self, i)->fitness;
        if (i != self->asked &&
            (fitness_problems_of(other, self->asked + 1) != fitness_problems(own) ||
             fitness_rests_of(other, self->asked + 1) != fitness_rests(own))) {
            return false;
        }
    }
    return true;
}

static bool has_caught_up(void *ud)
{
    struct disks *self = ud;
    const struct stream *leader = stream_at(self, self->leader);
    const struct stream *own = stream_at(self, self->asked);
    return own->first_offset == leader->first_offset && own->next_offset == leader->next_offset;
}

/* Ask the leader, and the next one if need be, as frontd does. Returns the status. */
static int ask(struct disks *self, uint16_t type, struct span meta, const struct slice *body)
{
    for (;;) {
        struct answer answer CLOSED_BY(answer_clear);
        node_ask(&self->trio.nodes[trio_leader(&self->trio)].node, type, TRIO_STREAM, meta, body,
                 &answer);
        ck_assert_int_eq(answer.outcome, BUS_OK);
        if (answer.status != ERR_NOT_LEADER) {
            return answer.status;
        }
    }
}

static int publish(struct disks *self)
{
    uint64_t next = stream_at(self, trio_leader(&self->trio))->next_offset;
    struct slice batch CLOSED_BY(slice_release) = batch_make("r", next, BATCH, RECORD_BYTES);
    return ask(self, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, (struct span){0}, &batch);
}

static void publish_files(struct disks *self, unsigned files)
{
    for (unsigned i = 0; i < files * BATCHES_PER_FILE; i++) {
        ck_assert_int_eq(publish(self), 0);
    }
}

static void purge(struct disks *self, uint64_t keep)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    pb_append_varint(&meta, PURGE__KEEP, keep);
    ck_assert_int_eq(ask(self, RAILGUN__BUS_TYPE__BUS_LOG_PURGE, buf_span(&meta), NULL), 0);
}

TEST_WITH(disks, a_leader_whose_disk_gets_full_hands_over_without_refusing_a_publish)
{
    atomic_store(&is_full[disks->leader], true);
    publish_files(disks, 3);
    ck_assert_uint_eq(fitness_problems(logd_at(disks, disks->leader)->fitness), FITNESS_FULL_DISK);
    ck_assert_uint_ne(trio_leader(&disks->trio), disks->leader);
}

TEST_WITH(disks, a_leader_whose_sync_waits_hands_over_and_then_rests)
{
    unsigned slow = disks->leader;
    struct answer answer CLOSED_BY(answer_clear);
    struct slice batch CLOSED_BY(slice_release) = batch_make("r", 2, BATCH, RECORD_BYTES);
    atomic_store(&is_frozen[slow], true);
    node_send(&disks->trio.nodes[slow].node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, TRIO_STREAM,
              (struct span){0}, &batch, &answer);
    wait_for(disks, follows, slow);
    ck_assert_uint_eq(fitness_problems(logd_at(disks, slow)->fitness), FITNESS_SLOW_DISK);
    ck_assert_uint_eq(trio_publish(&disks->trio, 2 + BATCH, 1), 2 + BATCH);

    atomic_store(&is_frozen[slow], false);
    node_wait(&disks->trio.nodes[slow].node, &answer);
    while (!is_well(disks)) {
        ck_assert_int_eq(publish(disks), 0);
        purge(disks, 1);
    }
    wait_for(disks, is_known, slow);
    unsigned leader = trio_leader(&disks->trio);
    ck_assert(fitness_rests_of(logd_at(disks, leader)->fitness, slow + 1));
    fitness_set(logd_at(disks, leader)->fitness, SOME_PROBLEM, true);
    wait_for(disks, follows, leader);
    ck_assert_uint_eq(trio_leader(&disks->trio), TRIO - slow - leader); /* the third one */
}

TEST_WITH(disks, a_stream_goes_only_to_a_node_with_a_lesser_problem)
{
    unsigned first = disks->leader;
    unsigned second = (first + 1) % TRIO;
    unsigned third = (first + 2) % TRIO;
    uint64_t term = stream_at(disks, first)->term;
    for (unsigned i = TRIO; i-- > 0;) { /* the leader is the last one */
        fitness_set(logd_at(disks, (first + i) % TRIO)->fitness, SOME_PROBLEM, true);
        wait_for(disks, is_known, (first + i) % TRIO);
    }
    publish_files(disks, 1);
    ck_assert_uint_eq(replica_term(stream_at(disks, second)->replica), term);
    fitness_set(logd_at(disks, third)->fitness, SOME_PROBLEM, false);
    wait_for(disks, leads, third);
}

TEST_WITH(disks, a_stream_whose_majority_is_full_refuses_publishes_and_can_be_read_and_purged)
{
    int status;
    publish_files(disks, 2);
    atomic_store(&is_full[(disks->leader + 1) % TRIO], true);
    publish_files(disks, 3); /* the first follower lags behind now */
    atomic_store(&is_full[(disks->leader + 2) % TRIO], true);
    while ((status = publish(disks)) == 0) {
    }
    ck_assert_int_eq(status, ERR_STORAGE_FULL);
    ck_assert_int_eq(ask(disks, RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO, (struct span){0}, NULL), 0);
    purge(disks, 0);
    wait_for(disks, is_well, (disks->leader + 2) % TRIO);
    while ((status = publish(disks)) == ERR_STORAGE_FULL) {
    }
    ck_assert_int_eq(status, 0);
}

static bool is_missed(void *ud)
{
    struct disks *self = ud;
    return !raft_node_is_up(logd_at(self, self->leader)->replicas->sessions, self->asked + 1);
}

TEST_WITH(disks, a_full_follower_and_a_dead_one_make_publishes_wait_and_then_fail)
{
    unsigned dead = (disks->leader + 2) % TRIO;
    atomic_store(&is_full[(disks->leader + 1) % TRIO], true);
    publish_files(disks, 1);
    trio_kill(&disks->trio, dead, 0);
    wait_for(disks, is_missed, dead);
    uint64_t waited = *logd_at(disks, disks->leader)->count.waited;
    ck_assert_int_eq(publish(disks), ERR_STORAGE_FULL);
    ck_assert_uint_eq(*logd_at(disks, disks->leader)->count.waited, waited + 1);
}

/* Let a follower lag behind because it is full, and purge most records. Returns the follower. */
static unsigned fill_and_purge(struct disks *self)
{
    unsigned full = (self->leader + 1) % TRIO;
    publish_files(self, 3);
    atomic_store(&is_full[full], true);
    publish_files(self, 4);
    self->asked = full;
    ck_assert(!has_caught_up(self));
    purge(self, BATCH * BATCHES_PER_FILE);
    return full;
}

TEST_WITH(disks, a_purge_frees_a_full_follower_that_lags_behind)
{
    wait_for(disks, has_caught_up, fill_and_purge(disks));
    trio_agree(&disks->trio);
}

TEST_WITH(disks, a_removal_frees_a_full_follower_that_lags_behind)
{
    unsigned full = (disks->leader + 1) % TRIO;
    publish_files(disks, 3);
    atomic_store(&is_full[full], true);
    publish_files(disks, 3);
    disks->asked = full;
    ck_assert(!has_caught_up(disks));
    logd_at(disks, full)->options.seals = true;
    (void) node_remove(&disks->trio.nodes[disks->leader].node, TRIO_STREAM, 2,
                       stream_at(disks, disks->leader)->next_offset - 1);
    wait_for(disks, has_caught_up, full);
    ck_assert_ptr_null(stream_at(disks, full)->corrupt);
    ck_assert_uint_eq(removal_kept(stream_at(disks, full), 0, UINT64_MAX), 1);
}

static bool has_released(void *ud)
{
    struct disks *self = ud;
    struct journal_stats stats = journal_stats_read(logd_at(self, self->asked)->journal);
    return stats.files_recycled != 0;
}

static bool has_applied_removal(void *ud)
{
    struct disks *self = ud;
    return !removal_is_in_flight(stream_at(self, self->asked));
}

/* Propose what a round of timers does: an entry without records, but with a large output. */
static void move_record(struct disks *self, uint64_t offset)
{
    struct slice batch CLOSED_BY(slice_release) = batch_make("r", 1, BATCH, RECORD_BYTES);
    struct uuid target_id = catalog_stream_id(NODE_STREAM);
    LOCAL_OFFSET_SET(moved);
    LOCAL_BUF(offsets);
    LOCAL_BUF(txn);
    offset_set_add(&moved, offset, offset);
    offset_set_write(&moved, 0, UINT64_MAX, SIZE_MAX, &offsets);
    VIEW_WRITE(&txn, entry_txn,
               WITH_MESSAGE(outputs, txn_output, .log_group = NODE_STREAM,
                            .stream_id = uuid_span(&target_id), .count = BATCH,
                            .batch = batch.bytes));
    struct entry_remove_view remove = {.offsets = buf_span(&offsets)};
    ck_assert_int_eq(removal_propose_round(stream_at(self, self->leader), remove, &txn), 0);
    loop_wake(logd_at(self, self->leader)->loop);
    wait_for(self, has_applied_removal, self->leader);
}

TEST_WITH(disks, a_full_follower_that_lacks_only_outputs_is_freed)
{
    unsigned full = (disks->leader + 1) % TRIO;
    publish_files(disks, 3);
    wait_for(disks, has_caught_up, full);
    atomic_store(&is_full[full], true);
    for (uint64_t offset = 1; offset <= 4 * BATCHES_PER_FILE; offset++) {
        move_record(disks, offset);
    }
    purge(disks, 0);
    wait_for(disks, has_released, full);
    atomic_store(&is_full[full], false);
    wait_for(disks, has_caught_up, full);
    trio_agree(&disks->trio);
}

/* Write hard states until the journal has a file without applied entries. */
static bool has_begun_another_file(void *ud)
{
    struct disks *self = ud;
    const struct logd *logd = logd_at(self, self->asked);
    if (node_last_file(&self->trio.nodes[self->asked].node) >
        journal_file_of(logd->applied_position)) {
        return true;
    }
    for (unsigned i = 0; i < 50; i++) {
        (void) replica_renew(stream_at(self, self->asked)->replica); /* or the next call does */
    }
    loop_wake(logd->loop);
    return false;
}

TEST_WITH(disks, a_full_follower_whose_last_file_has_only_hard_states_is_freed)
{
    unsigned full = (disks->leader + 1) % TRIO;
    publish_files(disks, 3);
    atomic_store(&is_full[full], true);
    publish_files(disks, 4);
    wait_for(disks, has_begun_another_file, full);
    purge(disks, 0);
    wait_for(disks, has_released, full);
    atomic_store(&is_full[full], false);
    wait_for(disks, has_caught_up, full);
    trio_agree(&disks->trio);
}

TEST_WITH(disks, a_follower_that_was_freed_without_a_snapshot_is_not_used_without_its_database)
{
    unsigned full = fill_and_purge(disks);
    wait_for(disks, has_released, full);
    trio_kill(&disks->trio, full, 0);
    node_remove_db(&disks->trio.nodes[full].node);
    atomic_store(&is_full[full], false);
    trio_start(&disks->trio, full);
    ck_assert(stream_is_damaged(stream_at(disks, full)));
}

/* Fill the disk of the first node with another stream, so that it cannot take the next records of
 * TRIO_STREAM, nor a snapshot after them. Then purge the other stream. */
static void lag_beside_purged_stream(struct disks *self, bool is_empty)
{
    struct node *node = &self->trio.nodes[0].node;
    wait_for(self, has_caught_up, 0);
    trio_kill(&self->trio, 0, 0);
    self->leader = trio_leader(&self->trio);
    trio_start(&self->trio, 0);
    trio_tell_all(&self->trio);
    catalog_stream_append(&node->changes, NODE_STREAM, 1, (struct span){0});
    node_run_until(node, node_is_ready, node);
    trio_agree(&self->trio);
    struct slice batch CLOSED_BY(slice_release) = batch_make("r", 1, BATCH, RECORD_BYTES);
    while (!journal_is_full(node->logd->journal)) {
        struct answer answer CLOSED_BY(answer_clear);
        atomic_store(&is_full[0], node_last_file(node) > 5);
        node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, NODE_STREAM, (struct span){0}, &batch,
                 &answer);
        ck_assert(answer.status == 0 || answer.status == ERR_STORAGE_FULL);
    }
    struct slice large CLOSED_BY(slice_release) = batch_make("r", 1, 3 * BATCH, RECORD_BYTES);
    while (journal_has_room(node->logd->journal, 2 * batch.bytes.size)) {
        ck_assert_int_eq(publish(self), 0);
        trio_agree(&self->trio);
    }
    do { /* meanwhile, the follower may have moved on to its reserve */
        if (is_empty) {
            purge(self, 0);
            trio_agree(&self->trio);
        }
        ck_assert_int_eq(ask(self, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, (struct span){0}, &large),
                         0);
    } while (has_caught_up(self));
    node_purge_all(node, NODE_STREAM);
}

TEST_WITH(disks, an_empty_stream_that_lags_does_not_keep_the_journal_of_a_full_follower)
{
    lag_beside_purged_stream(disks, true);
    wait_for(disks, has_caught_up, 0);
    trio_agree(&disks->trio);
}

TEST_WITH(disks, a_sealed_stream_that_lags_does_not_keep_the_journal_of_a_full_follower)
{
    lag_beside_purged_stream(disks, false);
    logd_at(disks, 0)->options.seals = true;
    sealer_look(logd_at(disks, 0)->sealer);
    wait_for(disks, has_released, 0);
    atomic_store(&is_full[0], false);
    trio_restart(&disks->trio, 0);
    wait_for(disks, has_caught_up, 0);
    ck_assert_ptr_null(stream_at(disks, 0)->corrupt);
    trio_agree(&disks->trio);
}

TEST_WITH(disks, an_empty_stream_that_lags_does_not_begin_anew_without_its_database)
{
    lag_beside_purged_stream(disks, true);
    wait_for(disks, has_released, 0);
    trio_kill(&disks->trio, 0, 0);
    node_remove_db(&disks->trio.nodes[0].node);
    atomic_store(&is_full[0], false);
    trio_start(&disks->trio, 0);
    /* the snapshot may have arrived before the end */
    ck_assert(stream_is_damaged(stream_at(disks, 0)) || stream_at(disks, 0)->first_offset > 1);
}
