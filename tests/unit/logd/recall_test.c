/* What comes back from the object store to the disk, and what gives way there.
 * @rooms logd/ship */
#include <unistd.h>

#include "common/base/str.h"
#include "logd/chunk/chunks.h"
#include "logd/readers/verify.h"
#include "logd/stream/disk_room.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

enum { OLD = 5000 }; /* after shipping_fill, the records up to here are uploaded and sealed */

static struct stream *stream_of(void *ud)
{
    return node_stream(&((struct shipping *) ud)->node, NODE_STREAM);
}

static bool is_back(void *ud)
{
    return !shipping_is_away(ud, 1) && !shipping_is_away(ud, OLD);
}

static bool is_uploaded(void *ud)
{
    return stream_of(ud)->shipped.end > OLD && stream_of(ud)->extents.first_offset > OLD;
}

static bool is_damaged(void *ud)
{
    return stream_of(ud)->ship.damaged != NULL;
}

static bool is_mended(void *ud)
{
    return stream_of(ud)->ship.damaged == NULL;
}

TEST_WITH(shipping, a_compacted_stream_leaves_a_full_disk_and_comes_back_when_there_is_room)
{
    struct logd_options *options = &shipping->node.logd->options;
    uint64_t free_min = options->journal.disk_free_min;
    uint64_t next = shipping_fill(shipping);
    stream_of(shipping)->spec.per_key = 1;
    node_check_records(&shipping->node, NODE_STREAM, 1, next, 0);
    (void) shipping_publish(shipping, 3000);
    ck_assert(shipping_is_away(shipping, 1)); /* history.local leaves no room */

    options->local_bytes = 1 << 30;
    node_run_until(&shipping->node, is_back, shipping);
    options->journal.disk_free_min = UINT64_C(1) << 60;
    shipping_wait(shipping, OLD + 1);
    options->journal.disk_free_min = free_min;
    node_run_until(&shipping->node, is_back, shipping);
    node_check_records(&shipping->node, NODE_STREAM, 1, next, 0);
}

static bool has_other(void *ud)
{
    return streams_find(ud, NODE_STREAM + 1) != NULL;
}

static bool is_evicted(void *ud)
{
    const struct stream *stream = ud;
    return chunks_is_evicted(stream->logd->chunks, &stream->id, 3000);
}

TEST_WITH(shipping, other_streams_give_way_to_a_compacted_one_that_waits_for_room)
{
    struct node *node = &shipping->node;
    struct logd *logd = node->logd;
    LOCAL_BUF(changes);
    (void) shipping_fill(shipping);
    logd->options.local_bytes = 1 << 30;
    snapshot_begin(&changes, ++node->revision, false);
    catalog_stream_append(&changes, NODE_STREAM, 1, (struct span){0});
    catalog_stream_append(&changes, NODE_STREAM + 1, 1, (struct span){0});
    node_send_changes(node, &changes);
    node_run_until(node, has_other, logd);
    for (uint64_t first = 1; first < 10000; first += 100) {
        (void) node_publish(node, NODE_STREAM + 1, first, 100, 1000);
    }
    ck_assert(!is_evicted(node_stream(node, NODE_STREAM + 1)));
    /* enough for publishers, but not for downloads */
    logd->options.journal.disk_free_min = disk_room_above(logd, 0) / 4 * 3;
    stream_of(shipping)->spec.per_key = 1;
    node_run_until(node, is_evicted, node_stream(node, NODE_STREAM + 1));
}

/* Returns how many parts of the old records the disk cannot read, and reads them as a client. */
static unsigned find_damage(struct stream *stream)
{
    unsigned count = 0;
    struct cold_run run;
    cold_drop(stream->logd->cold, stream->log_group);
    for (struct verify_part part = {.next = 1}; part.next < OLD; count += part.is_damaged) {
        ck_assert_int_eq(verify_read(stream, part.next, OLD, &part), 0);
        ck_assert(!part.is_damaged || stream_read_run(stream, part.first, &run) == ERR_AGAIN);
    }
    return count;
}

TEST_WITH(shipping, a_lone_node_mends_damaged_and_deleted_chunks_from_the_store)
{
    struct node *node = &shipping->node;
    node->options.local_bytes = node->logd->options.local_bytes = 1 << 30;
    (void) shipping_publish(shipping, 10000);
    node_run_until(node, is_uploaded, shipping);
    for (unsigned deletes = 0; deletes < 2; deletes++) {
        const struct chunk_place *place =
            chunks_find(node->logd->chunks, &stream_of(shipping)->id, 1);
        const char *path = STR_FORMAT(700, "%s/chunks/%s", node->data_dir, chunks_file_name(place));
        ck_assert_int_eq(deletes ? unlink(path) : truncate(path, place->head_bytes + 100), 0);
        ck_assert(deletes || find_damage(stream_of(shipping)) != 0);
        shipping->depot.is_down = true;
        shipping_restart(shipping);
        node_run_until(node, is_damaged, shipping); /* although nobody reads */
        shipping->depot.is_down = false;
        node_run_until(node, is_mended, shipping);
        ck_assert_uint_eq(find_damage(stream_of(shipping)), 0);
        ck_assert_int_ne(access(path, F_OK), 0);
    }
    shipping->depot.is_down = true;
    shipping_restart(shipping);
    node_check_records(node, NODE_STREAM, 1, OLD, 0);
}
