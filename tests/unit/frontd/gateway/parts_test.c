/* The parts that gateways share. The test takes the session's place behind a real queue. */
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/frame.h"
#include "frontd/gateway/consumer.h"
#include "frontd/gateway/publisher.h"
#include "frontd/gateway/walk.h"
#include "frontd/rgp/frames.h"
#include "tests/lib/test.h"

struct rig {
    struct gateway_client *client;
    struct gateway_consumers consumers;
    struct gateway_consumer consumer;
    struct gateway_publisher *publisher;
    struct buf results;
};

static struct buf passed; /* the last frame */

enum conn_state conn_state(const struct conn *self)
{
    (void) self;
    return CONN_READY;
}

int session_frame(void *self, struct span frame, struct payload *owner)
{
    (void) self;
    (void) owner;
    buf_set(&passed, frame);
    return 0;
}

static void on_results(void *ud, struct gateway_results *results)
{
    while (gateway_results_next(results)) {
        buf_append(ud, results->note);
        if (results->outcome == GATEWAY_FAILED) {
            buf_printf(ud, ":%s ", err_name(-(int) results->error.code));
        } else {
            buf_printf(ud, "%c%d ", results->outcome == GATEWAY_STORED ? '@' : '=',
                       (int) results->offset);
        }
    }
}

static void rig_begin(struct rig *rig)
{
    static const struct settings settings = {.publish_window_bytes = 4 << 20};
    static struct frontd frontd = {.settings = &settings};
    static struct session session;
    struct gateway_client *client = MEM_NEW(struct gateway_client);
    *client = (struct gateway_client){
        .frontd = &frontd, .session = &session, .asked = hash64_new(), .is_working = true};
    list_init(&client->queue);
    *rig = (struct rig){client, .consumers = {client, .channels_above = 10, .channel_count = 3},
                        .consumer.of = &rig->consumers};
    gateway_consumers_init(&rig->consumers);
    gateway_consumer_begin(&rig->consumer);
    rig->publisher = gateway_publisher_new(client, &rig->results, on_results);
}

static void rig_end(struct rig *rig)
{
    gateway_publisher_destroy(&rig->publisher);
    gateway_consumers_release(&rig->consumers);
    ck_assert_uint_eq(hash64_count(rig->client->asked), 0);
    gateway_free(rig->client);
    buf_release(&rig->results);
    buf_release(&passed);
}

static struct frame_view pass(struct rig *rig, uint32_t type)
{
    struct frame_view frame;
    ck_assert_uint_ne(rig->client->queued_bytes, 0);
    ck_assert_int_eq(gateway_pass(rig->client), 0);
    ck_assert_int_eq(frame_parse(buf_span(&passed), &frame), 0);
    ck_assert_uint_eq(frame.field, type);
    return frame;
}

/* Answer the next frame, which must be a Publish. */
static void answer(struct rig *rig, int error, const struct publish_ok_view *ok)
{
    LOCAL_BUF(body);
    gateway_deliver(rig->client, &(struct gateway_answer){.corr = pass(rig, BODY(PUBLISH)).corr,
                                                          .body = publish_ok_view_write(&body, ok),
                                                          .error = error});
}

/* A message for each letter. */
static void publish(struct rig *rig, const char *letters, bool may_not_fit)
{
    for (; *letters != '\0'; letters++) {
        const struct gateway_message message = {span_of("s"), span_of("x"),
                                                .note = span_make(letters, 1), .is_awaited = true,
                                                .may_not_fit = may_not_fit};
        gateway_publisher_add(rig->publisher, &message);
    }
    gateway_publisher_flush(rig->publisher);
}

static void expect_ack(struct rig *rig, const char *wanted)
{
    LOCAL_BUF(text);
    (void) gateway_consumer_ack(&rig->consumer, NULL);
    struct ack_view ack = ack_view(pass(rig, BODY(ACK)).body);
    VIEW_EACH (offset_range, range, ack.ranges) {
        buf_printf(&text, "%d-%d, ", (int) range.first, (int) range.last);
    }
    VIEW_EACH (nack, nack, ack.nacks) {
        struct offset_range_view range = offset_range_view(nack.range);
        ck_assert(nack.no_count);
        buf_printf(&text, "%s %d-%d, ", nack.unseen ? "unseen" : "back", (int) range.first,
                   (int) range.last);
    }
    buf_printf(&text, "up to %d", (int) ack.up_to);
    ck_assert_str_eq(buf_text(&text), wanted);
    ck_assert(!gateway_consumer_has_acks(&rig->consumer));
}

