/* Replicas get records that the other nodes have only in chunks. */
/* @rooms logd/repair */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/replica/private.h"
#include "common/wire/batch.h"
#include "common/chunk/writer.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/piece.h"
#include "logd/keys/key_search.h"
#include "logd/keys/private.h"
#include "logd/keys/summaries.h"
#include "logd/records/cold.h"
#include "logd/stream/rereader.h"
#include "logd/readers/verify.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/cluster_lib.h"
#include "tests/unit/logd/depot.h"

enum { BATCH = 1000, KEPT_FROM = 20 };

static void seal_early(struct logd_options *options)
{
    node_seal_early(options);
    options->release_ms = 10;
    options->tail_bytes = 256 << 10;
}

static void begin(struct trio *trio, bool is_single)
{
    trio_init(trio);
    trio->is_single = is_single;
    trio->has_ids = true;
    for (unsigned i = 0; i < TRIO; i++) {
        seal_early(&trio->nodes[i].node.options);
    }
    trio_open(trio);
}

static struct node *node_of(struct trio *trio, unsigned number)
{
    return &trio->nodes[number].node;
}

/* Has the node forgotten the first entries, in its journal and in memory? */
static bool has_released(const struct stream *stream)
{
    const struct core *core = stream->replica->core;
    return stream->extents.items[0].first_index > KEPT_FROM &&
           (core == NULL || core->trail.base > KEPT_FROM);
}

/* Publish until the leader has the first records only in chunks. Returns the new count. */
static uint64_t publish_and_seal(struct trio *trio, uint64_t count)
{
    const struct stream *stream;
    do {
        ck_assert_uint_eq(trio_publish(trio, count + 1, BATCH), count + 1);
        count += BATCH;
        stream = node_stream(node_of(trio, trio_leader(trio)), TRIO_STREAM);
    } while (count < 30000 || !has_released(stream));
    return count;
}

/* Read the records from this node's own disk, also if it does not lead. */
static void check_records(struct stream *stream, uint64_t count)
{
    uint64_t offset = 1;
    while (offset <= count) {
        struct stream_page page;
        struct batch_record record;
        uint64_t corrupt_last;
        ck_assert_int_eq(stream_read(stream, offset, UINT32_MAX, 1 << 20, &page, &corrupt_last), 0);
        struct span rest = page.batch.bytes;
        for (uint32_t i = 0; i < page.count; i++, offset++) {
            char text[32];
            int size = snprintf(text, sizeof(text), "r-%" PRIu64 ".", offset);
            ck_assert_int_eq(batch_next(&rest, &record), 1);
            ck_assert_uint_ge(record.payload.size, (size_t) size);
            ck_assert_mem_eq(record.payload.data, text, (size_t) size);
        }
        stream_page_release(&page);
    }
}

static struct stream *wait_for_all(struct trio *trio, unsigned number, uint64_t count)
{
    struct stream *stream = node_stream(node_of(trio, number), TRIO_STREAM);
    while (stream->next_offset < count + 1) {
        trio_turn(trio);
        stream = node_stream(node_of(trio, number), TRIO_STREAM);
    }
    return stream;
}

static void check_node(struct trio *trio, unsigned number, uint64_t count)
{
    struct stream *stream = wait_for_all(trio, number, count);
    ck_assert_uint_eq(stream->first_offset, 1);
    ck_assert_ptr_null(stream->corrupt);
    check_records(stream, count);
}

TEST_WITHIN(a_replica_that_missed_much_gets_records_that_others_have_in_chunks, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin(&trio, false);
    ck_assert_uint_eq(trio_publish(&trio, 1, 4), 1);
    trio_agree(&trio);
    uint64_t count = 4;
    for (unsigned round = 0; round < 2; round++) {
        unsigned dead = (trio_leader(&trio) + 1) % TRIO;
        trio_kill(&trio, dead, 0);
        count = publish_and_seal(&trio, count);
        trio_start(&trio, dead);
        check_node(&trio, dead, count);
    }
}

