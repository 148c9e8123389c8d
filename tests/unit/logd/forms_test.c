/* The result never depends on the form: two streams get the same records, one of them mostly in
 * packed batches. Both then go through the same steps, and are read in every way. */
#include "common/wire/client.pb-c.h"
#include "logd/stream/peaks.h"
#include "logd/readers/verify.h"
#include "logd/records/unpacked.h"
#include "logd/recovery/seal.h"
#include "logd/stream/pick.h"
#include "logd/stream/retention.h"
#include "logd/stream/single_read.h"
#include "tests/unit/common/packed/sample.h"
#include "tests/unit/logd/node_lib.h"

enum { PLAIN = NODE_STREAM, PACKED, STEPS = 120, ALL_CODECS = 0x1f };

struct twins {
    struct node node;
    struct prng lot;
    struct timesource_manual hands;
    struct timesource time;
    uint64_t event_ms;
    uint64_t number;       /* of the last publish */
    uint64_t transaction;  /* odd while it is open */
    uint64_t packed_reads; /* batches that came packed */
};

static struct stream *stream_of(struct twins *self, uint64_t group)
{
    return node_stream(&self->node, group);
}

static uint64_t draw(struct twins *self, uint64_t bound)
{
    return prng_below(&self->lot, bound);
}

static uint64_t draw_offset(struct twins *self)
{
    const struct stream *stream = stream_of(self, PLAIN);
    return stream->first_offset + draw(self, stream->next_offset - stream->first_offset);
}

static bool knows_store(void *ud)
{
    const struct node *node = ud;
    return node->logd->lacks_store;
}

static void start(struct twins *self)
{
    node_start(&self->node);
    node_run_until(&self->node, knows_store, &self->node);
}

static void twins_begin(struct twins *self)
{
    *self = (struct twins){.hands.real_us = UINT64_C(1700000000000000), .event_ms = SAMPLE_MS};
    self->time = timesource_manual_make(&self->hands);
    prng_init(&self->lot, test_seed());
    node_init(&self->node);
    node_seal_early(&self->node.options);
    self->node.options.time = &self->time;
    self->node.options.tail_bytes = 256 << 10;
    catalog_stream_append(&self->node.changes, PACKED, 1, (struct span){0});
    start(self);
}

static void twins_end(struct twins *self)
{
    node_end(&self->node);
}

/* --- steps --- */

static int send_batch(struct node *node, uint64_t group, const struct buf *batch,
                      struct log_publish_view ask)
{
    LOCAL_BUF(meta);
    struct answer answer CLOSED_BY(answer_clear) = {0};
    struct payload *copy = payload_copy(buf_span(batch));
    struct slice body CLOSED_BY(slice_release) = {copy, payload_span(copy)};
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, group, log_publish_view_write(&meta, &ask),
             &body, &answer);
    int status = answer.status;
    return status;
}

static void publish(struct twins *self, uint64_t count, bool is_packed)
{
    self->event_ms += SAMPLE_MS / 2;
    struct sample sample CLOSED_BY(sample_release) =
        sample_make(&self->lot, count, draw(self, 2) == 0 ? 30 : 1000, self->event_ms);
    struct log_publish_view ask = {
        .large = true, .producer = draw(self, 2), .number = ++self->number};
    ask.transactional = ask.producer != 0 && self->transaction % 2 != 0;
    ask.producer *= ask.transactional ? 1 : 2; /* producer 1 writes only in transactions */
    for (uint64_t group = PLAIN; group <= PACKED; group++) {
        const struct buf *batch = group == PACKED && is_packed ? &sample.packed : &sample.plain;
        ck_assert_int_eq(send_batch(&self->node, group, batch, ask), 0);
    }
    if (ask.producer != 0) { /* a repeat is not stored, in whatever form it comes */
        ck_assert_int_eq(send_batch(&self->node, PLAIN, &sample.packed, ask), 0);
    }
}

