/* Small chunks and objects are joined, and objects lose removed records. No reader notices. */
/* @rooms logd/recovery logd/ship logd/chunk */
#include "logd/chunk/chunks.h"
#include "logd/recovery/seal.h"
#include "logd/ship/moment.h"
#include "logd/ship/ship.h"
#include "logd/stream/retention.h"
#include "tests/lib/test.h"
#include "tests/unit/common/packed/sample.h"
#include "tests/unit/logd/shipping.h"

enum { CHECK_NEWEST = 1, CHECK_ALL = 2, DAY_MS = 86400000 };

static struct stream *stream_of(struct shipping *self)
{
    return node_stream(&self->node, NODE_STREAM);
}

static void forget_caches(struct stream *stream)
{
    cold_drop(stream->logd->cold, stream->log_group);
    tail_drop(stream->logd->tail, &stream->tail);
}

/* --- on the disk --- */

static bool is_sealed(void *ud)
{
    const struct stream *stream = ud;
    return stream->extents.first_offset == stream->next_offset;
}

static void add_chunk(struct node *node, uint32_t count, size_t size)
{
    struct stream *stream = node_stream(node, NODE_STREAM);
    (void) node_publish(node, NODE_STREAM, stream->next_offset, count, size);
    stream->ship.upto = stream->next_offset;
    sealer_look(node->logd->sealer);
    node_run_until(node, is_sealed, stream);
}

static bool has_few_files(void *ud)
{
    return chunks_files(((const struct node *) ud)->logd->chunks) <= 6;
}

static bool has_few_bytes(void *ud)
{
    const struct stream *stream = ud;
    return chunks_find(stream->logd->chunks, &stream->id, 0)->raw_bytes < 5000;
}

TEST(small_chunks_from_before_the_start_are_joined)
{
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    node_seal_early(&node.options);
    node.options.save_ms = DAY_MS;
    node_start(&node);
    for (unsigned i = 0; i < 20; i++) {
        add_chunk(&node, 10, 1000);
    }
    uint64_t ts_us = stream_ts_us(node_stream(&node, NODE_STREAM), 101);
    ck_assert_uint_eq(chunks_files(node.logd->chunks), 20);
    node_stop(&node);
    node.options.save_ms = 5;
    node_start(&node);
    node_run_until(&node, has_few_files, &node);
    node_close(&node);
    node_start(&node);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    forget_caches(stream);
    node_check_records(&node, NODE_STREAM, 1, 201, 0);
    ck_assert_uint_eq(stream_ts_us(stream, 101), ts_us);

    node_purge(&node, NODE_STREAM, 200); /* the last record does not keep the others */
    node_run_until(&node, has_few_bytes, stream);
    node_check_records(&node, NODE_STREAM, 200, 201, 0);
}

/* --- with a store --- */

static bool has_cleaned(void *ud)
{
    return !shipper_is_cleaning(ud);
}

static bool is_quiet(void *ud)
{
    const struct stream *stream = ud;
    return !stream->ship.is_checking && !stream->ship.wants_head &&
           has_cleaned(stream->logd->shipper);
}

static void ship_and_check(struct shipping *self)
{
    shipper_take_request(self->node.logd->shipper, stream_of(self), true, CHECK_ALL);
    node_run_until(&self->node, is_quiet, stream_of(self));
    ck_assert_ptr_null(stream_of(self)->ship.missing);
}

/* All but the last one are evicted. */
static void add_objects(struct shipping *self, unsigned objects, uint32_t count, size_t size)
{
    self->node.logd->options.save_ms = 5;
    for (unsigned i = 0; i < objects; i++) {
        uint64_t first = stream_of(self)->next_offset;
        add_chunk(&self->node, count, size);
        ship_and_check(self);
        if (first != 1) {
            shipping_wait(self, first);
        }
    }
}

static void run_round(struct shipping *self, uint64_t head_age_ms)
{
    self->node.logd->options.clean_after_ms = head_age_ms;
    shipper_begin_round(self->node.logd->shipper);
    node_run_until(&self->node, is_quiet, stream_of(self));
}

struct stock {
    unsigned objects;
    uint64_t raw_bytes;
    struct buf *widest;
};

static struct stock stock_of(const struct shipping *self)
{
    struct stock stock = {0};
    struct chunk_object object;
    uint64_t most = 0;
    for (size_t i = 0; i < self->depot.count; i++) {
        if (chunk_object_parse(span_of(self->depot.objects[i].name), &object) == 0) {
            stock.objects++;
            stock.raw_bytes += object.raw_bytes;
            most = max_u64(most, object.last - object.first);
            stock.widest =
                most == object.last - object.first ? &self->depot.objects[i].content : stock.widest;
        }
    }
    return stock;
}