TEST_WITHIN(a_stream_with_chunks_grows_to_three_replicas, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin(&trio, true);
    uint64_t count = publish_and_seal(&trio, 0);
    trio_place(&trio, (const uint32_t[]){1, 2, 3});
    while (!trio.replicas.is_settled) {
        trio_turn(&trio);
    }
    for (unsigned i = 0; i < TRIO; i++) {
        check_node(&trio, i, count);
    }
    trio_kill(&trio, 0, 0); /* the others have everything */
    ck_assert_uint_eq(trio_publish(&trio, count + 1, 1), count + 1);
}

TEST_WITHIN(a_new_replica_gets_the_summaries_of_keys, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin(&trio, true);
    uint64_t count = publish_and_seal(&trio, 0);
    struct stream *stream = node_stream(node_of(&trio, 0), TRIO_STREAM);
    while (key_search_prepare(stream, 0) != 0) {
        trio_turn(&trio);
    }
    trio_place(&trio, (const uint32_t[]){1, 2, 3});
    trio_settle(&trio);
    stream = wait_for_all(&trio, 1, count);
    ck_assert_uint_eq(summaries_end(stream), count + 1);
    ck_assert_int_eq(key_search_prepare(stream, 0), 0);
    ck_assert_uint_eq(
        *metrics_counter(stream->logd->options.metrics, "railgun_key_tables_built_total", ""), 0);
}

/* Read all records from this node's disk. Returns how many are lost. */
static uint64_t count_lost(struct trio *trio, unsigned number, uint64_t count)
{
    uint64_t lost = 0;
    for (uint64_t offset = 1; offset <= count;) {
        struct stream *stream = node_stream(node_of(trio, number), TRIO_STREAM);
        struct stream_page page;
        uint64_t last = 0;
        int error = stream_read(stream, offset, UINT32_MAX, 1 << 20, &page, &last);
        if (error == 0) {
            offset += page.count;
            stream_page_release(&page);
        } else if (error == ERR_CORRUPT) {
            lost += last + 1 - offset;
            offset = last + 1;
        } else {
            trio_turn(trio);
        }
    }
    return lost;
}

/* Else nobody could move a stream away from a disk that fails. */
TEST_WITHIN(a_new_replica_does_without_records_that_are_lost, 120)
{
    struct trio trio CLOSED_BY(trio_end);
    begin(&trio, true);
    uint64_t count = publish_and_seal(&trio, 0);
    node_damage_chunks(node_of(&trio, 0));
    cold_drop(node_of(&trio, 0)->logd->cold, TRIO_STREAM);
    trio_kill(&trio, 2, 0); /* it has no replica, so its answer is not needed */
    trio_place(&trio, (const uint32_t[]){1, 2, 0});
    while (!trio.replicas.is_settled) {
        trio_turn(&trio);
    }
    (void) wait_for_all(&trio, 1, count);
    uint64_t lost = count_lost(&trio, 1, count);
    ck_assert(lost != 0 && lost < count / 2);
}

TEST_WITHIN(a_replica_may_die_at_any_moment_while_it_gets_chunks, 120)
{
    struct trio trio CLOSED_BY(trio_end);
    begin(&trio, false);
    ck_assert_uint_eq(trio_publish(&trio, 1, 4), 1);
    trio_agree(&trio);
    unsigned dead = (trio_leader(&trio) + 1) % TRIO;
    trio_kill(&trio, dead, 0);
    uint64_t count = publish_and_seal(&trio, 4);
    struct prng random;
    prng_init(&random, 7);
    for (unsigned life = 0; life < 12; life++) {
        trio_start(&trio, dead);
        for (uint64_t turns = prng_below(&random, 400); turns > 0; turns--) {
            trio_turn(&trio);
        }
        trio_kill(&trio, dead, (unsigned) prng_below(&random, 4));
    }
    trio_start(&trio, dead);
    check_node(&trio, dead, count);
}

/* Read all records from this node's disk, which takes a while if some are being repaired. */
static void read_repaired(struct trio *trio, unsigned number, uint64_t count)
{
    struct stream *stream = node_stream(node_of(trio, number), TRIO_STREAM);
    for (uint64_t offset = 1; offset <= count;) {
        struct stream_page page = {0};
        uint64_t corrupt_last;
        int error = stream_read(stream, offset, UINT32_MAX, 1 << 20, &page, &corrupt_last);
        ck_assert(error == 0 || error == ERR_AGAIN);
        offset += page.count;
        stream_page_release(&page);
        trio_turn(trio);
    }
}

