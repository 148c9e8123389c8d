/* Damaged records and the object store: what is lost holds up nothing else. */
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/ranges.h"
#include "common/wire/batch.h"
#include "logd/chunk/chunks.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/cluster_lib.h"
#include "tests/unit/logd/shipping.h"

/* Read all records below `next`, and check them. Returns which are lost. */
static struct ranges *read_all(struct shipping *self, uint64_t next)
{
    struct ranges *lost = ranges_new();
    for (uint64_t offset = 1; offset < next;) {
        struct stream_page page;
        struct batch_record record;
        uint64_t last = 0;
        int error = stream_read(node_stream(&self->node, NODE_STREAM), offset, UINT32_MAX, 1 << 20,
                                &page, &last);
        if (error == ERR_CORRUPT) {
            ranges_set(lost, offset, last, 0);
            offset = last + 1;
        } else if (error != 0) {
            ck_assert_int_eq(error, ERR_AGAIN);
            loop_turn(self->node.loop);
        } else {
            struct span rest = page.batch.bytes;
            for (uint32_t i = 0; i < page.count; i++, offset++) {
                char text[64];
                (void) snprintf(text, sizeof(text), "r-%" PRIu64 ".", offset);
                ck_assert_int_eq(batch_next(&rest, &record), 1);
                ck_assert_mem_eq(record.payload.data, text, strlen(text));
            }
            stream_page_release(&page);
        }
    }
    return lost;
}

struct wanted {
    struct shipping *shipping;
    uint64_t offset;
};

static bool is_away(void *ud)
{
    const struct wanted *wanted = ud;
    return shipping_is_away(wanted->shipping, wanted->offset);
}

static void check_same(const struct ranges *some, const struct ranges *others)
{
    struct range range = {0};
    struct range other = {0};
    ck_assert_uint_eq(ranges_count(some), ranges_count(others));
    for (uint64_t from = 0; ranges_find_from(some, from, &range); from = range.last + 1) {
        ck_assert(ranges_find_from(others, from, &other));
        ck_assert(other.first == range.first && other.last == range.last);
    }
}

/* Otherwise they would fill the disk. */
TEST_WITH(shipping, records_after_lost_ones_are_uploaded_and_deleted_from_the_disk)
{
    struct node *node = &shipping->node;
    shipping->depot.is_down = true;
    (void) shipping_publish(shipping, 8000);
    while (chunks_end(node->logd->chunks, &node_stream(node, NODE_STREAM)->id) < 4000) {
        loop_turn(node->loop);
    }
    node_damage_chunks(node);
    shipping->depot.is_down = false;
    uint64_t next = shipping_publish(shipping, 10000);
    node_run_until(node, is_away, &(struct wanted){shipping, next - 4000});
    struct ranges *lost = read_all(shipping, next);
    uint64_t count = ranges_total(lost);
    ck_assert(count > 0 && count < 2000);
    for (unsigned life = 0; life < 2; life++) {
        depot_close(&shipping->depot);
        node_stop(node);
        if (life == 1) {
            node_remove_db(node);
        }
        node_start(node);
        depot_open(&shipping->depot, node);
        struct ranges *again = read_all(shipping, next);
        check_same(lost, again);
        ranges_destroy(&again);
    }
    ranges_destroy(&lost);
}

/* The journal has left them out. */
TEST_WITH(shipping, lost_records_are_reported_without_the_store)
{
    struct node *node = &shipping->node;
    uint64_t first = shipping_publish(shipping, 1000);
    stream_note_corrupt(node_stream(node, NODE_STREAM), first, first + 99, "for a test");
    uint64_t next = shipping_publish(shipping, 10000);
    node_run_until(node, is_away, &(struct wanted){shipping, next - 4000});
    shipping->depot.is_down = true;
    shipping_restart(shipping);
    struct stream_page page;
    uint64_t last = 0;
    ck_assert_int_eq(
        stream_read(node_stream(node, NODE_STREAM), first, UINT32_MAX, 1 << 20, &page, &last),
        ERR_CORRUPT);
    ck_assert_uint_eq(last, first + 99);
}

/* Drop all objects with records. */
static void lose_objects(struct depot *depot)
{
    for (size_t i = depot->count; i > 0; i--) {
        if (depot->objects[i - 1].name[0] == 's') {
            depot_drop(depot, i - 1);
        }
    }
}

static bool is_shipped(void *ud)
{
    const struct wanted *wanted = ud;
    return node_stream(&wanted->shipping->node, NODE_STREAM)->shipped.end > wanted->offset;
}

/* Otherwise their readers and groups would wait for ever. */
TEST_WITH(shipping, records_that_are_damaged_here_and_missing_in_the_store_are_reported_as_lost)
{
    struct node *node = &shipping->node;
    node->logd->options.local_bytes = 1 << 30; /* evict nothing */
    uint64_t next = shipping_publish(shipping, 10000);
    node_run_until(node, is_shipped, &(struct wanted){shipping, next - 4000});
    lose_objects(&shipping->depot);
    node_damage_chunks(node);
    struct ranges *lost = read_all(shipping, next);
    uint64_t count = ranges_total(lost);
    ck_assert(count > 0 && count < 2000);
    ranges_destroy(&lost);
}

static const uint8_t KEY[CHUNK_KEY_BYTES] = "the master key";