static void check_records(struct shipping *self, uint64_t from, uint64_t to)
{
    forget_caches(stream_of(self));
    node_check_records(&self->node, NODE_STREAM, from, to, 0);
}

static uint64_t counted(const struct shipping *self, const char *name)
{
    return *metrics_counter(self->node.metrics, name, "");
}

TEST_WITH(shipping, the_heads_of_evicted_chunks_are_joined)
{
    add_objects(shipping, 12, 5, 20);
    node_run_until(&shipping->node, has_few_files, &shipping->node);
    uint64_t size = size_shown(stream_of(shipping));
    depot_close(&shipping->depot);
    node_stop(&shipping->node);
    node_remove_db(&shipping->node);
    node_start(&shipping->node);
    depot_open(&shipping->depot, &shipping->node);
    ck_assert(shipping_is_away(shipping, 1));
    ck_assert_uint_eq(size_shown(stream_of(shipping)), size);
    check_records(shipping, 1, 61);
}

TEST_WITH(shipping, small_objects_are_joined_and_deleted_a_round_later)
{
    add_objects(shipping, 6, 5, 20);
    check_records(shipping, 1, 31); /* the loader remembers these objects */
    run_round(shipping, 0);
    ck_assert_uint_eq(stock_of(shipping).objects, 7);
    run_round(shipping, 0);
    ck_assert_uint_eq(stock_of(shipping).objects, 1);
    check_records(shipping, 1, 31);
    ck_assert_uint_eq(counted(shipping, "railgun_ship_fetch_errors_total"), 0);
    ship_and_check(shipping);
    ck_assert_uint_eq(counted(shipping, "railgun_ship_reuploads_total"), 0);
}

TEST_WITH(shipping, a_kept_record_does_not_keep_the_removed_ones_of_its_object)
{
    add_objects(shipping, 6, 100, 1000);
    for (uint64_t first = 1; first < 600; first += 100) {
        (void) node_remove(&shipping->node, NODE_STREAM, first, first + 48);
        (void) node_remove(&shipping->node, NODE_STREAM, first + 50, first + 99);
    }
    (void) node_remove(&shipping->node, NODE_STREAM, 250, 250);
    shipping->depot.refuses_puts = true; /* so no head knows of the removals */
    shipping->node.logd->options.clean_after_ms = 0;
    shipper_begin_round(shipping->node.logd->shipper);
    node_run_until(&shipping->node, has_cleaned, shipping->node.logd->shipper);
    ck_assert_uint_eq(counted(shipping, "railgun_ship_rewrite_errors_total"), 0);
    shipping->depot.refuses_puts = false;
    ship_and_check(shipping);
    for (unsigned round = 0; round < 4; round++) {
        run_round(shipping, 0);
        ship_and_check(shipping);
        for (uint64_t offset = 50; offset < 600; offset += offset == 150 ? 200 : 100) {
            check_records(shipping, offset, offset + 1);
        }
    }
    ck_assert_uint_eq(stock_of(shipping).objects, 1);
    ck_assert_uint_lt(stock_of(shipping).raw_bytes, 6000);
    ck_assert_uint_eq(counted(shipping, "railgun_ship_rewrites_total"), 6);
}

static bool has_object(void *ud)
{
    return stock_of(ud).objects != 0;
}

TEST_WITH(shipping, one_large_removed_record_leaves_its_object)
{
    (void) node_publish(&shipping->node, NODE_STREAM, 1, 1, 100000);
    add_chunk(&shipping->node, 100, 20);
    (void) node_remove(&shipping->node, NODE_STREAM, 1, 1);
    ship_and_check(shipping);
    node_run_until(&shipping->node, has_object, shipping); /* a check may end before the upload */
    ship_and_check(shipping);
    ck_assert_uint_gt(stock_of(shipping).raw_bytes, 100000);
    run_round(shipping, 0);
    run_round(shipping, 0);
    ck_assert_uint_lt(stock_of(shipping).raw_bytes, 5000);
}

TEST_WITH(shipping, an_object_shrinks_although_its_packed_batch_becomes_plain)
{
    struct prng lot;
    prng_init(&lot, 1);
    LOCAL_BUF(meta);
    struct answer answer CLOSED_BY(answer_clear) = {0};
    struct sample sample CLOSED_BY(sample_release) = sample_make(&lot, 400, 1000, SAMPLE_MS);
    struct payload *copy = payload_copy(buf_span(&sample.packed));
    struct slice body CLOSED_BY(slice_release) = {copy, payload_span(copy)};
    VIEW_WRITE(&meta, log_publish, .large = true);
    node_ask(&shipping->node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, NODE_STREAM, buf_span(&meta),
             &body, &answer);
    ck_assert_int_eq(answer.status, 0);
    add_chunk(&shipping->node, 1, 20);
    ship_and_check(shipping);
    size_t before = stock_of(shipping).widest->size;
    (void) node_remove(&shipping->node, NODE_STREAM, 100, 302);
    ship_and_check(shipping);
    for (unsigned round = 0; round < 3; round++) {
        run_round(shipping, 0);
    }
    ck_assert_uint_eq(counted(shipping, "railgun_ship_rewrites_total"), 1);
    ck_assert_uint_eq(stock_of(shipping).objects, 1);
    ck_assert_uint_lt(stock_of(shipping).widest->size, before * 2 / 3);
    ship_and_check(shipping);
}