TEST_WITHIN(damaged_chunks_are_repaired_from_other_replicas, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin(&trio, false);
    uint64_t count = publish_and_seal(&trio, 0);
    unsigned number = (trio_leader(&trio) + 1) % TRIO;
    (void) wait_for_all(&trio, number, count);
    const struct chunks *chunks = node_of(&trio, number)->logd->chunks;
    while (chunks_files(chunks) == 0) {
        trio_turn(&trio);
    }
    node_damage_chunks(node_of(&trio, number));
    read_repaired(&trio, number, count);
    ck_assert_uint_ne(*node_of(&trio, number)->logd->count.corrupt_ranges, 0);
    trio_kill(&trio, number, 1000);
    trio_start(&trio, number);
    check_records(node_stream(node_of(&trio, number), TRIO_STREAM), count);
}

static bool has_found_damage(void *ud)
{
    const struct node *node = ud;
    return *node->logd->count.corrupt_ranges != 0 && rereader_ended_us(node->logd->rereader) != 0 &&
           node_stream(ud, TRIO_STREAM)->corrupt == NULL;
}

TEST_WITHIN(damage_is_repaired_before_anybody_reads_the_records, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin(&trio, false);
    uint64_t count = publish_and_seal(&trio, 0);
    unsigned number = (trio_leader(&trio) + 1) % TRIO;
    struct node *node = node_of(&trio, number);
    (void) wait_for_all(&trio, number, count);
    while (chunks_files(node->logd->chunks) == 0) {
        trio_turn(&trio);
    }
    trio_kill(&trio, number, 1000);
    node_damage_chunks(node);
    node->options.reread_ms = 1;
    trio_start(&trio, number);
    trio_run_until(&trio, has_found_damage, node);
    check_records(node_stream(node, TRIO_STREAM), count);
}

static bool has_sealed_first(void *ud)
{
    const struct stream *stream = ud;
    return stream->extents.first_offset > 10 * BATCH;
}

static bool has_repaired(void *ud)
{
    const struct stream *stream = ud;
    return stream->corrupt == NULL;
}

/* Where the node's journal has a record, after some others. */
static uint64_t find_middle(const struct stream *stream, uint64_t offset)
{
    const struct extent *extent = extents_find_offset(&stream->extents, offset);
    return extent->position + extent->bytes / 2 + 1000;
}

/* Kill a node, and damage a record of its journal, or two. */
static void damage(struct trio *trio, unsigned number, uint64_t offset, uint64_t second)
{
    const struct stream *stream = node_stream(node_of(trio, number), TRIO_STREAM);
    uint64_t position = find_middle(stream, offset);
    uint64_t second_position = find_middle(stream, second);
    ck_assert_int_eq(replica_renew(stream->replica), 0); /* what is committed is not sent again */
    trio_save(trio, number);
    trio_kill(trio, number, 1000);
    node_damage(node_of(trio, number), position);
    if (second != offset) {
        node_damage(node_of(trio, number), second_position);
    }
}

/* Start three nodes, and damage records of one of them. Returns its number. */
static unsigned begin_damaged(struct trio *trio, uint64_t second, uint64_t *ret_count)
{
    uint64_t count = 0;
    trio_init(trio);
    for (unsigned i = 0; i < TRIO; i++) {
        seal_early(&trio->nodes[i].node.options);
        trio->nodes[i].node.options.seals = false;
    }
    trio_open(trio);
    unsigned number = (trio_leader(trio) + 1) % TRIO;
    for (; count < 30 * BATCH; count += BATCH) {
        ck_assert_uint_eq(trio_publish(trio, count + 1, BATCH), count + 1);
    }
    (void) wait_for_all(trio, number, count);
    damage(trio, number, 5 * BATCH, second);
    *ret_count = count;
    return number;
}

