/* Searches by timestamp, compared with a list of all timestamps. */
#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/stream/peaks.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

enum { RECORDS_MAX = 4000, BATCH_RECORDS = 20, RECORD_BYTES = 1000 };

static uint64_t times[RECORDS_MAX + 1]; /* by offset */

/* Timestamps rise by 10 for each record; some are far ahead or behind. */
static void publish(struct node *node, struct prng *prng, unsigned batches)
{
    static const uint8_t payload[RECORD_BYTES];
    for (; batches > 0; batches--) {
        struct buf batch CLOSED_BY(buf_release) = {0};
        struct answer answer CLOSED_BY(answer_clear);
        uint64_t offset = node_stream(node, NODE_STREAM)->next_offset;
        for (unsigned i = 0; i < BATCH_RECORDS; i++, offset++) {
            struct buf extras CLOSED_BY(buf_release) = {0};
            times[offset] =
                prng_below(prng, 200) != 0 ? offset * 10 : prng_below(prng, offset * 12);
            pb_append_varint(&extras, RECORD__EVENT_MS, times[offset]);
            batch_append(&batch, span_make(payload, sizeof(payload)), (struct span){0},
                         (struct span){0}, buf_span(&extras));
        }
        struct payload *copy = payload_copy(buf_span(&batch));
        struct slice body = {copy, payload_span(copy)};
        node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, NODE_STREAM, (struct span){0}, &body,
                 &answer);
        slice_release(&body);
        ck_assert_int_eq(answer.status, 0);
    }
}

/* Returns the offset that is found; 0: none. */
static uint64_t search(struct node *node, uint64_t wanted_ms)
{
    struct buf read CLOSED_BY(buf_release) = {0};
    bool is_highest = wanted_ms == PEAKS_HIGHEST;
    pb_append_varint(&read, is_highest ? READ__HIGHEST : READ__REACHES_MS,
                     is_highest ? 1 : wanted_ms);
    for (unsigned step = 0; step < RECORDS_MAX; step++) {
        struct answer answer CLOSED_BY(answer_clear);
        node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_READ, NODE_STREAM, buf_span(&read), NULL,
                 &answer);
        struct span meta = buf_span(&answer.meta);
        ck_assert_int_eq(answer.status, 0);
        if (meta_number(meta, READ_OK__NEXT_OFFSET) == meta_number(meta, READ_OK__END_OFFSET)) {
            return meta_number(meta, READ_OK__COUNT) * meta_number(meta, READ_OK__BASE_OFFSET);
        }
    }
    ck_abort_msg("the search does not end");
}

static void check_one(struct node *node, uint64_t wanted_ms)
{
    const struct stream *stream = node_stream(node, NODE_STREAM);
    uint64_t best = 0;
    for (uint64_t at = stream->next_offset - 1; at >= stream->first_offset; at--) {
        best = times[at] >= (wanted_ms == PEAKS_HIGHEST ? times[best] : wanted_ms) ? at : best;
    }
    ck_assert_uint_eq(search(node, wanted_ms), best);
}

static void check(struct node *node, struct prng *prng)
{
    for (unsigned i = 0; i < 6; i++) {
        uint64_t end = node_stream(node, NODE_STREAM)->next_offset;
        check_one(node, prng_below(prng, 3) == 0 ? PEAKS_HIGHEST : prng_below(prng, end * 12));
    }
}

/* How many records does a search read? */
static uint64_t cost_of(struct node *node, uint64_t wanted_ms)
{
    uint64_t before = *node->logd->count.scanned;
    check_one(node, wanted_ms);
    return *node->logd->count.scanned - before;
}

TEST_WITH(node, a_search_by_timestamp_is_exact_after_purges_restarts_and_lost_peaks)
{
    struct prng prng;
    prng_init(&prng, 38);
    for (unsigned round = 0; round < 20; round++) {
        publish(node, &prng, 10);
        struct stream *stream = node_stream(node, NODE_STREAM);
        if (round % 4 == 0) {
            node_purge(node, NODE_STREAM, stream->first_offset + prng_below(&prng, 150));
        } else if (round % 4 == 1) {
            peaks_destroy(&stream->peaks); /* as with records of an earlier release */
        } else if (round % 4 == 2) {
            node_stop(node);
            node_start(node);
        }
        check(node, &prng);
    }
    node_purge_all(node, NODE_STREAM);
    check(node, &prng);
}

TEST_WITH(node, a_search_reads_records_without_a_peak_only_once_also_after_a_restart)
{
    struct prng prng;
    prng_init(&prng, 38);
    publish(node, &prng, RECORDS_MAX / BATCH_RECORDS);
    ck_assert_uint_eq(cost_of(node, INT64_MAX), 0);
    ck_assert_uint_lt(cost_of(node, PEAKS_HIGHEST), RECORDS_MAX / 4);
    peaks_destroy(&node_stream(node, NODE_STREAM)->peaks);
    ck_assert_uint_eq(cost_of(node, INT64_MAX), RECORDS_MAX);
    node_stop(node);
    node_start(node);
    ck_assert_uint_eq(cost_of(node, INT64_MAX), 0);
    ck_assert_uint_lt(cost_of(node, (uint64_t) RECORDS_MAX * 9), RECORDS_MAX / 2);
}

TEST_WITH(shipping, timestamps_are_found_among_records_that_only_the_store_has)
{
    struct node *node = &shipping->node;
    struct prng prng;
    prng_init(&prng, 38);
    publish(node, &prng, 2);
    (void) shipping_fill(shipping); /* these count with the time when they were stored */
    ck_assert(shipping_is_away(shipping, 30));
    for (unsigned has_peaks = 0; has_peaks < 2; has_peaks++) {
        ck_assert_uint_eq(search(node, times[30]), 30);
        ck_assert_uint_eq(search(node, 1000000), 2 * BATCH_RECORDS + 1);
        ck_assert_uint_eq(search(node, INT64_MAX), 0);
        peaks_destroy(&node_stream(node, NODE_STREAM)->peaks);
    }
}

TEST_WITH(node, a_search_by_timestamp_passes_over_damaged_records)
{
    struct prng prng;
    prng_init(&prng, 38);
    publish(node, &prng, 3);
    node_stop(node);
    node_start(node);
    stream_mark_corrupt(node_stream(node, NODE_STREAM), BATCH_RECORDS + 1, 2 * BATCH_RECORDS);
    ck_assert_uint_eq(search(node, times[30]), 2 * BATCH_RECORDS + 1);
}