TEST_WITH(shipping, a_damaged_object_replaces_no_others)
{
    add_objects(shipping, 5, 5, 20);
    run_round(shipping, 0);
    struct buf *joined = stock_of(shipping).widest;
    ck_assert_ptr_nonnull(joined);
    joined->data[joined->size - 1] ^= 1;
    for (unsigned round = 0; round < 4; round++) {
        run_round(shipping, 0);
        ship_and_check(shipping);
        check_records(shipping, 1, 26);
    }
    ck_assert_uint_eq(stock_of(shipping).objects, 1);
}

/* Its sources may be deleted at the same time, by somebody who has read it intact. */
TEST_WITH(shipping, a_joined_object_that_is_damaged_on_its_way_stays)
{
    add_objects(shipping, 5, 5, 20);
    run_round(shipping, 0);
    for (unsigned get = 1; get <= 6; get++) {
        shipping->depot.damage_get = get;
        shipper_take_request(shipping->node.logd->shipper, stream_of(shipping), false,
                             CHECK_NEWEST);
        node_run_until(&shipping->node, is_quiet, stream_of(shipping));
        ck_assert_uint_eq(shipping->depot.damage_get, 0);
        ck_assert_uint_eq(stock_of(shipping).objects, 6);
    }
}

TEST_WITH(shipping, a_leader_does_not_miss_the_head_of_its_earlier_term)
{
    add_objects(shipping, 1, 5, 20);
    for (unsigned is_earlier = 0; is_earlier < 2; is_earlier++) {
        unsigned puts = shipping->depot.puts;
        while (shipping->depot.objects[0].name[0] == 'h') {
            depot_drop(&shipping->depot, 0);
        }
        stream_of(shipping)->ship.head_term -= is_earlier;
        run_round(shipping, DAY_MS);
        ck_assert_uint_eq(shipping->depot.puts, puts + !is_earlier);
    }
}

static bool has_expired(void *ud)
{
    return ((const struct stream *) ud)->first_offset != 1;
}

TEST_WITH(shipping, evicted_records_expire_before_the_rest_of_their_block)
{
    const uint64_t hour_us = UINT64_C(3600000000);
    static struct timesource_manual hands;
    static struct timesource time;
    hands = (struct timesource_manual){.monotonic_us = hour_us,
                                       .real_us = timesource_real_us(timesource_system())};
    time = timesource_manual_make(&hands);
    shipping->node.options.time = &time;
    shipping->node.options.retention_ms = 5;
    shipping_restart(shipping);
    struct stream *stream = stream_of(shipping);
    struct logd *logd = shipping->node.logd;
    (void) node_publish(&shipping->node, NODE_STREAM, 1, 5, 20);
    hands.monotonic_us += 2 * hour_us;
    hands.real_us += 2 * hour_us;
    add_objects(shipping, 2, 5, 20);
    ck_assert(shipping_is_away(shipping, 1));
    forget_caches(stream);
    retention_configure(logd->retention, stream,
                        &(struct retention_limits){.max_age_ms = hour_us / 1000});
    node_run_until(&shipping->node, has_expired, stream);
    ck_assert_uint_eq(stream->first_offset, 6);
}

TEST_WITH(shipping, no_record_is_lost_wherever_rewriting_is_interrupted)
{
    add_objects(shipping, 8, 5, 20);
    for (unsigned request = 1; stock_of(shipping).objects > 1; request++) {
        ck_assert_uint_lt(request, 100);
        shipping->depot.fail_any = stock_of(shipping).objects == 8 ? request : request % 16 + 1;
        run_round(shipping, 0);
        shipping->depot.fail_any = 0;
        check_records(shipping, 1, 41);
    }
}

static bool can_read(void *ud)
{
    struct cold_run run;
    return stream_read_run(ud, 1, &run) == 0;
}

/* As in an old copy of the disk, which may go on with other records. */
TEST_WITH(shipping, a_joined_object_gives_no_records_beyond_its_mark)
{
    struct stream *stream = stream_of(shipping);
    struct cold_run run;
    add_objects(shipping, 5, 5, 20);
    run_round(shipping, 0);
    run_round(shipping, 0);
    stream->ship.after_ms = UINT64_MAX;
    stream->shipped.end = 11;
    forget_caches(stream);
    node_run_until(&shipping->node, can_read, stream);
    ck_assert_int_eq(stream_read_run(stream, 1, &run), 0);
    ck_assert_uint_eq(run.items[run.count - 1].base + run.items[run.count - 1].count, 11);
    stream->shipped.end = 26;
}

