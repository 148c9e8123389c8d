/* Pull is credit that ends; a consumer that keeps its own position sets the floor. */
#include "tests/lib/test.h"
#include "tests/lib/pb_find.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/node.h"
#include "tests/system/lib/raw.h"

#include <signal.h>

#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "client/railgun.h"

enum { CHANNEL = 1 };

struct pulled {
    uint64_t messages;
    uint64_t remaining; /* as the last delivery said */
};

static void post_pull(struct raw *raw, uint64_t messages, uint32_t wait_ms)
{
    Railgun__Pull pull = RAILGUN__PULL__INIT;
    pull.has_messages = pull.has_wait_ms = true;
    pull.messages = messages;
    pull.wait_ms = wait_ms;
    ck_assert(raw_send(raw, CHANNEL, 500, FRAME__PULL, &pull.base));
}

static struct pulled pull_result(struct raw *raw)
{
    struct pulled result = {0};
    struct raw_frame frame;
    for (;;) {
        ck_assert(raw_receive(raw, 30, &frame) == RAW_FRAME);
        if (frame.field != RAW_DELIVER) {
            break;
        }
        result.messages += pb_find_varint(frame.body, DELIVER__COUNT);
        result.remaining = pb_find_varint(frame.body, DELIVER__REMAINING);
    }
    ck_assert_uint_eq(frame.field, FRAME__PULL_OK);
    ck_assert_uint_eq(pb_find_varint(frame.body, PULL_OK__MESSAGES), result.messages);
    return result;
}

static void expect_pull(struct raw *raw, uint64_t messages, uint32_t wait_ms, struct pulled wanted)
{
    post_pull(raw, messages, wait_ms);
    struct pulled got = pull_result(raw);
    ck_assert_uint_eq(got.messages, wanted.messages);
    ck_assert_uint_eq(got.remaining, wanted.remaining);
}

static struct raw *puller_open_with(const struct node *node, bool has_lax_deadlines)
{
    struct raw *raw = raw_open(node);
    Railgun__Consume consume = RAILGUN__CONSUME__INIT;
    struct raw_frame frame;
    char stream[] = "jobs";
    char group[] = "g";
    consume.stream = stream;
    consume.group = group;
    consume.has_takes_skips = consume.takes_skips = true;
    consume.has_counts_remaining = consume.counts_remaining = true;
    consume.has_strict_deadlines = has_lax_deadlines;
    ck_assert(raw_send(raw, CHANNEL, 100, RAW_CONSUME, &consume.base));
    raw_expect(raw, RAW_CONSUME_OK, &frame);
    return raw;
}

static struct raw *puller_open(const struct node *node)
{
    return puller_open_with(node, false);
}

TEST(an_expired_pull_takes_no_messages_from_other_workers)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    raw_prepare(node, "jobs", "g", 0, 5);
    struct raw *first CLOSED_BY(raw_close) = puller_open(node);
    struct raw *second CLOSED_BY(raw_close) = puller_open(node);
    int code = 0;
    expect_pull(first, 2, 3600000, (struct pulled){2, 3});
    expect_pull(first, 10, 0, (struct pulled){3, 0});
    expect_pull(first, 10, 20, (struct pulled){0, 0});
    ck_assert_uint_eq(raw_publish(second, "jobs", "six", &code), 6);
    expect_pull(second, 10, 0, (struct pulled){1, 0});

    post_pull(first, 1, 3600000);
    ck_assert_uint_eq(raw_publish(second, "jobs", "seven", &code), 7);
    ck_assert_uint_eq(pull_result(first).messages, 1);
}

TEST(a_consumer_can_ask_for_the_count_without_strict_deadlines)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    raw_prepare(node, "jobs", "g", 0, 2);
    ck_assert_int_eq(SHELL("$A group set jobs g ack_wait=1h"), OK);
    struct raw *first = puller_open_with(node, true);
    expect_pull(first, 1, 3600000, (struct pulled){1, 1});
    expect_pull(first, 1, 3600000, (struct pulled){1, 0});
    raw_close(&first); /* with strict deadlines, its messages would wait for an hour */
    struct raw *second CLOSED_BY(raw_close) = puller_open_with(node, true);
    expect_pull(second, 1, 3600000, (struct pulled){1, 0});
}

