/* The object store loses objects: the last copy of a record is never deleted, what a disk has is
 * uploaded again, and the rest is reported. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/chunk/object.h"
#include "common/chunk/writer.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/fill.h"
#include "logd/cluster/removed.h"
#include "logd/repair/gather.h"
#include "logd/ship/ship.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/cluster_lib.h"
#include "tests/unit/logd/shipping.h"

enum { NEWEST = 1, ALL = 2 }; /* Describe.check */

static struct stream *stream_of(struct shipping *self)
{
    return node_stream(&self->node, NODE_STREAM);
}

/* The number of the first object with this record. */
static size_t find_object(const struct depot *depot, uint64_t offset, struct chunk_object *ret)
{
    for (size_t i = 0; i < depot->count; i++) {
        if (chunk_object_parse(span_of(depot->objects[i].name), ret) == 0 && ret->first <= offset &&
            offset <= ret->last) {
            return i;
        }
    }
    ck_abort_msg("no object has the record");
    return 0;
}

static bool has_object(const struct depot *depot, const struct chunk_object *object)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    size_t i = 0;
    chunk_object_name(object, name);
    while (i < depot->count && strcmp(depot->objects[i].name, name) != 0) {
        i++;
    }
    return i < depot->count;
}

static void ask_check(struct stream *stream, unsigned check)
{
    shipper_take_request(stream->logd->shipper, stream, false, check);
}

static bool is_quiet(void *ud)
{
    const struct stream *stream = ud;
    return !stream->ship.is_checking && !stream->ship.wants_head;
}

static void check_store(struct shipping *self, unsigned check)
{
    ask_check(stream_of(self), check);
    node_run_until(&self->node, is_quiet, stream_of(self));
}

/* Publish and upload records, and evict none. Returns the offset of the first one. */
static uint64_t upload(struct shipping *self, uint64_t records)
{
    uint64_t first = stream_of(self)->next_offset;
    self->node.logd->options.local_bytes = 1 << 30;
    (void) shipping_publish(self, records);
    shipper_ship(self->node.logd->shipper, stream_of(self));
    node_run_until(&self->node, is_quiet, stream_of(self));
    return first;
}

/* Evict the records from `first` to `last`, then read them from the store. */
static void evict_and_read(struct shipping *self, uint64_t first, uint64_t last)
{
    self->node.logd->options.local_bytes = 1;
    while (!shipping_is_away(self, first) || !shipping_is_away(self, last)) {
        loop_turn(self->node.loop);
    }
    for (uint64_t offset = first; offset <= last; offset += 100) { /* fail, and do not wait */
        struct chunk_object object;
        (void) find_object(&self->depot, offset, &object);
    }
    cold_drop(self->node.logd->cold, NODE_STREAM);
    node_check_records(&self->node, NODE_STREAM, first, last + 1, 0);
}

enum fault { REMOVED, CUT, EMPTY, FLIPPED, REPLACED, OTHER_MARK, ONLY_LISTED };

static void harm(struct depot *depot, size_t i, enum fault fault)
{
    struct buf *content = &depot->objects[i].content;
    struct buf copy CLOSED_BY(buf_release) = {0};
    struct chunk_object object;
    char name[CHUNK_OBJECT_NAME_BYTES];
    switch (fault) {
    case REMOVED:
        depot_drop(depot, i);
        break;
    case CUT:
    case EMPTY:
        content->size = fault == CUT ? content->size - 1 : 0;
        break;
    case FLIPPED:
        content->data[content->size - 20] ^= 1;
        break;
    case REPLACED:
        buf_reset(content);
        buf_append(content, buf_span(&depot->objects[i - 1].content));
        break;
    case OTHER_MARK:
        ck_assert_int_eq(chunk_object_parse(span_of(depot->objects[i].name), &object), 0);
        object.mark ^= 2;
        chunk_object_name(&object, name);
        buf_append(&copy, buf_span(content));
        depot_drop(depot, i);
        depot_put(depot, name, buf_span(&copy));
        break;
    case ONLY_LISTED:
    default:
        depot->objects[i].is_only_listed = true;
        break;
    }
}

