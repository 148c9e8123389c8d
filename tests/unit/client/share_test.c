/* One client publishes to a stream that does not answer, and to one that does. */
#include "client/railgun.h"
#include "common/wire/client.view.h"
#include "tests/lib/test.h"
#include "tests/unit/client/fake.h"

enum { RECORD = 10000, WINDOW = 20 * RECORD };

static const char bytes[RECORD];
static const struct rg_message message = {.payload = {bytes, sizeof(bytes)}};

static bool ignore_dead(struct fake *fake, const struct frame_view *view)
{
    struct publish_view publish;
    (void) fake;
    return publish_view_check(view->body, &publish) == 0 && span_is(publish.stream, "dead");
}

/* A publish that waited for the dead stream would end with an error when its time is over. */
TEST(a_stream_that_does_not_answer_leaves_room_in_the_window_of_the_server)
{
    struct fake *fake CLOSED_BY(fake_destroy) = fake_new();
    FAKE_SET(fake, publish_window, WINDOW);
    fake_handle(fake, BODY(PUBLISH), ignore_dead);
    struct rg_client *client = fake_client(fake, &(struct rg_options){.request_timeout_ms = 5000});
    for (int i = 0; i < 40; i++) {
        ck_assert_int_eq(rg_publish_batch_async(client, "dead", &message, 1, NULL, NULL), 0);
    }
    for (int i = 0; i < 40; i++) {
        ck_assert_int_eq(rg_publish(client, "alive", bytes, sizeof(bytes), NULL), 0);
    }
    ck_assert_int_eq(rg_flush(client, 0), RG_ERR_TIMEOUT); /* the others still wait */
    fake_handle(fake, BODY(PUBLISH), NULL);
    fake_hang_up(fake);
    rg_close(&client);
}

static void note_end(void *ud, int result, const struct rg_published *published)
{
    (void) result;
    (void) published;
    *(_Atomic bool *) ud = true;
}

TEST(a_stream_that_does_not_answer_leaves_room_in_the_window_of_the_client)
{
    static _Atomic bool has_ended;
    struct fake *fake CLOSED_BY(fake_destroy) = fake_new();
    fake_handle(fake, BODY(PUBLISH), ignore_dead);
    struct rg_client *client = fake_client(
        fake, &(struct rg_options){.request_timeout_ms = 15000, .window_bytes = WINDOW});
    for (int i = 0; i < WINDOW / RECORD; i++) {
        ck_assert_int_eq(rg_publish_batch_async(client, "dead", &message, 1, note_end, &has_ended),
                         0);
    }
    for (int i = 0; i < 100; i++) {
        ck_assert_int_eq(rg_publish_async(client, "alive", &message, NULL, NULL), 0);
    }
    ck_assert_int_eq(rg_publish(client, "alive", "last", 4, NULL), 0);
    ck_assert_uint_eq(fake_records(fake), 101);
    ck_assert(!has_ended);
    fake_hang_up(fake);
    rg_close(&client);
}

static void check_order(void *ud, int result, const struct rg_published *published)
{
    uint64_t *last = ud;
    ck_assert_int_eq(result, 0);
    ck_assert_uint_gt(published->base_offset, *last);
    *last = published->base_offset;
}

TEST(batches_that_wait_for_the_share_of_their_stream_keep_their_order)
{
    uint64_t last[2] = {0};
    struct fake *fake CLOSED_BY(fake_destroy) = fake_new();
    FAKE_SET(fake, publish_window, 4 * RECORD);
    struct rg_client *client = fake_client(fake, &(struct rg_options){.request_timeout_ms = 25000});
    for (size_t i = 0; i < 300; i++) {
        const struct rg_message some = {.payload = {bytes, i * 7919 % RECORD}};
        size_t stream = i % 5 == 0;
        ck_assert_int_eq(rg_publish_batch_async(client, stream != 0 ? "a" : "b", &some, 1,
                                                check_order, &last[stream]),
                         0);
    }
    ck_assert_int_eq(rg_flush(client, 25000), 0);
    ck_assert_uint_eq(fake_records(fake), 300);
    rg_close(&client);
}