TEST(an_open_pull_outlives_a_restart_of_logd)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    raw_prepare(node, "jobs", "g", 0, 0);
    struct raw *raw CLOSED_BY(raw_close) = puller_open(node);
    struct raw *publisher CLOSED_BY(raw_close) = raw_open(node);
    int code = 0;
    post_pull(raw, 1, 3600000);
    node_restart(node, NODE_LOGD);
    ck_assert_uint_eq(raw_publish(publisher, "jobs", "one", &code), 1);
    ck_assert_uint_eq(raw_publish(publisher, "jobs", "two", &code), 2);
    ck_assert_uint_eq(pull_result(raw).messages, 1);
    expect_pull(raw, 5, 0, (struct pulled){1, 0});
}

TEST(the_library_pulls_on_demand_and_keeps_labels_and_subjects)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct rg_client *client CLOSED_BY(rg_close) = node_client(node);
    struct rg_consumer *consumer CLOSED_BY(rg_consumer_close) = NULL;
    struct rg_record record;
    struct rg_texts texts;
    const struct rg_stream_texts given = {.subjects = "jobs.#", .labels = "a=b"};
    ck_assert_int_eq(rg_stream_ensure_with(client, "jobs", NULL, &given, NULL), RG_OK);
    ck_assert_int_eq(rg_texts_get(client, "jobs", NULL, &texts), RG_OK);
    ck_assert(strcmp(texts.subjects, "jobs.#") == 0 && strcmp(texts.labels, "a=b") == 0);
    rg_texts_free(&texts);
    ck_assert_int_eq(
        rg_consume_with(client, "jobs", "g", NULL, NULL, RG_CONSUME_ON_DEMAND, &consumer), RG_OK);
    ck_assert_int_eq(rg_consumer_pull(consumer, 5, 10), RG_OK);
    for (uint64_t offset = 1; offset <= 3; offset++) {
        ck_assert_int_eq(rg_publish(client, "jobs", "x", 1, NULL), RG_OK);
        ck_assert_int_eq(rg_consumer_next(consumer, 0, &record), RG_ERR_AGAIN);
        if (offset == 2) {
            node_restart(node, NODE_LOGD);
        }
        ck_assert_int_eq(rg_consumer_pull(consumer, 1, 3600000), RG_OK);
        ck_assert_int_eq(rg_consumer_next(consumer, 0, &record), RG_OK);
        ck_assert_uint_eq(record.offset, offset);
        ck_assert_int_eq(rg_ack_sync(consumer, offset, offset), RG_OK);
    }
}

static void publish_keys(const struct node *node, const char *keys)
{
    struct rg_client *client = node_client(node);
    for (const char *key = keys; *key != '\0'; key++) {
        const struct rg_message message = {.payload = {"x", 1}, .key = {key, 1}};
        ck_assert_int_eq(rg_publish_batch(client, "jobs", &message, 1, NULL, NULL), RG_OK);
    }
    rg_close(&client);
}

TEST(with_a_filter_nothing_remains_after_the_last_match)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    node_ensure(node, "jobs");
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "ensure", "jobs", "g", "--filter", "a"), 0);
    publish_keys(node, "abbabb");
    struct raw *raw CLOSED_BY(raw_close) = puller_open(node);
    expect_pull(raw, 1, 0, (struct pulled){1, 1});
    expect_pull(raw, 1, 0, (struct pulled){1, 0});
}

/* Retention removes all that it can in one step, so the first change shows where it stops. */
static uint64_t first_offset_after(struct raw *raw, uint64_t before)
{
    uint64_t first = before;
    while (first == before) {
        Railgun__DescribeOk *ok = raw_describe(raw, "jobs", NULL);
        first = ok->stream->first_offset;
        SCAN_FREE(&ok);
    }
    return first;
}

