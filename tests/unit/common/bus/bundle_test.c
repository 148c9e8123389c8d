/* bus: small messages of one turn go as one, and keep their order among all others. */
#include <string.h>

#include "common/bus/private.h"

#include "tests/lib/test.h"
#include "tests/unit/common/bus/bus_lib.h"

enum { MESSAGES = 12000, LARGE_EVERY = 5000 };

/* Mostly small, for several full bundles in a row; sometimes at the limit or just above it. */
static size_t size_of(uint64_t number)
{
    return number % LARGE_EVERY < 2 ? BUS_LOCAL_BUNDLED_MAX + number % LARGE_EVERY : number % 200;
}

static void expect_next(struct side *side, struct bus_link *link, struct bus_message *message)
{
    uint64_t *next = side->ud;
    (void) link;
    ck_assert_uint_eq(message->subject, *next);
    ck_assert_uint_eq(message->body.bytes.size, size_of(*next));
    if (message->body.bytes.size != 0) {
        ck_assert_uint_eq(message->body.bytes.data[0], (uint8_t) *next);
        ck_assert_uint_eq(message->body.bytes.data[size_of(*next) - 1], (uint8_t) *next);
    }
    ++*next;
}

static void send_numbered(struct bus_link *link, uint64_t number)
{
    struct payload *body = payload_new(size_of(number));
    memset(payload_data(body), (uint8_t) number, size_of(number));
    struct bus_outgoing out = {.type = 7, .subject = number, .body = {body, payload_span(body)}};
    ck_assert_int_eq(bus_event(link, &out), 0);
    payload_unref(&body);
}

static bool has_all(void *ud)
{
    return *(uint64_t *) ud == MESSAGES;
}

TEST(small_and_large_messages_of_one_turn_arrive_in_order)
{
    uint64_t next = 0;
    struct pair pair = {.server = {.on_message = expect_next, .ud = &next}};
    pair_open(&pair, NULL, NULL);
    for (uint64_t i = 0; i < MESSAGES; i++) {
        send_numbered(pair.client.link, i);
        ck_assert_uint_lt(pair.client.link->bundle.size, BUS_LOCAL_BUNDLE_BYTES);
    }
    ck_assert_uint_gt(pair.client.link->bundle.size, 0);
    run_until(pair.loop, has_all, &next);
    pair_close(&pair);
}

TEST(batches_of_one_kafka_request_reach_a_daemon_of_the_node_in_one_turn)
{
    enum { BATCHES = 12, BATCH_BYTES = 16 << 10 };
    struct pair pair = {0};
    pair_open(&pair, NULL, NULL);
    struct payload *body = payload_new(BATCH_BYTES);
    memset(payload_data(body), 'x', BATCH_BYTES);
    for (unsigned i = 0; i < BATCHES; i++) {
        struct bus_outgoing out = {.type = 7, .body = {body, payload_span(body)}};
        ck_assert_int_eq(bus_event(pair.client.link, &out), 0);
    }
    payload_unref(&body);
    ck_assert_uint_gt(pair.client.link->bundle.size, (size_t) BATCHES * BATCH_BYTES);
    while (pair.server.messages == 0) {
        loop_turn(pair.loop);
    }
    ck_assert_uint_eq(pair.server.messages, BATCHES);
    pair_close(&pair);
}

TEST(messages_that_wait_in_a_bundle_are_sent_before_the_session_ends)
{
    uint64_t next = 2;
    struct pair pair = {.client = {.on_message = expect_next, .ud = &next}};
    pair_open(&pair, NULL, NULL);
    send_numbered(pair.server.link, 2);
    send_numbered(pair.server.link, 3);
    bus_link_end(pair.server.link);
    run_until(pair.loop, side_is_down, &pair.client);
    ck_assert_uint_eq(next, 4);
    pair_close(&pair);
}
