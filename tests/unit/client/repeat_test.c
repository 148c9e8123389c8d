/* Publishes with message IDs are repeated when their outcome is unknown. They go only to the stream
 * that got them first, and only if it remembers IDs. */
/* @rooms client/queue client/io */
#include <string.h>

#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "common/wire/pb.h"

#include "tests/lib/test.h"
#include "tests/unit/client/fake.h"

enum { ITEM_NAME = 1, ITEM_STREAM_ID = 4, ERROR_STREAM_ID = 9, LIST_ITEMS = 1 };

/* The stream that has the name now. It is the fake server's `ud`. */
struct current {
    char id[17];
    unsigned publishes;
    bool is_lost;   /* close the connection at each Publish without a stream ID */
    char first[17]; /* the stream that the last Publish named; empty: none */
};

static bool answer_list(struct fake *fake, const struct frame_view *view)
{
    const struct current *current = fake->ud;
    struct buf item = {0};
    struct buf body = {0};
    pb_append_bytes(&item, ITEM_NAME, span_of("orders"));
    pb_append_bytes(&item, ITEM_STREAM_ID, span_of(current->id));
    pb_append_bytes(&body, LIST_ITEMS, buf_span(&item));
    fake_send(fake, 0, view->corr, BODY(LIST_OK), buf_span(&body));
    buf_release(&item);
    buf_release(&body);
    return true;
}

static bool take_publish(struct fake *fake, const struct frame_view *view)
{
    struct current *current = fake->ud;
    struct publish_view publish;
    ck_assert_int_eq(publish_view_check(view->body, &publish), 0);
    current->publishes++;
    memset(current->first, 0, sizeof current->first);
    if (publish.stream_id.size != 0) {
        memcpy(current->first, publish.stream_id.data, publish.stream_id.size);
    }
    if (publish.stream_id.size == 0 && current->is_lost) {
        fake_hang_up(fake);
        return true;
    }
    if (publish.stream_id.size == 0 || span_is(publish.stream_id, current->id)) {
        return false;
    }
    struct buf body = {0};
    pb_append_varint(&body, 1, (uint64_t) -ERR_STREAM_CHANGED);
    pb_append_bytes(&body, ERROR_STREAM_ID, span_of(current->id));
    fake_send(fake, 0, view->corr, BODY(ERROR), buf_span(&body));
    buf_release(&body);
    return true;
}

/* A stream without deduplication: it stores the first record, but the answer is lost. */
static bool store_without_dedup(struct fake *fake, const struct frame_view *view)
{
    struct current *current = fake->ud;
    struct publish_view publish;
    ck_assert_int_eq(publish_view_check(view->body, &publish), 0);
    current->publishes++;
    if (publish.needs_dedup) {
        fake_send_error(fake, 0, view->corr, ERR_BAD_REQUEST, "the stream has no deduplication");
        return true;
    }
    fake->records += fake_count(view->body);
    fake_hang_up(fake);
    return true;
}

static bool replace_on_hello(struct fake *fake, const struct frame_view *view)
{
    struct current *current = fake->ud;
    (void) view;
    memcpy(current->id, fake->connections > 1 ? "the-second-one--" : "the-first-stream", 16);
    return false;
}

static int publish(struct rg_client *client)
{
    const struct rg_message message = {.payload = {"x", 1}, .id = {"a", 1}};
    return rg_publish_batch(client, "orders", &message, 1, NULL, NULL);
}

static struct rg_client *start(struct fake *fake, struct current *current)
{
    struct rg_options options = {.repeat_with_ids = true, .request_timeout_ms = 20000};
    fake->ud = current;
    fake_handle(fake, BODY(LIST), answer_list);
    fake_handle(fake, BODY(PUBLISH), take_publish);
    return fake_client(fake, &options);
}

TEST(a_publish_is_repeated_into_the_stream_that_it_was_sent_to)
{
    struct fake *fake CLOSED_BY(fake_destroy) = fake_new();
    struct current current = {.id = "the-first-stream", .is_lost = true};
    struct rg_client *client CLOSED_BY(rg_close) = start(fake, &current);
    ck_assert_int_eq(publish(client), RG_OK);
    ck_assert_uint_eq(current.publishes, 2);
    ck_assert_str_eq(current.first, "the-first-stream");
    ck_assert_uint_eq(fake_frames(fake, BODY(LIST)), 1);
}

TEST(a_publish_is_not_repeated_into_another_stream_of_the_same_name)
{
    struct fake *fake CLOSED_BY(fake_destroy) = fake_new();
    struct current current = {.is_lost = true};
    fake_handle(fake, BODY(HELLO), replace_on_hello);
    struct rg_client *client CLOSED_BY(rg_close) = start(fake, &current);
    ck_assert_int_eq(publish(client), RG_ERR_TIMEOUT);
    ck_assert_uint_eq(current.publishes, 2);
    ck_assert_uint_eq(fake_records(fake), 0);
    /* From now on the name belongs to the second stream, and lost publishes are repeated there. */
    ck_assert_int_eq(publish(client), RG_OK);
    ck_assert_str_eq(current.first, "the-second-one--");
    ck_assert_uint_eq(fake_records(fake), 1);
}

TEST(a_publish_is_not_stored_twice_by_a_stream_without_deduplication)
{
    struct fake *fake CLOSED_BY(fake_destroy) = fake_new();
    struct current current = {.id = "the-first-stream"};
    struct rg_client *client CLOSED_BY(rg_close) = start(fake, &current);
    const struct rg_message message = {.payload = {"x", 1}, .id = {"a", 1}};
    /* The program names the stream ID in the second publish. */
    const struct rg_expect named = {.stream_id = (const uint8_t *) current.id};
    const struct rg_expect *const expects[] = {NULL, &named};
    fake_handle(fake, BODY(PUBLISH), store_without_dedup);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(rg_publish_batch(client, "orders", &message, 1, expects[i], NULL),
                         RG_ERR_TIMEOUT);
        ck_assert_uint_eq(current.publishes, 2 * (i + 1));
        ck_assert_uint_eq(fake_records(fake), i + 1);
    }
}