TEST(acked_retention_keeps_the_jobs_of_a_group_that_comes_later)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP("logd retention.interval=10ms");
    struct process said CLOSED_BY(process_release) = {0};
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    ck_assert_int_eq(NODE_CTL(node, &said, "stream", "ensure", "jobs", "--retention", "acked"), 0);
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "ensure", "jobs", "a", "--filter", "a"), 0);
    publish_keys(node, "aaba");
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "seek", "jobs", "a", "--to", "latest", "--yes",
                              "a", "--allow-data-loss"),
                     0);
    ck_assert_uint_eq(first_offset_after(raw, 1), 3);
    ck_assert_int_eq(NODE_CTL(node, &said, "group", "ensure", "jobs", "b", "--filter", "b"), 0);
    ck_assert_int_eq(NODE_CTL(node, &said, "consume", "jobs", "-g", "b", "-n", "1"), 0);
    ck_assert_uint_gt(first_offset_after(raw, 3), 3);
}

/* --- setting the floor --- */

#define NO_FLOOR UINT64_MAX

static int set_floor(struct raw *raw, uint64_t floor, const char *note)
{
    Railgun__GroupControl control = RAILGUN__GROUP_CONTROL__INIT;
    struct raw_frame frame;
    char stream[] = "jobs";
    char group[] = "g";
    control.stream = stream;
    control.group = group;
    control.has_op = control.has_note = true;
    control.op = RAILGUN__GROUP_CONTROL__OP__SET_FLOOR;
    control.has_floor = floor != NO_FLOOR;
    control.floor = floor;
    control.note = (ProtobufCBinaryData){strlen(note), (uint8_t *) (uintptr_t) note};
    ck_assert(raw_send(raw, 0, 600, RAW_GROUP_CONTROL, &control.base));
    ck_assert(raw_receive(raw, 30, &frame) == RAW_FRAME);
    return -raw_code_of(&frame);
}

static void expect_floor(struct raw *raw, uint64_t floor, const char *note)
{
    Railgun__DescribeOk *ok = raw_describe(raw, "jobs", "g");
    ck_assert_uint_eq(ok->group->floor, floor);
    ck_assert(ok->group->has_note);
    ck_assert(span_is(span_make(ok->group->note.data, ok->group->note.len), note));
    SCAN_FREE(&ok);
}

TEST(setting_a_floor_creates_the_group_and_is_durable)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    raw_prepare(node, "jobs", NULL, 0, 5);
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    ck_assert_int_eq(set_floor(raw, 5, ""), 0);
    expect_floor(raw, 5, "");
    ck_assert_int_eq(set_floor(raw, 6, "beyond"), ERR_OUT_OF_RANGE);
    ck_assert_int_eq(set_floor(raw, 2, "back"), 0);
    node_restart_logd(node, true);
    expect_floor(raw, 2, "back");
    ck_assert_int_eq(set_floor(raw, NO_FLOOR, "only a note"), 0);
    node_signal(node, NODE_LOGD, SIGTERM); /* now the note comes from the database */
    ck_assert(node_wait_end(node, NODE_LOGD, 30, &(int){0}));
    node_run(node, NODE_LOGD);
    expect_floor(raw, 2, "only a note");
}

TEST(consumers_continue_after_the_floor_and_then_it_cannot_be_set)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    raw_prepare(node, "jobs", NULL, 0, 5);
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    struct raw_delivery delivery;
    ck_assert_int_eq(set_floor(raw, 2, "early"), 0);
    struct raw *consumer CLOSED_BY(raw_close) = raw_open(node);
    raw_consume(consumer, CHANNEL, "jobs", "g", 1);
    ck_assert(raw_deliver(consumer, CHANNEL, 30, &delivery));
    ck_assert_uint_eq(delivery.base, 3);
    ck_assert_int_eq(set_floor(raw, 4, "late"), ERR_FENCED);
    expect_floor(raw, 2, "early");
}