static bool has_begun_round(void *ud)
{
    return shipper_round_ms(ud) != 0;
}

TEST_WITH(shipping, a_restart_does_not_postpone_the_daily_round)
{
    run_round(shipping, DAY_MS);
    int dir_fd = shipping->node.logd->dir_fd;
    uint64_t time_us = moment_read(dir_fd, "store-round");
    ck_assert(moment_write(dir_fd, "store-round", time_us - (uint64_t) DAY_MS * 1000));
    shipping_restart(shipping);
    node_run_until(&shipping->node, has_begun_round, shipping->node.logd->shipper);
}

static bool has_one_more_object(void *ud)
{
    return stock_of(ud).objects != 4;
}

TEST_WITH(shipping, a_cleaning_that_an_outage_has_interrupted_is_repeated)
{
    add_objects(shipping, 4, 5, 20);
    shipping->node.logd->options.clean_after_ms = 0;
    shipper_begin_round(shipping->node.logd->shipper);
    shipper_turn(shipping->node.logd->shipper);
    depot_close(&shipping->depot);
    depot_open(&shipping->depot, &shipping->node);
    node_run_until(&shipping->node, has_one_more_object, shipping);
}

/* --- a stream that is set back --- */

/* The first object is written again without the records 11 to 90; the second round deletes the
 * original. Then the stream keeps these records again. */
static void undo_removal(struct shipping *self, unsigned rounds, bool is_evicted)
{
    struct stream *stream = stream_of(self);
    stream->logd->options.local_bytes = is_evicted ? 1 : 1 << 30;
    for (unsigned i = 0; i < 2; i++) {
        add_chunk(&self->node, 100, 1000);
        ship_and_check(self);
    }
    if (is_evicted) {
        shipping_wait(self, 101);
    }
    stream->logd->options.seals = false; /* the disk gets no blanks */
    offset_set_add(&stream->removal.removed, 11, 90);
    stream->ship.has_new_groups = true;
    ship_and_check(self);
    for (unsigned round = 0; round < rounds; round++) {
        run_round(self, 0);
    }
    ck_assert_uint_eq(counted(self, "railgun_ship_rewrites_total"), 1);
    offset_set_release(&stream->removal.removed);
}

static bool has_sought_blanks(void *ud)
{
    const struct stream *stream = stream_of(ud);
    return stream->ship.checked_repairs == stream->repairs && !stream->ship.is_checking &&
           stock_of(ud).objects == 2;
}

static void repair(struct shipping *self)
{
    stream_of(self)->repairs++;
    node_run_until(&self->node, has_sought_blanks, self);
}

TEST_WITH(shipping, a_blank_in_the_store_lets_no_kept_record_leave_the_disk)
{
    undo_removal(shipping, 2, false);
    shipping->node.logd->options.local_bytes = 1;
    shipping_wait(shipping, 101);
    check_records(shipping, 1, 201);
}

TEST_WITH(shipping, a_hollow_object_is_replaced_after_a_repair)
{
    undo_removal(shipping, 2, false);
    repair(shipping);
    ck_assert_ptr_null(stream_of(shipping)->ship.missing);
    ck_assert_uint_gt(stock_of(shipping).raw_bytes, 200000);
    shipping_restart(shipping);
    ck_assert_uint_eq(stream_of(shipping)->ship.checked_repairs, 1);
}

TEST_WITH(shipping, a_hollow_object_neither_hides_nor_replaces_its_original)
{
    undo_removal(shipping, 1, true);
    check_records(shipping, 1, 201);
    run_round(shipping, 0);
    repair(shipping);
    ck_assert_ptr_null(stream_of(shipping)->ship.missing);
    check_records(shipping, 1, 201);
}

TEST_WITH(shipping, only_the_blanks_of_a_hollow_object_are_lost)
{
    undo_removal(shipping, 2, true);
    repair(shipping);
    ck_assert_uint_eq(ranges_total(stream_of(shipping)->ship.missing), 80);
    check_records(shipping, 1, 11);
    check_records(shipping, 91, 201);
}

TEST_WITH(shipping, a_repaired_stream_without_a_key_is_uploaded_despite_an_earlier_head)
{
    add_chunk(&shipping->node, 5, 20);
    ship_and_check(shipping);
    shipped_release(&stream_of(shipping)->shipped);
    stream_of(shipping)->ship.head_index = 0;
    stream_of(shipping)->repairs++;
    ship_and_check(shipping);
    ck_assert_uint_eq(stream_of(shipping)->shipped.end, 6);
}