static void transact(struct twins *self)
{
    enum { OPEN = 1, COMMIT };
    LOCAL_BUF(meta);
    struct transaction_view is = {.producer = 1, .number = self->transaction / 2 + 1};
    uint32_t op = self->transaction++ % 2 == 0 ? OPEN : COMMIT + (uint32_t) draw(self, 2);
    VIEW_WRITE(&meta, transact, .op = op, .transaction_view = &is);
    for (uint64_t group = PLAIN; group <= PACKED; group++) {
        struct answer answer CLOSED_BY(answer_clear) = {0};
        node_ask(&self->node, RAILGUN__BUS_TYPE__BUS_LOG_TRANSACT, group, buf_span(&meta), NULL,
                 &answer);
        ck_assert_int_eq(answer.status, 0);
    }
}

static bool is_sealed(void *ud)
{
    const struct stream *stream = ud;
    return stream->extents.first_offset >= stream->next_offset;
}

static void seal(struct twins *self)
{
    for (uint64_t group = PLAIN; group <= PACKED; group++) {
        struct stream *stream = stream_of(self, group);
        stream->ship.upto = stream->next_offset;
        sealer_look(self->node.logd->sealer);
        node_run_until(&self->node, is_sealed, stream);
    }
}

static void step(struct twins *self)
{
    uint64_t kind = draw(self, 16);
    uint64_t first = stream_of(self, PLAIN)->first_offset;
    uint64_t offset = draw_offset(self);
    if (kind < 2 || (kind < 6 && self->transaction % 2 != 0)) {
        transact(self);
    } else if (kind < 4) {
        uint64_t last = offset + draw(self, kind == 2 ? 2 : 200);
        last = min_u64(last, stream_of(self, PLAIN)->next_offset - 1);
        ck_assert_uint_eq(node_remove(&self->node, PLAIN, offset, last),
                          node_remove(&self->node, PACKED, offset, last));
    } else if (kind == 4) {
        for (uint64_t group = PLAIN; group <= PACKED; group++) {
            node_purge(&self->node, group, first + (offset - first) / 2);
        }
    } else if (kind == 5) {
        seal(self);
    } else if (kind == 6) {
        node_close(&self->node);
        if (draw(self, 2) == 0) {
            node_remove_db(&self->node);
        }
        start(self);
    }
    publish(self, 1 + draw(self, kind % 2 == 0 ? 10 : 200), draw(self, 4) != 0);
}

/* --- ways of reading: each appends what it has seen --- */

static void note_page(struct twins *self, const struct read_view *ask, const struct answer *answer,
                      struct buf *seen)
{
    struct read_ok_view page = read_ok_view(buf_span(&answer->meta));
    struct batch_record record;
    struct packed_summary summary;
    LOCAL_BUF(plain);
    LOCAL_BUF(room);
    unsigned parts = 0;
    for (struct span rest = answer->body.bytes, at = rest; rest.size != 0; at = rest, parts++) {
        if (packed_take(&rest, &summary)) {
            ck_assert((ask->packed_codecs >> summary.codec & 1) != 0 && page.skips.count == 0);
            ck_assert_int_eq(packed_unpack(span_make(at.data, at.size - rest.size), &room, &plain),
                             0);
            self->packed_reads++;
        } else {
            ck_assert_int_eq(batch_next(&rest, &record), 1);
            pb_append_bytes(&plain, RECORD_BATCH__RECORDS, record.raw);
        }
    }
    ck_assert(parts <= 1 || answer->body.bytes.size <= ask->max_bytes + 2000);
    ck_assert_uint_le(page.count, ask->max_records);
    struct span rest = buf_span(&plain);
    for (uint64_t i = 0, offset = page.base_offset, skip = 0; i < page.count; i++) {
        offset += page.skips.count != 0 && view_next_number(&page.skips, &skip) ? skip : 0;
        ck_assert_int_eq(batch_next(&rest, &record), 1);
        pb_append_varint(seen, 1, offset++);
        pb_append_bytes(seen, 2, record.raw);
    }
    ck_assert_uint_eq(rest.size, 0);
}

static void read_from(struct twins *self, uint64_t group, struct read_view ask, uint64_t offset,
                      struct buf *seen)
{
    uint64_t matches = 0;
    for (uint64_t end = UINT64_MAX; offset < end;) {
        LOCAL_BUF(meta);
        struct answer answer CLOSED_BY(answer_clear) = {0};
        VIEW_WRITE(&meta, read, WITH_MESSAGE(start, start, .offset = offset));
        (void) read_view_write(&meta, &ask);
        node_ask(&self->node, RAILGUN__BUS_TYPE__BUS_LOG_READ, group, buf_span(&meta), NULL,
                 &answer);
        ck_assert_int_eq(answer.status, 0);
        note_page(self, &ask, &answer, seen);
        struct read_ok_view page = read_ok_view(buf_span(&answer.meta));
        offset = page.next_offset;
        end = page.end_offset;
        matches += page.matches;
    }
    pb_append_varint(seen, 3, matches);
}

