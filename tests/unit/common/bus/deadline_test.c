/* deadline: the bound of a peer's clock, and requests that expire. */
#include "common/bus/private.h"

#include "common/base/err.h"
#include "common/base/rand.h"

#include "tests/lib/test.h"
#include "tests/unit/common/bus/bus_lib.h"

/* --- the bound --- */

/* Two clocks in microseconds. The peer's runs faster by `drift` millionths. */
struct clocks {
    uint64_t own_start_us;
    uint64_t peer_start_us;
    int64_t drift;
};

static uint64_t own_ms(const struct clocks *self, uint64_t us)
{
    return (self->own_start_us + us) / 1000;
}

static uint64_t peer_ms(const struct clocks *self, uint64_t us)
{
    return (self->peer_start_us + us + (uint64_t) ((int64_t) us * self->drift / 1000000)) / 1000;
}

/* A start of a clock. Half of them are so late that the marks soon wrap around. */
static uint64_t random_start_us(struct prng *prng)
{
    uint64_t wrap_us = (UINT64_C(1) << 32) * 1000;
    return prng_below(prng, 2) == 0 ? wrap_us - prng_below(prng, 100000000)
                                    : 1000000 + prng_below(prng, 3 * wrap_us);
}

TEST(a_deadline_never_ends_later_at_the_peer_and_only_a_little_earlier)
{
    struct prng prng;
    prng_init(&prng, test_seed());
    for (unsigned run = 0; run < 2000; run++) {
        const struct clocks clocks = {random_start_us(&prng), random_start_us(&prng),
                                      (int64_t) prng_below(&prng, 2001) - 1000};
        struct peer_clock bound = {0};
        uint64_t now_us = 0;
        uint64_t prompt_us = 0; /* when the last sample without a delay has arrived */
        for (unsigned i = 0; i < 100; i++) {
            uint32_t sample = peer_clock_mark(peer_ms(&clocks, now_us));
            bool is_prompt = i == 0 || prng_below(&prng, 2) == 0;
            now_us += is_prompt ? 0 : prng_below(&prng, 20000000);
            prompt_us = is_prompt ? now_us : prompt_us;
            peer_clock_note(&bound, sample, own_ms(&clocks, now_us));
            now_us += prng_below(&prng, 2000000);

            uint64_t deadline_ms = own_ms(&clocks, now_us) + 1 + prng_below(&prng, 300000);
            uint64_t deadline_us = deadline_ms * 1000 - clocks.own_start_us;
            uint64_t told_ms =
                peer_clock_time(peer_clock_deadline(&bound, deadline_ms), peer_ms(&clocks, now_us));
            uint64_t true_ms = peer_ms(&clocks, deadline_us);
            ck_assert_uint_le(told_ms, true_ms);
            uint64_t drift_ms = 2 * (deadline_us - prompt_us) / 1000 / PEER_CLOCK_DRIFT_MS;
            ck_assert_uint_le(true_ms - told_ms, drift_ms + 8);
        }
    }
}

TEST(a_peer_that_sends_no_sample_gets_no_deadline)
{
    struct peer_clock bound = {0};
    peer_clock_note(&bound, 0, 5000);
    ck_assert_uint_eq(peer_clock_deadline(&bound, 9000), 0);
    ck_assert_uint_eq(peer_clock_time(0, 9000), 0);
    ck_assert_uint_eq(peer_clock_mark(UINT64_C(1) << 32), UINT32_MAX);
    ck_assert_uint_eq(peer_clock_time(UINT32_MAX - 5000, 100), 1);
}

/* --- requests --- */

enum { MINUTE_MS = 60000 };

struct outcome {
    bool has_come;
    enum bus_outcome outcome;
    bool has_reply;
};

static void keep_outcome(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    *(struct outcome *) ud = (struct outcome){true, outcome, reply != NULL};
}

static bool has_come(void *ud)
{
    return ((struct outcome *) ud)->has_come;
}

