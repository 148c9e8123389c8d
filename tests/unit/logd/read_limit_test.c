/* The limit for older records, with made-up times. */
#include "common/base/minmax.h"
#include "logd/stream/read_limit.h"
#include "tests/lib/test.h"

enum { WANTED = 500 << 10, SPARE = 60 << 10 }; /* bytes in a millisecond */

struct model {
    struct read_limit limit;
    uint64_t now_ms;
    unsigned publishes; /* in a period */
    uint64_t wait_us;
    uint64_t new_per_ms;
    uint64_t spare; /* if more is read, publishes wait five times as long */
    unsigned bad_periods;
};

/* Returns the mean rate of reading. */
static uint64_t run(struct model *self, unsigned periods, uint64_t wanted)
{
    uint64_t sum = 0;
    if (self->now_ms == 0) {
        read_limit_init(&self->limit);
    }
    for (unsigned i = 0; i < periods; i++) {
        uint64_t rate = min_u64(wanted, self->limit.bytes_per_ms);
        read_limit_note_read(&self->limit, rate * READ_LIMIT_PERIOD_MS);
        read_limit_note_new(&self->limit, self->new_per_ms * READ_LIMIT_PERIOD_MS);
        for (unsigned j = 0; j < self->publishes; j++) {
            read_limit_note_publish(&self->limit, self->wait_us * (rate > self->spare ? 5 : 1));
        }
        self->bad_periods += rate > self->spare;
        self->now_ms += READ_LIMIT_PERIOD_MS;
        read_limit_advance(&self->limit, self->now_ms);
        ck_assert_uint_ge(self->limit.bytes_per_ms, READ_LIMIT_MIN);
        sum += rate;
    }
    return sum / periods;
}

TEST(a_few_milliseconds_more_slow_readers_only_if_publishes_are_frequent)
{
    struct model rare = {.publishes = 5, .wait_us = 1000, .spare = SPARE}; /* pauses for 5 ms */
    struct model frequent = {.publishes = 100, .wait_us = 1000, .spare = SPARE};
    ck_assert_uint_eq(run(&rare, 100, WANTED), WANTED);
    ck_assert_uint_lt(run(&frequent, 100, WANTED), 2 * SPARE);
}

TEST(a_writer_that_waits_for_each_answer_keeps_most_of_its_rate_whatever_came_before)
{
    for (unsigned flood_periods = 1; flood_periods < 100; flood_periods += 49) {
        struct model model = {.publishes = 500, .wait_us = 30000, .spare = SPARE};
        (void) run(&model, flood_periods, 0);
        model.wait_us = 200;
        unsigned sum = 0;
        for (unsigned i = 0; i < 200; i++) {
            model.publishes = model.limit.bytes_per_ms > SPARE ? 18 : 120;
            (void) run(&model, 1, WANTED);
            sum += model.publishes;
        }
        ck_assert_uint_gt(sum / 200, 90);
    }
}

TEST(sealing_is_slowed_only_on_a_busy_node_and_stays_faster_than_new_records)
{
    struct model rare = {.publishes = 8, .wait_us = 1000, .new_per_ms = SPARE};
    struct model busy = {.publishes = 500, .wait_us = 20000, .new_per_ms = SPARE};
    uint64_t bytes = UINT64_C(1000) * SPARE;
    (void) run(&rare, 100, 0);
    (void) run(&busy, 100, 0);
    ck_assert_uint_eq(read_limit_seal_ms(&rare.limit, bytes), 0);
    ck_assert_uint_gt(read_limit_seal_ms(&busy.limit, bytes), 500);
    ck_assert_uint_lt(read_limit_seal_ms(&busy.limit, bytes), 1000);
    read_limit_advance(&busy.limit, busy.now_ms + 1000);
    ck_assert_uint_eq(read_limit_seal_ms(&busy.limit, bytes), 0);
}

TEST(readers_get_about_what_a_busy_node_can_spare)
{
    struct model model = {.publishes = 500, .wait_us = 20000, .spare = SPARE};
    (void) run(&model, 50, 0);
    ck_assert_uint_gt(run(&model, 400, WANTED), SPARE / 2);
    ck_assert_uint_lt(model.bad_periods, 400 / 5);
}

TEST(readers_get_their_speed_back_if_publishes_are_slow_without_them)
{
    struct model model = {.publishes = 4, .wait_us = 1000, .spare = WANTED};
    (void) run(&model, 50, WANTED);
    model.wait_us = 100000;
    ck_assert_uint_lt(run(&model, 400, WANTED), WANTED);
    ck_assert_uint_eq(run(&model, 50, WANTED), WANTED);
}

TEST(beside_a_flood_readers_get_half_of_its_rate)
{
    struct model model = {.publishes = 500, .wait_us = 20000, .new_per_ms = WANTED};
    (void) run(&model, 50, 0);
    ck_assert_uint_ge(run(&model, 10, WANTED), WANTED / 2 - 10);
}

TEST(the_limit_ends_when_the_publishes_do)
{
    struct model model = {.publishes = 500, .wait_us = 20000};
    (void) run(&model, 10, WANTED);
    ck_assert_uint_lt(model.limit.bytes_per_ms, SPARE);
    read_limit_advance(&model.limit, model.now_ms + 1000);
    ck_assert_uint_eq(model.limit.bytes_per_ms, READ_LIMIT_NONE);
}