TEST(a_walk_follows_gaps_times_and_attempts)
{
    const uint64_t skips[] = {0, 2, 0, 1};
    LOCAL_BUF(meta);
    LOCAL_BUF(batch);
    LOCAL_BUF(text);
    VIEW_WRITE(
        &meta, deliver, .base_offset = 5, WITH_MESSAGE(times, time_mark, .ts_us = 100),
        WITH_MESSAGE(redelivered, redelivered, .first = 8, .last = 9, .attempt = 3, .failed = 1));
    VIEW_WRITE(&meta, deliver, WITH_MESSAGE(times, time_mark, .after = 2, .ts_us = 200));
    for (size_t i = 0; i < 4; i++) {
        pb_append_varint(&meta, DELIVER__SKIPS, skips[i]);
        batch_append(&batch, span_of("x"), span_of(""), span_of(""), span_of(""));
    }
    const struct gateway_answer frame = {
        .type = BODY(DELIVER), .body = buf_span(&meta), .batch = buf_span(&batch)};
    for (struct record_walk walk = record_walk_of(&frame); record_walk_next(&walk);) {
        buf_printf(&text, "%d@%d:%u/%u ", (int) walk.offset, (int) walk.ts_us, walk.failed,
                   walk.attempt);
    }
    ck_assert_str_eq(buf_text(&text), "5@100:0/1 8@100:1/3 9@200:1/3 11@200:0/1 ");
}

TEST_WITH(rig, records_go_back_only_when_the_pull_has_ended)
{
    (void) gateway_consumer_pull(&rig->consumer, NULL, 10, 1000, 0);
    ck_assert_uint_eq(pass(rig, BODY(PULL)).corr, rig->consumer.pull_corr);
    gateway_consumer_accept(&rig->consumer, 2);
    gateway_consumer_accept(&rig->consumer, 3);
    gateway_consumer_accept(&rig->consumer, 1);
    for (uint64_t offset = 4; offset <= 6; offset++) {
        gateway_consumer_give_back(&rig->consumer, offset, offset != 6);
    }
    expect_ack(rig, "2-3, 1-1, up to 0");
    gateway_consumer_end_pull(&rig->consumer);
    expect_ack(rig, "unseen 4-5, back 6-6, up to 0");
}

TEST_WITH(rig, accepting_all_spares_what_was_given_back)
{
    gateway_consumer_give_back(&rig->consumer, 4, true);
    gateway_consumer_accept_up_to(&rig->consumer, 9);
    gateway_consumer_accept_up_to(&rig->consumer, 7);
    expect_ack(rig, "unseen 4-4, up to 9");
}

TEST_WITH(rig, channels_take_turns_and_inherit_nothing)
{
    struct gateway_consumer other = {.of = &rig->consumers};
    for (uint32_t i = 0; i < 3; i++) {
        gateway_consumer_begin(&other);
        ck_assert(!gateway_consumer_has_acks(&other) && !gateway_consumer_has_returns(&other));
        verdicts_reject(&other.verdicts, 1, 1);
        gateway_consumer_give_back(&other, 2, true);
        gateway_consumer_close(&other);
        ck_assert_uint_eq(pass(rig, BODY(CANCEL)).channel, 12 + i % 2);
        ck_assert_ptr_null(gateway_consumers_find(&rig->consumers, 12 + i % 2));
    }
}

TEST_WITH(rig, a_duplicate_takes_no_offset_from_its_neighbours)
{
    publish(rig, "abc", false);
    answer(rig, 0,
           &(struct publish_ok_view){.base_offset = 7,
                                     WITH_MESSAGE(exceptions, record_result, .record = 1,
                                                  .code = -ERR_DUPLICATE, .offset = 2)});
    ck_assert_str_eq(buf_text(&rig->results), "a@7 b=2 c@8 ");
}

TEST_WITH(rig, a_refused_batch_is_split_before_later_messages_follow)
{
    publish(rig, "ab", true);
    publish(rig, "c", true);
    ck_assert(gateway_publisher_is_blocked(rig->publisher, span_of("s"), false));
    answer(rig, ERR_QUOTA, &(struct publish_ok_view){0});
    answer(rig, 0, &(struct publish_ok_view){.base_offset = 1});
    answer(rig, ERR_QUOTA, &(struct publish_ok_view){0});
    answer(rig, 0, &(struct publish_ok_view){.base_offset = 2});
    ck_assert_str_eq(buf_text(&rig->results), "a@1 b:QUOTA c@2 ");
}

TEST_WITH(rig, a_publisher_lists_its_open_messages_and_may_end_with_them)
{
    publish(rig, "a", false);
    publish(rig, "bc", true);
    publish(rig, "d", true);
    gateway_publisher_list_open(rig->publisher, on_results);
    ck_assert_str_eq(buf_text(&rig->results),
                     "a:GOING_AWAY b:GOING_AWAY c:GOING_AWAY d:GOING_AWAY ");
}