/* Each time, the store was seen to have the older records. */
TEST_WITH(shipping, a_lost_object_is_uploaded_again_before_its_records_are_evicted)
{
    (void) upload(shipping, 300);
    for (enum fault fault = 0; fault <= ONLY_LISTED; fault++) {
        struct chunk_object object;
        struct chunk_object again;
        uint64_t first = upload(shipping, 100);
        uint64_t next = upload(shipping, 100); /* the newest record is never evicted */
        harm(&shipping->depot, find_object(&shipping->depot, first, &object), fault);
        shipping->node.logd->options.local_bytes = 1;
        while (!shipping_is_away(shipping, first)) {
            loop_turn(shipping->node.loop);
        }
        size_t last = shipping->depot.count - 1;
        bool is_replaced = false;
        for (size_t i = 0; i <= last; i++) {
            is_replaced =
                is_replaced ||
                (chunk_object_parse(span_of(shipping->depot.objects[i].name), &again) == 0 &&
                 again.first == object.first && again.random != object.random);
        }
        ck_assert_msg(is_replaced, "fault %d", fault);
        evict_and_read(shipping, first, next - 1);
        ck_assert(fault == ONLY_LISTED || !has_object(&shipping->depot, &object));
        ck_assert_ptr_null(stream_of(shipping)->ship.missing);
    }
}

TEST_WITH(shipping, nothing_is_evicted_while_the_store_does_not_answer)
{
    (void) upload(shipping, 300);
    uint64_t next = upload(shipping, 300);
    shipping->depot.is_down = true;
    shipping->node.logd->options.local_bytes = 1;
    for (unsigned lists = shipping->depot.lists + 3; shipping->depot.lists < lists;) {
        loop_turn(shipping->node.loop);
        ck_assert(!shipping_is_away(shipping, 1));
    }
    shipping->depot.is_down = false;
    evict_and_read(shipping, 1, next - 1);
}

TEST_WITH(shipping, a_file_stays_until_its_lost_object_can_be_uploaded_and_others_do_not_wait)
{
    struct chunk_object object;
    (void) upload(shipping, 300);
    uint64_t second = upload(shipping, 300);
    uint64_t third = upload(shipping, 300);
    harm(&shipping->depot, find_object(&shipping->depot, 1, &object), REMOVED);
    shipping->depot.refuses_puts = true;
    evict_and_read(shipping, second, third - 1);
    ck_assert(!shipping_is_away(shipping, 1));
    ck_assert_uint_eq(ranges_total(stream_of(shipping)->ship.missing), second - 1);
    shipping->depot.refuses_puts = false;
    evict_and_read(shipping, 1, second - 1);
}

/* The usual check reads only the newest objects. */
TEST_WITH(shipping, a_check_finds_old_objects_that_were_cut_and_a_full_one_finds_all_damage)
{
    struct depot *depot = &shipping->depot;
    struct chunk_object cut;
    struct chunk_object flipped;
    for (unsigned i = 0; i < 20; i++) {
        (void) upload(shipping, 100);
    }
    unsigned gets = depot->gets;
    unsigned lists = depot->lists;
    unsigned puts = depot->puts;
    check_store(shipping, NEWEST);
    ck_assert_uint_eq(depot->gets, gets + 16 + 1); /* and the head */
    ck_assert_uint_eq(depot->lists, lists + 1);
    ck_assert_uint_eq(depot->puts, puts);
    harm(depot, find_object(depot, 1, &cut), CUT);
    harm(depot, find_object(depot, 101, &flipped), FLIPPED);
    check_store(shipping, NEWEST);
    ck_assert_uint_eq(depot->puts, puts + 1);
    check_store(shipping, ALL);
    ck_assert_uint_eq(depot->puts, puts + 2);
    evict_and_read(shipping, 1, 200);
    ck_assert(!has_object(depot, &cut) && !has_object(depot, &flipped));
}

TEST_WITH(shipping, a_lost_head_is_uploaded_again)
{
    static const enum fault faults[] = {REMOVED, CUT, FLIPPED};
    struct depot *depot = &shipping->depot;
    (void) upload(shipping, 100);
    for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++) {
        size_t newest = 0;
        while (depot->objects[newest + 1].name[0] == 'h') {
            newest++;
        }
        ck_assert_str_eq(depot->objects[newest].name, stream_of(shipping)->ship.head);
        harm(depot, newest, faults[i]);
        unsigned puts = depot->puts;
        check_store(shipping, NEWEST);
        ck_assert_uint_eq(depot->puts, puts + 1);
    }
}

TEST_WITH(shipping, records_that_nobody_has_are_reported_until_their_object_is_back)
{
    struct depot *depot = &shipping->depot;
    struct chunk_object object;
    struct range missing;
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct buf copy CLOSED_BY(buf_release) = {0};
    (void) upload(shipping, 300);
    uint64_t first = upload(shipping, 300);
    uint64_t next = upload(shipping, 300);
    evict_and_read(shipping, 1, next - 1);
    size_t i = find_object(depot, first, &object);
    buf_append(&copy, buf_span(&depot->objects[i].content));
    depot_drop(depot, i);
    check_store(shipping, NEWEST);
    ck_assert(ranges_lowest(stream_of(shipping)->ship.missing, &missing));
    ck_assert(missing.first == first && missing.last == next - 1);
    chunk_object_name(&object, name);
    depot_put(depot, name, buf_span(&copy));
    while (stream_of(shipping)->ship.missing != NULL) { /* nobody asks */
        loop_turn(shipping->node.loop);
    }
}