static struct read_view draw_read(struct twins *self)
{
    uint64_t kind = draw(self, 12);
    struct read_view ask = {.max_records = 20 + (uint32_t) draw(self, 500)};
    ask.max_bytes = UINT64_C(8192) << draw(self, 7);
    ask.takes_skips = draw(self, 2) == 0;
    ask.packed_codecs = draw(self, 4) != 0 ? (uint32_t) draw(self, ALL_CODECS + 1) : 0;
    ask.key = span_of(kind < 2 ? "k.c" : "");
    ask.last_per_key = kind == 1 || kind == 2;
    ask.filter = span_of(kind == 3 || kind == 4 ? "*.d" : "");
    ask.count_matches = kind == 4;
    ask.reaches_ms = kind == 5 ? self->event_ms - draw(self, self->event_ms / 2) : 0;
    ask.highest = kind == 6;
    ask.uncommitted = kind == 7;
    return ask;
}

/* As groups, dead letters and compaction read. */
static void read_inside(struct stream *stream, uint64_t offset, struct buf *seen)
{
    struct stream_page page;
    uint64_t last;
    offset = offset_set_skip(removal_hidden(stream), offset);
    ck_assert_int_eq(single_read(stream, offset, &page, &last), 0);
    buf_append(seen, page.batch.bytes);
    stream_page_release(&page);
    while ((offset = offset_set_skip(removal_hidden(stream), offset)) < stream->next_offset) {
        ck_assert_int_eq(stream_scan(stream, offset, 300, 50000, &page, &last), 0);
        for (struct page_walk walk = page_walk_begin(&page); page_walk_next(&walk);) {
            pb_append_varint(seen, 1, walk.offset);
            pb_append_varint(seen, 4, walk.ts_us);
            buf_append(seen, walk.bytes);
        }
        offset += page.count;
        stream_page_release(&page);
    }
}

static bool is_counted(void *ud)
{
    uint64_t size;
    return size_count(ud, &size);
}

static void note_sizes(struct twins *self, struct stream *stream, struct buf *seen)
{
    node_run_until(&self->node, is_counted, stream);
    pb_append_varint(seen, 5, size_shown(stream));
    pb_append_varint(seen, 6, stream->next_offset);
}

/* Like `stream verify`, it asks again if the parts end at different offsets. */
static void compare_checksums(struct twins *self, uint64_t offset)
{
    struct verify_part plain;
    struct verify_part packed = {.next = UINT64_MAX};
    do {
        ck_assert_int_eq(verify_read(stream_of(self, PLAIN), offset, packed.next, &plain), 0);
        ck_assert_int_eq(verify_read(stream_of(self, PACKED), offset, plain.next, &packed), 0);
        ck_assert(!plain.is_damaged && !packed.is_damaged);
    } while (plain.next != packed.next);
    ck_assert(plain.checksum == packed.checksum && plain.next > offset);
}

TEST_WITHIN(forms_give_the_same_results, 120)
{
    struct twins both CLOSED_BY(twins_end);
    struct twins *twins = &both;
    twins_begin(twins);
    publish(twins, 100, true);
    for (unsigned i = 0; i < STEPS; i++) {
        step(twins);
        struct read_view ask = draw_read(twins);
        uint64_t offset = draw_offset(twins);
        LOCAL_BUF(plain);
        LOCAL_BUF(packed);
        for (uint64_t group = PLAIN; group <= PACKED; group++) {
            struct buf *seen = group == PLAIN ? &plain : &packed;
            read_from(twins, group, ask, offset, seen);
            read_inside(stream_of(twins, group), offset, seen);
            note_sizes(twins, stream_of(twins, group), seen);
        }
        ck_assert_msg(span_equal(buf_span(&plain), buf_span(&packed)), "step %u", i);
        compare_checksums(twins, offset);
    }
    ck_assert_uint_gt(twins->packed_reads, 0);
}