struct scene { /* three nodes, the first leader of which has an object store */
    struct trio trio;
    struct depot depot;
    unsigned leader;
    uint64_t count;
};

static void scene_begin(struct scene *self, uint64_t local_bytes)
{
    struct trio *trio = &self->trio;
    trio_init(trio);
    for (unsigned i = 0; i < TRIO; i++) {
        struct logd_options *options = &trio->nodes[i].node.options;
        node_seal_early(options);
        options->tail_bytes = 256 << 10;
        options->store_keys = span_make(KEY, CHUNK_KEY_BYTES);
        options->ship_above = 1 << 20;
        options->ship_look_ms = 20;
        options->local_bytes = local_bytes;
    }
    trio_open(trio);
    self->leader = trio_leader(trio);
    depot_open(&self->depot, &trio->nodes[self->leader].node);
    for (; self->count < 30000; self->count += 1000) {
        ck_assert_uint_eq(trio_publish(trio, self->count + 1, 1000), self->count + 1);
    }
}

static void scene_end(struct scene *self)
{
    depot_close(&self->depot);
    trio_end(&self->trio);
    depot_end(&self->depot);
}

static struct stream *scene_stream(void *ud)
{
    struct scene *self = ud;
    return node_stream(&self->trio.nodes[self->leader].node, TRIO_STREAM);
}

static bool has_shipped_much(void *ud)
{
    const struct stream *stream = scene_stream(ud);
    return stream->shipped.end > 20000 && stream->extents.first_offset > 20000;
}

static bool has_evicted(void *ud)
{
    const struct stream *stream = scene_stream(ud);
    return chunks_is_evicted(stream->logd->chunks, &stream->id, 15000);
}

/* The leader gets all records again, although the store has lost them. */
static void check_repaired(struct scene *self)
{
    for (uint64_t offset = 1; offset <= self->count;) {
        struct stream_page page = {0};
        uint64_t last;
        int error = stream_read(scene_stream(self), offset, UINT32_MAX, 1 << 20, &page, &last);
        ck_assert(error == 0 || error == ERR_AGAIN);
        offset += page.count;
        stream_page_release(&page);
        trio_turn(&self->trio);
    }
}

TEST_WITHIN(records_that_are_damaged_here_and_missing_in_the_store_come_from_other_replicas, 60)
{
    struct scene scene = {0};
    scene_begin(&scene, 1 << 30);
    trio_run_until(&scene.trio, has_shipped_much, &scene);
    lose_objects(&scene.depot);
    node_damage_chunks(&scene.trio.nodes[scene.leader].node);
    cold_drop(scene_stream(&scene)->logd->cold, TRIO_STREAM);
    check_repaired(&scene);
    ck_assert_uint_ne(*scene_stream(&scene)->logd->count.corrupt_ranges, 0);
    scene_end(&scene);
}

TEST_WITHIN(records_that_only_the_store_should_have_come_from_other_replicas_if_it_lost_them, 60)
{
    struct scene scene = {0};
    scene_begin(&scene, 1);
    trio_run_until(&scene.trio, has_evicted, &scene);
    lose_objects(&scene.depot);
    check_repaired(&scene);
    scene_end(&scene);
}

static bool has_chunks_everywhere(void *ud)
{
    struct scene *self = ud;
    bool has = has_shipped_much(self);
    for (unsigned i = 0; i < TRIO; i++) {
        has = has && node_stream(&self->trio.nodes[i].node, TRIO_STREAM)->extents.first_offset > 1;
    }
    return has;
}

static bool is_first_record_lost(void *ud)
{
    struct stream_page page CLOSED_BY(stream_page_release) = {0};
    uint64_t last;
    return stream_read(scene_stream(ud), 1, UINT32_MAX, 1 << 20, &page, &last) == ERR_CORRUPT;
}

/* Otherwise their readers and groups would wait for ever. */
TEST_WITHIN(records_that_are_damaged_on_all_replicas_and_missing_in_the_store_are_lost, 60)
{
    struct depot others[TRIO] = {0};
    struct scene scene = {0};
    scene_begin(&scene, 1 << 30);
    trio_run_until(&scene.trio, has_chunks_everywhere, &scene);
    lose_objects(&scene.depot);
    for (unsigned i = 0; i < TRIO; i++) {
        struct node *node = &scene.trio.nodes[i].node;
        const struct stream *stream = node_stream(node, TRIO_STREAM);
        const struct chunk_place *place = chunks_find(node->logd->chunks, &stream->id, 1);
        char path[600];
        (void) snprintf(path, sizeof(path), "%s/chunks/%s", node->data_dir,
                        chunks_file_name(place));
        FILE *file = fopen(path, "r+e");
        ck_assert_int_eq(fseek(file, place->position + place->head_bytes + 20, SEEK_SET), 0);
        ck_assert(fputs("damage", file) >= 0 && fclose(file) == 0);
        cold_drop(node->logd->cold, TRIO_STREAM);
        if (i != scene.leader) { /* a follower, too, must hear that the store lacks the records */
            depot_open(&others[i], node);
        }
    }
    trio_run_until(&scene.trio, is_first_record_lost, &scene);
    for (unsigned i = 1; i < TRIO; i++) {
        depot_close(&others[(scene.leader + i) % TRIO]);
    }
    scene_end(&scene);
    for (unsigned i = 1; i < TRIO; i++) {
        depot_end(&others[(scene.leader + i) % TRIO]);
    }
}