/* One object has the records of two files, and the first file was evicted. */
TEST_WITH(shipping, a_damaged_object_stays_if_it_has_the_last_copy_of_some_records)
{
    struct depot *depot = &shipping->depot;
    struct stream *stream = stream_of(shipping);
    struct chunk_object object;
    uint64_t second = 0;
    shipping->node.logd->options.local_bytes = 1 << 30;
    depot->refuses_puts = true;
    for (unsigned i = 0; i < 2; i++) {
        second = stream->next_offset;
        uint64_t next = shipping_publish(shipping, 300);
        shipper_ship(stream->logd->shipper, stream);
        while (chunks_end(stream->logd->chunks, &stream->id) < next) {
            loop_turn(shipping->node.loop);
        }
    }
    depot->refuses_puts = false;
    node_run_until(&shipping->node, is_quiet, stream);
    stream->logd->options.local_bytes = chunks_disk_bytes(stream->logd->chunks) - 1;
    while (!shipping_is_away(shipping, 1)) {
        loop_turn(shipping->node.loop);
    }
    harm(depot, find_object(depot, second, &object), FLIPPED);
    ck_assert_uint_eq(object.first, 1);
    uint64_t next = upload(shipping, 300);
    check_store(shipping, NEWEST);
    ck_assert_ptr_null(stream->ship.missing);
    evict_and_read(shipping, 1, next - 1);
    ck_assert(has_object(depot, &object));
}

/* A replica that was behind gets the heads of what another one has evicted. */
TEST_WITH(shipping, the_head_of_another_replica_does_not_replace_records_on_this_disk)
{
    struct stream *stream = stream_of(shipping);
    struct buf head CLOSED_BY(buf_release) = {0};
    struct fill fill = {.stream = stream->id};
    struct chunk_object theirs = {.first = 50, .last = 500, .raw_bytes = 450000};
    (void) upload(shipping, 100);
    ck_assert_int_eq(chunk_guess_head(&theirs, &stream->id, UINT64_MAX, &head), 0);
    ck_assert_int_eq(fill_take_heads(&fill, stream, 101, buf_span(&head)), 0);
    ck_assert(!shipping_is_away(shipping, 50) && !shipping_is_away(shipping, 100));
    ck_assert(shipping_is_away(shipping, 101) && shipping_is_away(shipping, 500));
}

static bool is_putting(void *ud)
{
    const struct shipping *self = ud;
    return self->depot.puts != 0;
}

TEST_WITH(shipping, a_head_that_is_on_its_way_does_not_count_for_a_later_request)
{
    struct stream *stream = stream_of(shipping);
    (void) upload(shipping, 100);
    shipping->depot.puts = 0;
    shipper_want_head(stream->logd->shipper, stream);
    node_run_until(&shipping->node, is_putting, shipping);
    stream->applied_index++; /* as by an acknowledgement */
    shipper_ship(stream->logd->shipper, stream);
    stream->applied_index--;
    node_run_until(&shipping->node, is_quiet, stream);
    ck_assert_uint_eq(shipping->depot.puts, 2);
}

struct asker {
    struct gather_wait wait;
    int error; /* 1: no answer yet */
};

static void on_gathered(struct gather_wait *wait, int error)
{
    LIST_ENTRY(&wait->link, struct asker, wait.link)->error = error;
}

static bool has_gathered(void *ud)
{
    return ((const struct asker *) ud)->error != 1;
}

static bool is_gathering(void *ud)
{
    return gatherer_is_busy(ud);
}

/* An operator's command asks again every few seconds, so it never waits for a whole long round. */
TEST_WITH(shipping, a_repair_that_asks_again_learns_that_reading_recent_changes_has_failed)
{
    struct gatherer *gatherer = shipping->node.logd->gatherer;
    struct asker asker = {.wait = {.done = on_gathered}, .error = 1};
    struct uuid disk = uuid_random();
    (void) shipping_fill(shipping);
    for (unsigned i = 1; i <= 100; i++) {
        char name[CHUNK_OBJECT_NAME_BYTES];
        recent_name(&disk, i, name);
        depot_put(&shipping->depot, name, span_of("any"));
    }
    list_init(&asker.wait.link);
    gather(gatherer, &asker.wait);
    node_run_until(&shipping->node, is_gathering, gatherer);
    list_remove(&asker.wait.link);
    gather(gatherer, &asker.wait);
    shipping->depot.is_down = true;
    while (is_gathering(gatherer)) {
        loop_turn(shipping->node.loop);
    }
    shipping->depot.is_down = false;
    node_run_until(&shipping->node, has_gathered, &asker);
    ck_assert_int_eq(asker.error, ERR_TIER_UNAVAILABLE);
}