/* Let the only replica lose one batch of its journal, and add two replicas. */
static void grow_with_lost_records(bool is_last)
{
    struct trio trio CLOSED_BY(trio_end);
    uint64_t count = 0;
    trio_init(&trio);
    trio.is_single = true;
    trio.has_ids = true;
    trio_open(&trio);
    for (; count < 10 * BATCH; count += BATCH) {
        ck_assert_uint_eq(trio_publish(&trio, count + 1, BATCH), count + 1);
    }
    const struct extents *extents = &node_stream(node_of(&trio, 0), TRIO_STREAM)->extents;
    const struct extent last = extents->items[extents->count - 1];
    uint64_t position = last.position + (is_last ? last.bytes : last.bytes / 2) - 500;
    trio_save(&trio, 0);
    trio_kill(&trio, 0, 1000);
    node_damage(node_of(&trio, 0), position);
    trio_start(&trio, 0);
    trio_place(&trio, (const uint32_t[]){1, 2, 3});
    while (!trio.replicas.is_settled) {
        trio_turn(&trio);
    }
    for (unsigned i = 0; i < TRIO; i++) {
        (void) wait_for_all(&trio, i, count);
        ck_assert_uint_eq(count_lost(&trio, i, count), BATCH);
    }
    ck_assert_uint_eq(trio_publish(&trio, count + 1, 1), count + 1);
}

TEST_WITHIN(new_replicas_do_without_records_that_are_lost_in_the_journal, 60)
{
    grow_with_lost_records(false);
}

TEST_WITHIN(new_replicas_do_without_lost_records_at_the_end_of_the_journal, 60)
{
    grow_with_lost_records(true);
}

TEST_WITHIN(a_journal_with_repaired_records_is_sealed, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    uint64_t count;
    unsigned number = begin_damaged(&trio, 5 * BATCH, &count);
    struct node *node = node_of(&trio, number);
    node->options.seals = true;
    trio_start(&trio, number);
    trio_run_until(&trio, has_sealed_first, node_stream(node, TRIO_STREAM));
    ck_assert_uint_ne(*node->logd->count.corrupt_ranges, 0);
    trio_run_until(&trio, has_repaired, node_stream(node, TRIO_STREAM));
    check_node(&trio, number, count);
}

/* Everything is readable, also for `adminctl stream verify`. */
static void verify(struct node *node, uint64_t count)
{
    struct verify_part part = {.next = 1};
    while (part.next <= count) {
        ck_assert_int_eq(verify_read(node_stream(node, TRIO_STREAM), part.next, count + 1, &part),
                         0);
        ck_assert(!part.is_damaged);
    }
}

/* Damage the first block of the chunk with this record. */
static void damage_chunk(const struct node *node, const struct stream *stream, uint64_t offset)
{
    const struct chunk_place *place = chunks_find(node->logd->chunks, &stream->id, offset);
    char path[500];
    (void) snprintf(path, sizeof(path), "%s/chunks/%s", node->data_dir, chunks_file_name(place));
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    ck_assert_int_eq(pwrite(fd, "damaged", 7, place->position + place->head_bytes + 100), 7);
    (void) close(fd);
}

TEST_WITHIN(records_whose_repaired_copy_is_damaged_are_repaired_again, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    uint64_t count;
    unsigned number = begin_damaged(&trio, 5 * BATCH, &count);
    struct node *node = node_of(&trio, number);
    trio_start(&trio, number);
    for (unsigned i = 0; i < 2; i++) {
        read_repaired(&trio, number, count);
        ck_assert_uint_eq(*node->logd->count.corrupt_ranges, i + 1);
        verify(node, count);
        damage_chunk(node, node_stream(node, TRIO_STREAM), 5 * BATCH + 1);
        cold_drop(node->logd->cold, TRIO_STREAM);
    }
}

static int read_one(struct trio *trio, unsigned number, uint64_t offset)
{
    struct stream_page page = {0};
    uint64_t last;
    int error = stream_read(node_stream(node_of(trio, number), TRIO_STREAM), offset, 1, UINT64_MAX,
                            &page, &last);
    stream_page_release(&page);
    return error;
}