static bool is_within_limit(void *ud)
{
    return is_counted(ud) && size_shown(ud) <= 30000;
}

TEST_WITH(twins, forms_keep_the_same_records_within_max_bytes)
{
    for (unsigned i = 0; i < 20; i++) {
        publish(twins, 200, true);
    }
    for (uint64_t group = PLAIN; group <= PACKED; group++) {
        struct stream *stream = stream_of(twins, group);
        retention_configure(twins->node.logd->retention, stream,
                            &(struct retention_limits){.max_bytes = 30000});
        node_run_until(&twins->node, is_within_limit, stream);
        ck_assert(stream->first_offset > 1 &&
                  stream->first_offset == stream_of(twins, PLAIN)->first_offset);
    }
}

/* --- the work --- */

static uint64_t take_unpackings(struct twins *self)
{
    struct logd *logd = self->node.logd;
    uint64_t count = *logd->count.unpacked;
    *logd->count.unpacked = 0;
    unpacked_drop(logd->unpacked, PACKED);
    return count;
}

TEST_WITH(twins, forms_are_unpacked_only_for_those_who_need_records_and_only_once)
{
    enum { BATCHES = 8, RECORDS = 300 };
    struct read_view ask = {
        .max_records = 10000, .max_bytes = 1 << 20, .packed_codecs = ALL_CODECS};
    struct stream *stream = stream_of(twins, PACKED);
    LOCAL_BUF(seen);
    for (unsigned i = 0; i < BATCHES; i++) {
        publish(twins, RECORDS, true);
    }
    (void) take_unpackings(twins); /* for the keys */
    seal(twins);
    read_from(twins, PACKED, ask, 1, &seen);
    stream_read_last_id(stream, &seen);
    ck_assert(twins->packed_reads == BATCHES && take_unpackings(twins) == 0);

    peaks_destroy(&stream->peaks);
    ask.highest = true;
    read_from(twins, PACKED, ask, 1, &seen);
    ck_assert_uint_eq(take_unpackings(twins), 1);

    for (uint64_t i = 0; i < (uint64_t) BATCHES * RECORDS; i++) { /* one reader in each batch */
        struct stream_page page;
        uint64_t last;
        ck_assert_int_eq(
            stream_read(stream, 1 + i % BATCHES * RECORDS + i / BATCHES, 1, 1, &page, &last), 0);
        stream_page_release(&page);
    }
    ck_assert_uint_eq(take_unpackings(twins), BATCHES);
}

TEST_WITH(node, only_the_gateway_may_send_packed_batches)
{
    struct prng lot;
    prng_init(&lot, test_seed());
    struct sample sample CLOSED_BY(sample_release) = sample_make(&lot, 10, 100, SAMPLE_MS);
    struct log_publish_view ask = {0};
    ck_assert_int_eq(send_batch(node, PLAIN, &sample.packed, ask), ERR_PROTOCOL);
    ask.large = true;
    ck_assert_int_eq(send_batch(node, PLAIN, &sample.packed, ask), 0);
}

TEST_WITH(twins, forms_have_the_same_limit_and_damage_stays_in_its_batch)
{
    struct sample large CLOSED_BY(sample_release) = sample_make(&twins->lot, 1100, 1000, SAMPLE_MS);
    struct sample bad CLOSED_BY(sample_release) = sample_make(&twins->lot, 10, 1000, SAMPLE_MS);
    struct log_publish_view ask = {.large = true};
    struct stream_page page;
    uint64_t last;
    ck_assert_int_eq(send_batch(&twins->node, PLAIN, &large.plain, ask), ERR_TOO_LARGE);
    ck_assert_int_eq(send_batch(&twins->node, PACKED, &large.packed, ask), ERR_TOO_LARGE);
    memset(bad.packed.data + 64, 0xff, bad.packed.size - 64);
    ck_assert_int_eq(send_batch(&twins->node, PACKED, &bad.packed, ask), 0);
    publish(twins, 1, true);
    ck_assert_int_eq(stream_read(stream_of(twins, PACKED), 1, 1, 1, &page, &last), ERR_CORRUPT);
    ck_assert_uint_eq(last, 10);
    ck_assert_int_eq(stream_read(stream_of(twins, PACKED), 11, 1, 1, &page, &last), 0);
    stream_page_release(&page);
}
