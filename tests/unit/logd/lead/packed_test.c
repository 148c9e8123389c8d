/* Packed batches on replicas, and under settings that the gateway did not know yet. */
#include "common/wire/client.pb-c.h"
#include "logd/stream/pick.h"
#include "tests/unit/common/packed/sample.h"
#include "tests/unit/logd/lead/talk.h"

enum { RECORDS = 1000 }; /* so that a batch has every key */

static struct stream *stream(void)
{
    return rig_stream(rig_log(RIG_STREAM)->leader, RIG_STREAM);
}

static void post_settings(struct stream_spec_view spec)
{
    LOCAL_BUF(bytes);
    rig_configure(RIG_STREAM, stream()->version + 1, stream_spec_view_write(&bytes, &spec));
}

static uint64_t post(const struct buf *batch, struct log_publish_view ask)
{
    LOCAL_BUF(meta);
    struct payload *payload CLOSED_BY(payload_unref) = payload_copy(buf_span(batch));
    return rig_ask(rig_log(RIG_STREAM)->leader, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, RIG_STREAM,
                   log_publish_view_write(&meta, &ask),
                   &(struct slice){payload, payload_span(payload)});
}

static uint64_t post_packed(void)
{
    struct prng lot;
    prng_init(&lot, test_seed());
    struct sample sample CLOSED_BY(sample_release) = sample_make(&lot, RECORDS, 50, SAMPLE_MS);
    return post(&sample.packed, (struct log_publish_view){.large = true});
}

static void await(uint64_t ticket, int error)
{
    rig_settle();
    talk_expect(ticket, error);
}

static uint64_t count_key(const char *key)
{
    uint64_t count = 0;
    for (uint64_t offset = stream()->first_offset, last; offset < stream()->next_offset; offset++) {
        struct stream_page page;
        if (stream_read(stream(), offset, 1, 1, &page, &last) == 0) {
            struct page_walk walk = page_walk_begin(&page);
            count += page_walk_next(&walk) && span_is(walk.key, key);
            stream_page_release(&page);
        }
    }
    return count;
}

TEST(packed_batch_in_flight_counts_for_a_condition_on_its_key)
{
    LOCAL_BUF(batch);
    batch_append(&batch, span_of("mine"), span_of(""), span_of("k.a"), span_of(""));
    await(post(&batch, (struct log_publish_view){0}), 0);
    (void) post_packed();
    LOCAL_BUF(expect);
    pb_append_varint(&expect, EXPECT__KEY_OFFSET, 1);
    await(post(&batch, (struct log_publish_view){.expect = buf_span(&expect)}), ERR_WRONG_OFFSET);
}

TEST(packed_batch_is_stored_plain_if_the_settings_say_so)
{
    static const struct stream_spec_view specs[] = {
        {.recompress = false}, {.recompress = true}, {.per_key = 5}};
    for (size_t i = 0; i < sizeof(specs) / sizeof(*specs); i++) {
        post_settings(specs[i]);
        rig_settle();
        await(post_packed(), 0);
        ck_assert_uint_eq(*rig.node[1].logd->count.packed, 1);
    }
}

TEST(packed_batches_before_and_behind_a_new_table_are_in_its_index)
{
    (void) post_packed();
    post_settings((struct stream_spec_view){.table = true, .per_key = 1});
    uint64_t ticket = post_packed();
    for (unsigned i = 0; i < 5; i++) {
        rig_wait_ms(100);
        rig_settle();
    }
    talk_expect(ticket, 0);
    ck_assert(*rig.node[1].logd->count.packed == 1 && count_key("k.a") == 1);
}

TEST(packed_batch_is_refused_like_a_plain_one)
{
    post_settings((struct stream_spec_view){.refuse_when_full = true, .max_bytes = 100});
    await(post_packed(), ERR_QUOTA);
    post_settings((struct stream_spec_view){
        WITH_MESSAGE(dedup, dedup_spec, .mode = RAILGUN__DEDUP_SPEC__MODE__DEDUP_REQUIRED)});
    rig_settle();
    await(post_packed(), ERR_BAD_REQUEST);
}

TEST(packed_batch_reaches_a_filtered_group_at_a_new_leader)
{
    LOCAL_BUF(spec);
    (void) post_packed();
    (void) post_packed();
    rig_step_down(RIG_STREAM, 1, true);
    rig_elect(RIG_STREAM, 1);
    rig_settle();
    VIEW_WRITE(&spec, group_spec, .filter = span_of("k.b"),
               WITH_MESSAGE(start, start, .at = RAILGUN__START__AT__AT_FIRST));
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_attach, .consumer = 1, .group_id = TALK_GROUP, .group = span_of("g"),
               .spec = buf_span(&spec), .credit_messages = RECORDS, .credit_bytes = 1 << 20,
               .takes_skips = true);
    await(rig_ask(1, RAILGUN__BUS_TYPE__BUS_LOG_ATTACH, RIG_STREAM, buf_span(&meta), NULL), 0);
    uint64_t count = 0;
    for (size_t i = 0; i < rig.delivery_count; i++) {
        count += rig.deliveries[i].last - rig.deliveries[i].first + 1;
    }
    ck_assert(count != 0 && count == count_key("k.b") && stream()->next_offset == RECORDS + 1);
}
