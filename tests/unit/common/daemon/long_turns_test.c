/* long_turns: what the metrics and the log say about long turns. */
#include "common/daemon/long_turns.h"

#include "common/wire/bus.pb-c.h"
#include "tests/lib/test.h"

static const uint64_t SECOND_US = 1000000;

static bool note(struct long_turns *self, uint64_t at_s, uint64_t processor_ms, uint64_t elapsed_ms)
{
    struct turn turn = {.processor_us = processor_ms * 1000, .elapsed_us = elapsed_ms * 1000};
    return long_turns_note(self, &turn, at_s * SECOND_US);
}

TEST(long_turns_are_seldom_logged_but_a_much_longer_one_always_is)
{
    struct long_turns turns = {0};
    ck_assert(!note(&turns, 1, 29, 249));
    ck_assert(note(&turns, 1, 40, 40));
    ck_assert(!note(&turns, 2, 79, 200));
    ck_assert(note(&turns, 3, 0, 900));
    ck_assert(!note(&turns, 3, 40, 900));
    ck_assert(note(&turns, 4, 80, 80));
    ck_assert(note(&turns, 11, 30, 30));
    ck_assert_uint_eq(turns.count, 6);
}

TEST(the_longest_turn_is_shown_for_one_to_two_minutes)
{
    struct long_turns turns = {0};
    (void) note(&turns, 59, 40, 50);
    (void) note(&turns, 61, 5, 70);
    ck_assert_uint_eq(long_turns_longest(&turns, 119 * SECOND_US).processor_us, 40000);
    ck_assert_uint_eq(long_turns_longest(&turns, 119 * SECOND_US).elapsed_us, 70000);
    ck_assert_uint_eq(long_turns_longest(&turns, 120 * SECOND_US).processor_us, 5000);
    (void) note(&turns, 121, 5, 5);
    ck_assert_uint_eq(long_turns_longest(&turns, 240 * SECOND_US).elapsed_us, 0);
}

TEST(a_long_turn_is_described_in_words)
{
    LOCAL_BUF(text);
    struct turn turn = {
        .elapsed_us = 50000,
        .processor_us = 40000,
        .job = {.what = "handling a message", .bus_type = RAILGUN__BUS_TYPE__BUS_LOG_PURGE},
        .stream_path = span_of("orders")};
    long_turns_describe(&turn, &text);
    ck_assert_str_eq(buf_text(&text), "processor_ms=40 elapsed_ms=50 "
                                      "doing=\"handling a message: log purge\" stream=\"orders\"");
}
