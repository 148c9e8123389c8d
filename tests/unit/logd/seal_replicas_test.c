/* Sealing streams with several replicas: each of them deletes its own chunks. */
#include "common/wire/bus.pb-c.h"
#include "common/wire/pb.h"
#include "logd/chunk/chunks.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/cluster_lib.h"

enum { BATCH = 1000 };

static void begin(struct trio *trio)
{
    trio_init(trio);
    for (unsigned i = 0; i < TRIO; i++) {
        struct logd_options *options = &trio->nodes[i].node.options;
        options->journal.file_bytes = 1 << 20;
        options->limits.batch_bytes_max = 256 << 10;
        options->release_ms = 10;
        options->checkpoint_ms = 50;
        options->seals = true;
        options->seal_above = 1 << 20;
    }
    trio_open(trio);
}

static struct stream *stream_of(struct trio *trio, unsigned number)
{
    return node_stream(&trio->nodes[number].node, TRIO_STREAM);
}

/* Publish until this node has records only in chunks. Returns the number of records. */
static uint64_t publish_and_seal(struct trio *trio, unsigned number)
{
    uint64_t count = 0;
    do {
        ck_assert_uint_eq(trio_publish(trio, count + 1, BATCH), count + 1);
        count += BATCH;
    } while (stream_of(trio, number)->extents.count == 0 ||
             stream_of(trio, number)->extents.items[0].base < 2 * BATCH);
    return count;
}

static void purge(struct trio *trio, uint64_t before)
{
    node_purge(&trio->nodes[trio_leader(trio)].node, TRIO_STREAM, before);
}

/* After a kill, a replica may know that records were removed, but not yet that this is
 * committed. */
TEST_WITHIN(records_removed_before_a_kill_are_not_taken_for_damaged, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin(&trio);
    unsigned number = (trio_leader(&trio) + 1) % TRIO;
    uint64_t count = publish_and_seal(&trio, number);
    while (stream_of(&trio, number)->next_offset != count + 1) {
        trio_turn(&trio);
    }
    trio.nodes[number].node.logd->options.save_ms = 3600000;
    trio_turn(&trio);
    const struct chunk_place *place =
        chunks_find(trio.nodes[number].node.logd->chunks, &stream_of(&trio, number)->id, 1);
    uint64_t first = place->last + 2;
    purge(&trio, first);
    while (stream_of(&trio, number)->first_offset != first) {
        trio_turn(&trio);
    }
    place = chunks_find(trio.nodes[number].node.logd->chunks, &stream_of(&trio, number)->id, 1);
    ck_assert(place == NULL || place->first > 1); /* the chunk is deleted */
    trio_kill(&trio, number, 0);
    trio_start(&trio, number);
    ck_assert_uint_eq(*trio.nodes[number].node.logd->count.corrupt_ranges, 0);
    while (stream_of(&trio, number)->first_offset != first) {
        trio_turn(&trio);
    }
    ck_assert_ptr_null(stream_of(&trio, number)->corrupt);
    ck_assert_uint_eq(trio_publish(&trio, count + 1, 1), count + 1);
}

TEST_WITHIN(all_replicas_may_lose_their_databases_after_files_were_released, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin(&trio);
    uint64_t count = publish_and_seal(&trio, trio_leader(&trio));
    for (unsigned i = 0; i < TRIO; i++) {
        trio_kill(&trio, i, 0);
        node_remove_db(&trio.nodes[i].node);
    }
    for (unsigned i = 0; i < TRIO; i++) {
        trio_start(&trio, i);
        ck_assert(!stream_is_damaged(stream_of(&trio, i)));
    }
    ck_assert_uint_eq(trio_publish(&trio, count + 1, 1), count + 1);
}

static bool is_full(void *ud)
{
    return journal_is_full(((struct stream *) ud)->logd->journal);
}

static bool has_saved_commit(void *ud)
{
    struct stream *stream = ud;
    return replica_save_commit(stream->replica, stream->applied_index);
}

TEST_WITHIN(a_full_journal_still_saves_the_commit_index, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    begin(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 1), 1);
    unsigned number = (trio_leader(&trio) + 1) % TRIO;
    trio_kill(&trio, number, 0);
    trio.nodes[number].node.options.journal.disk_free_min = UINT64_MAX / 2;
    trio_start(&trio, number);
    struct stream *stream = stream_of(&trio, number);
    trio_run_until(&trio, is_full, stream);
    do {
        (void) trio_publish(&trio, 1, 1);
    } while (has_saved_commit(stream));
    trio_run_until(&trio, has_saved_commit, stream);
}
