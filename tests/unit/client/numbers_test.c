/* After the loss of a connection, the client connects again and repeats numbered publishes. This is
 * safe, because a cluster stores each number only once. */
#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "client/publish/publish.h"
#include "tests/lib/test.h"
#include "tests/unit/client/fake.h"

/* What the server has got. It is the fake server's `ud`. */
struct seen {
    struct rg_client *client;
    unsigned publishes;
    unsigned again;
    uint64_t producer;
    uint64_t last[2]; /* the last number in each stream */
    unsigned lost;    /* answer this many publishes by closing the connection */
    bool is_old;      /* from the second connection on, the server knows no numbers */
    bool is_ordered;  /* within each connection, the numbers of a stream always rise */
};

static bool greet(struct fake *fake, const struct frame_view *view)
{
    struct seen *seen = fake->ud;
    Railgun__HelloOk ok = RAILGUN__HELLO_OK__INIT;
    ok.has_takes_numbers = ok.has_takes_jobs = ok.takes_jobs = true;
    ok.takes_numbers = !seen->is_old || fake->connections == 1;
    seen->last[0] = seen->last[1] = 0;
    fake_send_message(fake, 0, view->corr, BODY(HELLO_OK), &ok.base);
    return true;
}

static bool take_publish(struct fake *fake, const struct frame_view *view)
{
    struct seen *seen = fake->ud;
    struct publish_view publish;
    ck_assert_int_eq(publish_view_check(view->body, &publish), 0);
    uint64_t *last = &seen->last[span_is(publish.stream, "a")];
    seen->publishes++;
    seen->again += publish.again;
    seen->is_ordered = seen->is_ordered && publish.number > *last &&
                       publish.oldest <= publish.number && publish.producer != 0 &&
                       (seen->producer == 0 || seen->producer == publish.producer);
    seen->producer = publish.producer;
    *last = publish.number;
    if (seen->lost > 0) {
        seen->lost--;
        fake_hang_up(fake);
        return true;
    }
    return false;
}

static void begin(struct fake *fake, struct rg_client *client, struct seen *seen)
{
    fake_lock(fake);
    fake->ud = seen;
    fake_handle(fake, BODY(HELLO), greet);
    fake_handle(fake, BODY(PUBLISH), take_publish);
    fake_hang_up(fake);
    fake_unlock(fake);
    fake_await_connections(fake, 2);
    fake_ping(client);
}

static void count(void *ud, int result, uint64_t offset)
{
    unsigned *results = ud;
    (void) offset;
    results[result == 0 ? 0 : 1]++;
}

CLIENT_TEST(a_lost_connection_to_a_cluster_is_not_noticed, .reconnect_min_ms = 1)
{
    struct seen seen = {.lost = 3, .is_ordered = true};
    unsigned results[2] = {0};
    const struct rg_message message = {.payload = {"x", 1}};
    begin(fake, client, &seen);
    for (unsigned i = 0; i < 100; i++) {
        ck_assert_int_eq(rg_publish_async(client, i % 2 == 0 ? "a" : "b", &message, count, results),
                         0);
    }
    ck_assert_int_eq(rg_publish(client, "a", "x", 1, NULL), 0);
    ck_assert_int_eq(rg_flush(client, 20000), 0);
    ck_assert_uint_eq(results[0], 100);
    ck_assert_uint_eq(results[1], 0);
    fake_lock(fake);
    ck_assert(seen.is_ordered);
    ck_assert_uint_ge(seen.again, 1);
    fake_unlock(fake);
}

/* Let the publish seem to be an hour old, and lose the connection. */
static bool take_publish_late(struct fake *fake, const struct frame_view *view)
{
    struct seen *seen = fake->ud;
    (void) pthread_mutex_lock(&seen->client->lock);
    LIST_ENTRY(seen->client->pub.live.next, struct pack, of_live)->deadline_us -= 3600000000;
    (void) pthread_mutex_unlock(&seen->client->lock);
    return take_publish(fake, view);
}

CLIENT_TEST(nothing_is_sent_again_when_the_cluster_may_have_forgotten_it, .reconnect_min_ms = 1,
            .request_timeout_ms = 86400000)
{
    struct seen seen = {.lost = 1, .client = client};
    begin(fake, client, &seen);
    fake_lock(fake);
    fake_handle(fake, BODY(PUBLISH), take_publish_late);
    fake_unlock(fake);
    ck_assert_int_eq(rg_publish(client, "a", "x", 1, NULL), RG_ERR_TIMEOUT);
}

CLIENT_TEST(nothing_is_sent_again_to_a_server_that_knows_no_numbers, .reconnect_min_ms = 1)
{
    struct seen seen = {.lost = 1, .is_ordered = true};
    begin(fake, client, &seen);
    FAKE_SET(fake, connections, 1);
    seen.is_old = true;
    ck_assert_int_eq(rg_publish(client, "a", "x", 1, NULL), RG_ERR_TIMEOUT);
    ck_assert_int_eq(rg_publish(client, "a", "x", 1, NULL), 0);
    fake_lock(fake);
    ck_assert_uint_eq(seen.publishes, 2);
    ck_assert_uint_eq(seen.again, 0);
    fake_unlock(fake);
}