static enum bus_outcome ask(struct side *side, bool expires, size_t body_size)
{
    struct outcome result = {0};
    struct payload *body = payload_new(body_size);
    memset(payload_data(body), 0, body_size);
    struct bus_outgoing out = {.type = 1, .body = {body, payload_span(body)}, .expires = expires};
    ck_assert_int_eq(bus_request(side->link, &out, MINUTE_MS, keep_outcome, &result, NULL), 0);
    payload_unref(&body);
    run_until(side->loop, has_come, &result);
    ck_assert_int_eq(result.has_reply, result.outcome == BUS_OK);
    return result.outcome;
}

static void keep_deadline(struct side *side, struct bus_link *link, struct bus_message *message)
{
    *(uint64_t *) side->ud = message->deadline_ms;
    side_echo(side, link, message);
}

/* The only samples of the clocks are then those of HELLO and of the replies. */
static void open_without_probes(struct pair *pair, uint64_t *ret_deadline_ms)
{
    pair_open(pair, NULL, NULL);
    struct side *sides[] = {&pair->server, &pair->client};
    for (size_t i = 0; i < 2; i++) {
        wheel_cancel(loop_wheel(pair->loop), &sides[i]->bus->pulse.timer);
        sides[i]->on_message = keep_deadline;
        sides[i]->ud = ret_deadline_ms;
    }
    run_through(pair->loop, &pair->client);
    run_through(pair->loop, &pair->server);
}

TEST(only_a_request_that_expires_has_a_deadline_in_either_direction)
{
    struct pair pair = {0};
    uint64_t deadline_ms = 0;
    open_without_probes(&pair, &deadline_ms);
    struct side *sides[] = {&pair.server, &pair.client};
    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_eq(ask(sides[i], true, 1), BUS_OK);
        ck_assert(!bus_deadline_has_passed(deadline_ms));
        ck_assert_uint_ne(deadline_ms, 0);
        ck_assert_uint_le(deadline_ms, bus_clock_ms() + MINUTE_MS);
        ck_assert_int_eq(ask(sides[i], false, 1), BUS_OK);
        ck_assert_uint_eq(deadline_ms, 0);
    }
    ck_assert_uint_eq(bus_deadline_left_ms(0, 7), 7);
    ck_assert_uint_eq(bus_deadline_left_ms(1, 7), 0);
    pair_close(&pair);
}

TEST(a_late_request_fails_unseen_and_its_refusal_corrects_the_clock)
{
    const size_t sizes[] = {1, 1 << 20}; /* in a bundle, and alone */
    struct pair pair = {0};
    uint64_t deadline_ms = 0;
    open_without_probes(&pair, &deadline_ms);
    for (size_t i = 0; i < 2; i++) {
        uint64_t messages = pair.server.messages;
        pair.client.link->clock.sample -= 2 * MINUTE_MS; /* as if the request took that long */
        ck_assert_int_eq(ask(&pair.client, true, sizes[i]), BUS_FAILED);
        ck_assert_uint_eq(pair.server.messages, messages);
        ck_assert_uint_eq(pair.server.bus->stats.expired, i + 1);
        ck_assert_int_eq(ask(&pair.client, true, sizes[i]), BUS_OK);
    }
    ck_assert(list_is_empty(&pair.server.link->tickets));
    ck_assert_uint_eq(pair.server.link->released.bytes, pair.server.link->received.bytes);
    pair_close(&pair);
}

static void refuse_as_expired(struct side *side, struct bus_link *link, struct bus_message *message)
{
    (void) link;
    ck_assert_int_eq(bus_reply_error(side->bus, message->ticket, ERR_EXPIRED, NULL), 0);
}

TEST(a_handlers_refusal_as_expired_is_a_failure_and_no_reply)
{
    struct pair pair = {0};
    pair_open(&pair, NULL, NULL);
    pair.server.on_message = refuse_as_expired;
    ck_assert_int_eq(ask(&pair.client, true, 1), BUS_FAILED);
    pair_close(&pair);
}

TEST(a_probe_corrects_the_clock)
{
    struct pair pair = {0};
    uint64_t deadline_ms = 0;
    open_without_probes(&pair, &deadline_ms);
    pair.client.link->clock.sample -= 2 * MINUTE_MS;
    bus_pulse_round(pair.server.bus, 1000);
    run_through(pair.loop, &pair.server);
    ck_assert_int_eq(ask(&pair.client, true, 1), BUS_OK);
    pair_close(&pair);
}