/* --- several replicas --- */

struct scene { /* three nodes; one at a time reaches the object store */
    struct trio trio;
    struct depot depot;
    unsigned leader;
    uint64_t first; /* of the second of three objects */
    uint64_t next;
};

static struct stream *scene_stream(struct scene *self, unsigned node)
{
    return node_stream(&self->trio.nodes[node].node, TRIO_STREAM);
}

/* All replicas have the same three files. */
static void scene_begin(struct scene *self)
{
    struct trio *trio = &self->trio;
    trio_init(trio);
    for (unsigned i = 0; i < TRIO; i++) {
        struct logd_options *options = &trio->nodes[i].node.options;
        node_seal_early(options);
        options->store_keys = span_make(SHIPPING_KEY, CHUNK_KEY_BYTES);
        options->ship_look_ms = 20;
        options->local_bytes = 1 << 30;
    }
    trio_open(trio);
    self->leader = trio_leader(trio);
    depot_open(&self->depot, &trio->nodes[self->leader].node);
    for (uint64_t next = 1; next < 300; next += 100) {
        ck_assert_uint_eq(trio_publish(trio, next, 100), next);
        trio_agree(trio);
        for (unsigned i = 0; i < TRIO; i++) {
            struct stream *stream = scene_stream(self, i);
            shipper_ship(stream->logd->shipper, stream);
            while (chunks_end(stream->logd->chunks, &stream->id) < next + 100) {
                trio_turn(trio);
            }
        }
        trio_run_until(trio, is_quiet, scene_stream(self, self->leader));
    }
    trio_agree(trio);
    self->first = 101;
    self->next = 201;
}

static void scene_end(struct scene *self)
{
    depot_close(&self->depot);
    trio_end(&self->trio);
    depot_end(&self->depot);
}

static void scene_evict(struct scene *self, unsigned node, uint64_t offset)
{
    struct stream *stream = scene_stream(self, node);
    const struct chunks *chunks = stream->logd->chunks;
    depot_close(&self->depot);
    depot_open(&self->depot, &self->trio.nodes[node].node);
    /* only the oldest files, if `offset` is in the first one */
    stream->logd->options.local_bytes = offset == 1 ? chunks_disk_bytes(chunks) - 1 : 1;
    while (!chunks_is_evicted(chunks, &stream->id, offset)) {
        trio_turn(&self->trio);
    }
    stream->logd->options.local_bytes = 1 << 30;
}

TEST_WITHIN(a_follower_uploads_a_lost_object_before_it_evicts_the_last_copy, 60)
{
    struct scene scene = {0};
    struct chunk_object object;
    scene_begin(&scene);
    scene_evict(&scene, scene.leader, scene.first);
    harm(&scene.depot, find_object(&scene.depot, scene.first, &object), REMOVED);
    depot_close(&scene.depot); /* the nodes stand still meanwhile, and may elect another leader */
    (void) trio_publish(&scene.trio, 301, 1);
    trio_agree(&scene.trio);
    unsigned other = (scene.leader + 1) % TRIO;
    unsigned follower = other != trio_leader(&scene.trio) ? other : (other + 1) % TRIO;
    scene_evict(&scene, follower, scene.first);
    (void) find_object(&scene.depot, scene.first, &object);
    ck_assert_uint_eq(object.last, scene.next - 1);
    scene_end(&scene);
}

/* The records before them are lost for good. */
TEST_WITHIN(a_leader_gets_lost_records_from_a_follower_and_uploads_them, 60)
{
    struct scene scene = {0};
    struct chunk_object object;
    struct range missing;
    scene_begin(&scene);
    scene_evict(&scene, (scene.leader + 1) % TRIO, 1);
    scene_evict(&scene, (scene.leader + 2) % TRIO, scene.first);
    scene_evict(&scene, scene.leader, scene.first);
    harm(&scene.depot, find_object(&scene.depot, 1, &object), REMOVED);
    harm(&scene.depot, find_object(&scene.depot, scene.first, &object), REMOVED);
    struct stream *stream = scene_stream(&scene, scene.leader);
    ask_check(stream, NEWEST);
    trio_run_until(&scene.trio, is_quiet, stream);
    (void) find_object(&scene.depot, scene.first, &object);
    ck_assert(ranges_highest(stream->ship.missing, &missing));
    ck_assert(missing.first == 1 && missing.last == scene.first - 1);
    scene_end(&scene);
}