static bool file_has(int fd, const char *text)
{
    static char content[1 << 20];
    ssize_t size = pread(fd, content, sizeof(content) - 1, 0);
    ck_assert_int_ge(size, 0);
    content[size] = '\0';
    return strstr(content, text) != NULL;
}

TEST_WITHIN(records_that_nobody_can_send_now_do_not_delay_other_repairs, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    uint64_t count;
    unsigned number = begin_damaged(&trio, 25 * BATCH, &count);
    unsigned other = (number + 1) % TRIO;
    damage(&trio, other, 5 * BATCH, 5 * BATCH);
    trio_kill(&trio, (number + 2) % TRIO, 0);
    trio_start(&trio, number);
    trio_start(&trio, other);
    uint64_t first = 4 * BATCH;
    uint64_t second = 24 * BATCH;
    while (read_one(&trio, number, first) == 0) {
        first++;
    }
    while (read_one(&trio, number, second) == 0) {
        second++;
    }
    while (read_one(&trio, number, second) != 0) {
        trio_turn(&trio);
    }
    ck_assert_int_eq(read_one(&trio, number, first), ERR_AGAIN);
    /* The operator is told which node is missing. */
    char text[100];
    char path[500];
    (void) snprintf(path, sizeof(path), "%s/log", node_of(&trio, number)->folder);
    (void) snprintf(text, sizeof(text), " node=%u action=", (number + 2) % TRIO + 1);
    int log = open(path, O_CREAT | O_RDWR | O_CLOEXEC, 0600);
    int before = dup(STDERR_FILENO);
    ck_assert_int_ge(dup2(log, STDERR_FILENO), 0);
    log_setup("logd-test", LOG_LEVEL_WARN);
    while (!file_has(log, text)) {
        trio_turn(&trio);
    }
    ck_assert_int_ge(dup2(before, STDERR_FILENO), 0);
    (void) close(before);
    (void) close(log);
}

/* A replica that does not know yet that records are committed may still have them. */
TEST_WITHIN(a_replica_that_is_behind_does_not_call_records_missing, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct buf records CLOSED_BY(buf_release) = {0};
    uint64_t damaged = 0;
    begin(&trio, false);
    ck_assert_uint_eq(trio_publish(&trio, 1, 1), 1);
    trio_agree(&trio);
    struct stream *stream = node_stream(node_of(&trio, 0), TRIO_STREAM);
    ck_assert_int_eq(piece_read_records(stream, 2, 1000, &records, &damaged), ERR_OUT_OF_RANGE);
}

TEST_WITHIN(records_that_the_disk_cannot_read_are_copied_from_other_replicas, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    uint64_t count;
    unsigned number = begin_damaged(&trio, 5 * BATCH, &count);
    trio_start(&trio, number);
    tail_shrink(node_of(&trio, number)->logd->tail, 0);
    trio.nodes[number].ops.pread = node_read_nothing;
    read_repaired(&trio, number, count);
    trio.nodes[number].ops.pread = NULL;
}

/* No other replica has the records, so the disk gets time to recover. */
TEST_WITHIN(a_disk_that_fails_for_a_moment_loses_no_records_of_the_only_replica, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct stream_page page;
    uint64_t last = 0;
    begin(&trio, true);
    (void) trio_publish(&trio, 1, BATCH);
    trio_place(&trio, (const uint32_t[]){1, 2, 0});
    trio_settle(&trio);
    trio_place(&trio, (const uint32_t[]){0, 2, 0});
    trio_settle(&trio);
    struct stream *stream = node_stream(node_of(&trio, 1), TRIO_STREAM);
    tail_shrink(node_of(&trio, 1)->logd->tail, 0);
    trio.nodes[1].ops.pread = node_read_nothing;
    ck_assert_int_eq(stream_read(stream, 1, 1, 1, &page, &last), ERR_IO);
    trio_place(&trio, (const uint32_t[]){0, 2, 3});
    struct raft_members members = {0};
    while (members.count < 2) { /* the new one has no records yet */
        trio_turn(&trio);
        (void) replica_members(stream->replica, &members);
    }
    ck_assert_int_eq(stream_read(stream, 1, 1, 1, &page, &last), ERR_IO);
    trio.nodes[1].ops.pread = NULL;
    ck_assert_ptr_null(stream->corrupt);
    check_records(stream, BATCH);
}

