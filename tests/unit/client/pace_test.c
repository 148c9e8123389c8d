/* The default window holds about a second of work. */
#include "client/consume/pace.h"

#include "tests/lib/test.h"

enum { SECOND = 1000 * 1000 };

struct program {
    struct pace pace;
    struct pace_moment now;
};

static void take(struct program *self, uint64_t count, uint64_t each_us, bool keeps)
{
    self->now.now_us++;
    if (self->pace.since_us == 0) {
        pace_begin(&self->pace, self->now);
    }
    self->now.takes += count;
    self->now.now_us += count * each_us;
    self->now.has_in_hand = keeps;
}

static uint64_t ask_in_vain(struct program *self)
{
    pace_ran_dry(&self->pace, self->now);
    return self->pace.window;
}

/* Returns how many messages may wait. */
static uint64_t end_spell(struct program *self)
{
    self->now.now_us = self->pace.since_us + SECOND;
    ck_assert(pace_is_due(&self->pace, self->now.now_us));
    return pace_go_on(&self->pace, self->now);
}

static unsigned round_trips_to_full_window(struct program *self, bool keeps)
{
    unsigned count = 1;
    for (take(self, 1, 1, keeps); ask_in_vain(self) < PACE_WINDOW_MAX; count++) {
        self->now.now_us += SECOND / 20;
        take(self, self->pace.window, 1, keeps);
    }
    return count;
}

TEST(a_fast_program_gets_the_full_window_within_a_few_round_trips)
{
    ck_assert_uint_eq(round_trips_to_full_window(&(struct program){0}, false), 4);
    ck_assert_uint_eq(round_trips_to_full_window(&(struct program){0}, true), 9);
}

TEST(an_idle_program_keeps_its_window)
{
    struct program program = {.pace.window = 1000};
    take(&program, 1, 10, false);
    ck_assert_uint_eq(ask_in_vain(&program), 1000);
    program.now.now_us += (uint64_t) 60 * SECOND;
    ck_assert(!pace_is_due(&program.pace, program.now.now_us));
    ck_assert_uint_eq(ask_in_vain(&program), 1000);
}

TEST(the_window_follows_the_time_that_jobs_take)
{
    struct program program = {0};
    take(&program, 1, SECOND / 5, false);
    ck_assert_uint_eq(ask_in_vain(&program), 5);
    take(&program, 2, SECOND / 2, true);
    ck_assert_uint_eq(end_spell(&program), 4);
    ck_assert_uint_eq(program.pace.window, 2);
    take(&program, 1, SECOND, true);
    ck_assert_uint_eq(end_spell(&program), 0);
    ck_assert_uint_eq(program.pace.window, 0);
}

TEST(a_slow_batch_gives_back_the_next_one_but_does_not_shrink_it)
{
    struct program program = {.pace.window = PACE_WINDOW_MAX};
    take(&program, 100, 1, true);
    ck_assert_uint_eq(end_spell(&program), 200);
    ck_assert_uint_eq(end_spell(&program), 0);
    ck_assert_uint_eq(program.pace.window, 100);
}

TEST(slow_batches_of_whatever_is_there_grow)
{
    struct program program = {0};
    for (uint64_t size = 1; size < 1000; size *= 2) {
        take(&program, size, 1, true);
        (void) ask_in_vain(&program);
        (void) end_spell(&program);
        ck_assert_uint_eq(program.pace.window, 2 * size);
    }
}

TEST(a_program_that_looks_now_and_then_finds_a_message)
{
    struct program program = {0};
    take(&program, 1, 10, false);
    ck_assert_uint_eq(end_spell(&program), 2);
    ck_assert_uint_eq(end_spell(&program), UINT64_MAX);
    ck_assert_uint_eq(program.pace.window, 1);
    take(&program, 1, 10, true);
    (void) ask_in_vain(&program);
    ck_assert_uint_eq(end_spell(&program), UINT64_MAX);
    ck_assert_uint_eq(end_spell(&program), UINT64_MAX);
}