/* --- a replica that leaves --- */

static bool has_removed(void *ud)
{
    return removed_upto(ud, TRIO_STREAM) != 0;
}

static void scene_start(struct scene *self, unsigned number)
{
    struct node *node = &self->trio.nodes[number].node;
    trio_start(&self->trio, number);
    trio_tell(&self->trio, number);
    node_run_until(node, node_is_ready, node);
}

static bool is_given_up(void *ud)
{
    return stream_leaving(ud) == STREAM_GIVEN_UP;
}

/* The node is stopped. When it is back, it may delete its files, but the store has lost some. The
 * catalogue gives it a new replica before it has found that out. */
static void scene_leave(struct scene *self, unsigned node, bool is_damaged)
{
    struct chunk_object object;
    uint32_t incarnations[TRIO] = {1, 1, 1};
    depot_close(&self->depot);
    harm(&self->depot, find_object(&self->depot, self->first, &object), REMOVED);
    incarnations[node] = 0;
    trio_place(&self->trio, incarnations);
    trio_settle(&self->trio);
    scene_start(self, node);
    struct stream *stream = scene_stream(self, node);
    trio_run_until(&self->trio, is_given_up, stream);
    ck_assert(stream_is_damaged(stream) == is_damaged);
    incarnations[node] = 2;
    trio_place(&self->trio, incarnations);
    depot_open(&self->depot, &self->trio.nodes[node].node);
    trio_run_until(&self->trio, has_removed, stream->logd);
    (void) find_object(&self->depot, self->first, &object);
}

TEST_WITHIN(a_damaged_replica_uploads_a_lost_object_before_it_is_removed, 60)
{
    struct scene scene = {0};
    char path[600];
    scene_begin(&scene);
    unsigned last = (scene.leader + 2) % TRIO;
    const struct node *node = &scene.trio.nodes[last].node;
    scene_evict(&scene, scene.leader, scene.first);
    scene_evict(&scene, (scene.leader + 1) % TRIO, scene.first);
    trio_save(&scene.trio, last);
    (void) snprintf(path, sizeof(path), "%s/journal/%010" PRIu64 ".jnl", node->data_dir,
                    node_last_file(node));
    off_t end = (off_t) (journal_durable_upto(node->logd->journal) & UINT32_MAX);
    trio_kill(&scene.trio, last, 1000);
    ck_assert_int_eq(truncate(path, end - 20), 0);
    scene_leave(&scene, last, true);
    scene_end(&scene);
}

static bool has_sealed_first_records(void *ud)
{
    return ((const struct stream *) ud)->extents.first_offset > 300;
}

static bool is_file_gone(void *path)
{
    return access(path, F_OK) != 0;
}

TEST_WITHIN(a_replica_that_leaves_does_not_rely_on_one_that_has_lost_a_file, 60)
{
    struct scene scene = {0};
    scene_begin(&scene);
    unsigned last = (scene.leader + 2) % TRIO;
    for (uint64_t next = 301; next < 30000; next += 1000) {
        ck_assert_uint_eq(trio_publish(&scene.trio, next, 1000), next);
    }
    trio_agree(&scene.trio);
    depot_close(&scene.depot);
    for (unsigned i = 0; i < TRIO; i++) {
        const struct node *node = &scene.trio.nodes[i].node;
        struct stream *stream = scene_stream(&scene, i);
        char path[600];
        trio_run_until(&scene.trio, has_sealed_first_records, stream);
        trio_save(&scene.trio, i);
        /* or else the node would find the records in its journal again */
        (void) snprintf(path, sizeof(path), "%s/journal/0000000001.jnl", node->data_dir);
        trio_run_until(&scene.trio, is_file_gone, path);
        (void) snprintf(
            path, sizeof(path), "%s/chunks/%s", node->data_dir,
            chunks_file_name(chunks_find(node->logd->chunks, &stream->id, scene.first)));
        ck_assert(i == last || remove(path) == 0);
    }
    for (unsigned i = 0; i < TRIO; i++) {
        trio_kill(&scene.trio, i, 1000);
    }
    scene_start(&scene, (last + 1) % TRIO);
    scene_start(&scene, (last + 2) % TRIO);
    scene_leave(&scene, last, false);
    scene_end(&scene);
}