static int failing_unlink(void *ud, int dir_fd, const char *name)
{
    (void) ud, (void) dir_fd, (void) name;
    errno = EIO;
    return -1;
}

static bool has_no_chunks(void *ud)
{
    const struct node *node = ud;
    return chunks_files(node->logd->chunks) == 0;
}

TEST_WITHIN(chunks_that_a_removed_replica_has_left_are_deleted_at_the_next_start, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct fs_ops ops = {0};
    trio_init(&trio);
    for (unsigned i = 0; i < TRIO; i++) {
        seal_early(&trio.nodes[i].node.options);
        trio.nodes[i].node.options.chunk_ops = &ops;
    }
    trio_open(&trio);
    (void) publish_and_seal(&trio, 0);
    unsigned number = (trio_leader(&trio) + 1) % TRIO;
    struct node *node = node_of(&trio, number);
    while (has_no_chunks(node)) {
        trio_turn(&trio);
    }
    ops.unlinkat = failing_unlink;
    uint32_t incarnations[TRIO] = {1, 1, 1};
    incarnations[number] = 0;
    trio_place(&trio, incarnations);
    trio_settle(&trio);
    trio_run_until(&trio, has_no_chunks, node);
    ops.unlinkat = NULL;
    trio_kill(&trio, number, 1000);
    trio_start(&trio, number);
    trio_run_until(&trio, has_no_chunks, node);
}

TEST_WITHIN(a_replica_that_comes_back_takes_no_chunks_of_the_removed_one, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct fs_ops ops = {.unlinkat = failing_unlink};
    trio_init(&trio);
    trio.nodes[2].node.options.chunk_ops = &ops;
    trio_open(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 4), 1);
    struct chunk_options options = {.stream = wait_for_all(&trio, 2, 4)->id};
    struct chunk_writer *writer CLOSED_BY(chunk_writer_destroy) = chunk_writer_new(&options);
    struct slice batch CLOSED_BY(slice_release) = batch_make("given-up", 5, 4, 20);
    LOCAL_BUF(file);
    ck_assert_int_eq(chunk_writer_add(writer, 5, 4, 1, batch.bytes), 0);
    ck_assert_int_eq(chunk_writer_finish(writer, &file), 0);
    ck_assert_int_eq(chunks_add(node_of(&trio, 2)->logd->chunks, buf_span(&file), 0), 0);
    for (uint32_t incarnation = 0; incarnation <= 2; incarnation += 2) {
        trio_place(&trio, (uint32_t[TRIO]){1, 1, incarnation});
        trio_settle(&trio);
    }
    trio_restart(&trio, 2);
    ck_assert_uint_eq(chunks_end(node_of(&trio, 2)->logd->chunks, &options.stream), 0);
}

static bool has_released_files(void *ud)
{
    const struct node *node = ud;
    struct journal_stats stats = journal_stats_read(node->logd->journal);
    return stats.first_seq > 2;
}

/* The leader's journal is not large, or cannot release anything. */
TEST_WITHIN(a_follower_gets_the_snapshots_that_its_own_journal_needs, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin(&trio, false);
    unsigned leader = trio_leader(&trio);
    for (unsigned i = 0; i < TRIO; i++) {
        node_of(&trio, i)->logd->options.seals = i != leader;
    }
    for (uint64_t count = 0; count < 40 * BATCH; count += BATCH) {
        ck_assert_uint_eq(trio_publish(&trio, count + 1, BATCH), count + 1);
    }
    ck_assert_uint_eq(trio_leader(&trio), leader);
    trio_run_until(&trio, has_released_files, node_of(&trio, (leader + 1) % TRIO));
}

struct shared { /* nodes that use the same object store, one after the other */
    struct trio trio;
    struct depot depot;
};

