/* The size of a stream, compared with a model: the list of the sizes of its kept records. */
#include "common/base/rand.h"
#include "common/wire/batch.h"
#include "common/wire/record_size.h"
#include "logd/chunk/chunks.h"
#include "logd/recovery/seal.h"
#include "logd/stream/retention.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/shipping.h"

enum { STEPS = 250, BATCH_RECORDS = 60, CONTENT_BYTES = 6000 };

struct model {
    struct node node;
    struct stream *stream;
    struct prng lot;
    uint64_t first;
    uint64_t next;
    uint64_t sizes[STEPS * BATCH_RECORDS + 1]; /* by offset; 0 if the record is removed */
    uint64_t counted;
};

static bool knows_store(void *ud)
{
    const struct node *node = ud;
    return node->logd->lacks_store;
}

static void start(struct model *self)
{
    node_start(&self->node);
    node_run_until(&self->node, knows_store, &self->node);
    self->stream = node_stream(&self->node, NODE_STREAM);
}

static void model_begin(struct model *self)
{
    *self = (struct model){.first = 1, .next = 1};
    prng_init(&self->lot, test_seed());
    node_init(&self->node);
    node_seal_early(&self->node.options);
    start(self);
}

static void model_end(struct model *self)
{
    node_end(&self->node);
}

static uint64_t model_size(const struct model *self)
{
    uint64_t size = 0;
    for (uint64_t offset = self->first; offset < self->next; offset++) {
        size += self->sizes[offset];
    }
    return size;
}

static void send_batch(struct model *self, struct span batch, bool is_gateway)
{
    LOCAL_BUF(meta);
    struct answer answer CLOSED_BY(answer_clear) = {0};
    struct payload *copy = payload_copy(batch);
    struct slice body CLOSED_BY(slice_release) = {copy, payload_span(copy)};
    VIEW_WRITE(&meta, log_publish, .large = is_gateway);
    node_ask(&self->node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, NODE_STREAM, buf_span(&meta), &body,
             &answer);
    ck_assert_int_eq(answer.status, 0);
}

static void publish(struct model *self)
{
    static const uint8_t zeros[CONTENT_BYTES];
    struct prng *lot = &self->lot;
    bool is_gateway = prng_below(lot, 2) == 0;
    LOCAL_BUF(batch);
    for (uint64_t left = 1 + prng_below(lot, BATCH_RECORDS); left != 0; left--) {
        LOCAL_BUF(extras);
        struct span payload = span_make(zeros, prng_below(lot, left % 2 ? CONTENT_BYTES : 3));
        struct span key = span_make(zeros, prng_below(lot, 3));
        uint64_t size = payload.size + key.size;
        if (prng_below(lot, 3) == 0) {
            batch_header_append(&extras, span_of("name"), span_of("value"));
            size += 9;
        }
        size = max_u64(size, 1);
        if (prng_below(lot, 3) == 0) {
            uint64_t claimed = prng_below(lot, 40);
            pb_append_varint(&extras, RECORD__SIZE, claimed);
            size = is_gateway ? min_u64(size, claimed) : size;
        }
        batch_append(&batch, payload, span_of(""), key, buf_span(&extras));
        self->sizes[self->next++] = size;
    }
    send_batch(self, buf_span(&batch), is_gateway);
}

static void remove_some(struct model *self)
{
    uint64_t first = self->first + prng_below(&self->lot, self->next - self->first);
    uint64_t end = min_u64(first + 1 + prng_below(&self->lot, first % 2 ? 3 : 150), self->next);
    (void) node_remove(&self->node, NODE_STREAM, first, end - 1);
    memset(&self->sizes[first], 0, (end - first) * sizeof(*self->sizes));
}

static bool is_sealed(void *ud)
{
    const struct stream *stream = ud;
    return stream->extents.first_offset == stream->next_offset;
}

static void seal(struct model *self)
{
    self->stream->ship.upto = self->stream->next_offset;
    sealer_look(self->node.logd->sealer);
    node_run_until(&self->node, is_sealed, self->stream);
}

static void restart(struct model *self)
{
    uint64_t how = prng_below(&self->lot, 3);
    (how == 0 ? node_stop : node_close)(&self->node);
    if (how == 2) {
        node_remove_db(&self->node);
    }
    start(self);
}

static bool is_trimmed(void *ud)
{
    const struct model *self = ud;
    return self->stream->first_offset >= self->first;
}

static void limit(struct model *self)
{
    struct retention *retention = self->node.logd->retention;
    uint64_t size = model_size(self);
    uint64_t max_bytes = size + 1 - prng_below(&self->lot, size / 8 + 1);
    while (size > max_bytes && self->first + 1 < self->next) {
        size -= self->sizes[self->first++];
    }
    retention_configure(retention, self->stream,
                        &(struct retention_limits){.max_bytes = max_bytes});
    node_run_until(&self->node, is_trimmed, self);
    retention_forget(retention, self->stream);
    ck_assert_uint_eq(removal_kept(self->stream, 0, self->first), 0);
    self->first = self->stream->first_offset;
    ck_assert_uint_eq(model_size(self), size);
}

static bool is_counted(void *ud)
{
    struct model *self = ud;
    bool is_done = size_count(self->stream, &self->counted);
    ck_assert_uint_le(self->counted, model_size(self));
    return is_done;
}