static bool is_evicted(void *ud)
{
    struct shared *self = ud;
    const struct logd *logd = node_of(&self->trio, 0)->logd;
    const struct stream *stream = streams_find(logd, TRIO_STREAM);
    const struct chunk_place *place = chunks_find(logd->chunks, &stream->id, 1);
    struct chunk_block block;
    struct chunk_records records;
    struct buf content CLOSED_BY(buf_release) = {0};
    return stream->shipped.end > 20000 && place != NULL &&
           chunks_read_block(logd->chunks, place, 1, &block, &content, &records) == ERR_AGAIN;
}

static void begin_with_store(struct shared *self, uint64_t local_bytes)
{
    static const uint8_t key[CHUNK_KEY_BYTES] = "the master key";
    struct trio *trio = &self->trio;
    trio_init(trio);
    trio->is_single = true;
    for (unsigned i = 0; i < TRIO; i++) {
        struct logd_options *options = &node_of(trio, i)->options;
        seal_early(options);
        options->store_keys = span_make(key, CHUNK_KEY_BYTES);
        options->ship_above = 1 << 20;
        options->ship_look_ms = 20;
        options->local_bytes = local_bytes;
    }
    trio_open(trio);
    depot_open(&self->depot, node_of(trio, 0));
}

TEST_WITHIN(new_replicas_do_not_copy_what_is_in_the_object_store, 60)
{
    struct shared shared = {0};
    struct trio *trio = &shared.trio;
    begin_with_store(&shared, 1);
    uint64_t count = publish_and_seal(trio, 0);
    trio_run_until(trio, is_evicted, &shared);
    trio_place(trio, (const uint32_t[]){1, 2, 3});
    while (!trio->replicas.is_settled) {
        trio_turn(trio);
    }
    (void) wait_for_all(trio, 1, count);
    (void) wait_for_all(trio, 2, count);
    uint64_t copied = chunks_disk_bytes(node_of(trio, 1)->logd->chunks);
    ck_assert_uint_lt(copied, 100 << 10);
    depot_close(&shared.depot);
    trio_kill(trio, 0, 0); /* the others find everything in the store */
    unsigned leader = trio_leader(trio);
    depot_open(&shared.depot, node_of(trio, leader));
    trio_check_records(trio, count + 1);
    depot_close(&shared.depot);
    trio_end(trio);
    depot_end(&shared.depot);
}

TEST_WITHIN(a_new_replica_without_room_leaves_uploaded_records_in_the_store, 60)
{
    struct shared shared = {0};
    struct trio *trio = &shared.trio;
    begin_with_store(&shared, 1 << 30);
    uint64_t count = publish_and_seal(trio, 0);
    const struct stream *stream = node_stream(node_of(trio, 0), TRIO_STREAM);
    while (stream->shipped.end < 20000) {
        trio_turn(trio);
    }
    node_of(trio, 1)->logd->options.local_bytes = 1;
    trio_place(trio, (const uint32_t[]){1, 2, 3});
    while (!trio->replicas.is_settled) {
        trio_turn(trio);
    }
    for (unsigned i = 1; i < TRIO; i++) {
        (void) wait_for_all(trio, i, count);
        ck_assert(chunks_is_evicted(node_of(trio, i)->logd->chunks, &stream->id, 15000) ==
                  (i == 1));
    }
    depot_close(&shared.depot);
    trio_end(trio);
    depot_end(&shared.depot);
}

/* Somebody has set another store, or a rule of the bucket has deleted objects. */
TEST_WITHIN(new_replicas_copy_records_that_the_object_store_has_lost, 60)
{
    struct shared shared = {0};
    struct depot empty = {0};
    struct trio *trio = &shared.trio;
    begin_with_store(&shared, 1 << 30);
    uint64_t count = publish_and_seal(trio, 0);
    while (node_stream(node_of(trio, 0), TRIO_STREAM)->shipped.end < 20000) {
        trio_turn(trio);
    }
    depot_close(&shared.depot);
    depot_open(&empty, node_of(trio, 0));
    trio_place(trio, (const uint32_t[]){1, 2, 3});
    while (!trio->replicas.is_settled) {
        trio_turn(trio);
    }
    check_node(trio, 1, count);
    check_node(trio, 2, count);
    depot_close(&empty);
    trio_end(trio);
    depot_end(&empty);
    depot_end(&shared.depot);
}