static void take_step(struct model *self)
{
    uint64_t choice = self->first < self->next ? prng_below(&self->lot, 24) : UINT64_MAX;
    if (choice < 4) {
        remove_some(self);
    } else if (choice == 4) {
        self->first = min_u64(self->first + 1 + prng_below(&self->lot, 50), self->next);
        node_purge(&self->node, NODE_STREAM, self->first);
    } else if (choice < 7) {
        seal(self);
    } else if (choice == 7) {
        restart(self);
    } else if (choice < 10) {
        limit(self);
    } else {
        publish(self);
    }
}

TEST_WITHIN(the_size_and_the_cut_of_max_bytes_are_those_of_the_model, 120)
{
    struct model model CLOSED_BY(model_end);
    model_begin(&model);
    for (unsigned step = 0; step < STEPS; step++) {
        take_step(&model);
        ck_assert_uint_ge(size_at_most(model.stream), model_size(&model));
        ck_assert(sums_invariant(&model.stream->size.sums));
        if (prng_below(&model.lot, 4) == 0) { /* otherwise the next step meets uncounted runs */
            node_run_until(&model.node, is_counted, &model);
            ck_assert_uint_eq(model.counted, model_size(&model));
            ck_assert_uint_eq(size_for_quota(model.stream), model.counted);
        }
    }
}

TEST_WITH(model, the_size_is_known_after_a_restart_without_reading)
{
    publish(model);
    node_stop(&model->node);
    start(model);
    ck_assert_uint_eq(size_at_most(model->stream), model_size(model));
}

/* Chunks of version 0.3.0 may be counted like that, and be rewritten afterwards. */
TEST_WITH(model, a_run_that_was_counted_in_encoded_bytes_loses_no_record_for_that)
{
    struct sums old CLOSED_BY(sums_release) = {0};
    LOCAL_BUF(saved);
    while (model->next < 200) {
        publish(model);
    }
    struct sum run = {.first = 1, .end = model->next, .records = model->next - 1};
    run.size = model_size(model) * 3 / 2;
    sums_append(&old, run, removal_hidden(model->stream));
    sums_write(&old, &saved);
    size_load(model->stream, buf_span(&saved));
    limit(model);
}

TEST_WITH(model, a_record_that_a_former_leader_has_only_hidden_has_its_size_again)
{
    publish(model);
    publish(model);
    removal_hide(model->stream, 1, model->next - 2);
    ck_assert_uint_eq(size_shown(model->stream), model->sizes[model->next - 1]);
    removal_follow(model->stream);
    ck_assert_uint_eq(size_shown(model->stream), model_size(model));
}

TEST_WITH(model, a_false_size_does_not_hide_the_disk_from_the_quota)
{
    static uint8_t noise[200000];
    for (unsigned i = 0; i < 15; i++) {
        LOCAL_BUF(batch);
        LOCAL_BUF(sized);
        entropy_fill(noise, sizeof(noise));
        batch_append(&batch, span_make(noise, sizeof(noise)), span_of(""), span_of(""),
                     span_of(""));
        record_sizes_share(buf_span(&batch), 0, &sized);
        send_batch(model, buf_span(&sized), true);
    }
    seal(model);
    ck_assert_uint_eq(size_shown(model->stream), 0);
    ck_assert_uint_gt(size_for_quota(model->stream), 400000);
}

/* The last record stays on the disk. The head of its evicted chunk then gives only an estimate. */
static uint64_t records_in_split_chunks(const struct stream *stream)
{
    const struct chunk_place *place;
    uint64_t count = 0;
    for (uint64_t at = 1; (place = chunks_find(stream->logd->chunks, &stream->id, at)) != NULL;
         at = place->last + 1) {
        uint64_t records = place->last + 1 - place->first;
        count += records < place->sum.records ? records : 0;
    }
    return count;
}

TEST_WITH(shipping, the_heads_of_chunks_tell_the_size_of_records_in_the_store)
{
    uint64_t next = shipping_fill(shipping);
    struct stream *stream = node_stream(&shipping->node, NODE_STREAM);
    unsigned parts = shipping->depot.parts;
    uint64_t size;
    size_load(stream, span_of(""));
    while (!size_count(stream, &size)) {
        loop_turn(shipping->node.loop);
    }
    ck_assert_uint_le(size, (next - 1) * 1000);
    ck_assert_uint_ge(size, (next - 1 - records_in_split_chunks(stream)) * 1000);
    ck_assert_uint_eq(size_shown(stream), (next - 1) * 1000);
    ck_assert_uint_eq(size_for_quota(stream), size); /* no estimate counts */
    ck_assert_uint_eq(shipping->depot.parts, parts);
}

TEST(sums_of_sizes_do_not_pile_up_behind_one_old_record)
{
    struct sums sums CLOSED_BY(sums_release) = {0};
    LOCAL_OFFSET_SET(gone);
    for (uint64_t at = 1; at < 10000; at++) {
        sums_append(&sums, (struct sum){at, at + 1, 1, 100000, 100000, SUM_EXACT, true}, &gone);
        if (at > 2) {
            offset_set_add(&gone, at - 1, at - 1);
            sums_forget(&sums, at - 1, at - 1);
        }
    }
    ck_assert_uint_lt(sums.count, 100);
    ck_assert_uint_eq(sums.size[SUM_EXACT], 200000);
}
