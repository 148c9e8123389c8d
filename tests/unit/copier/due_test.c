/* What a turn has to do, without a source and without a site. */
#include "copier/due.h"
#include "tests/lib/test.h"

/* The copy ends at 10, and its next state is due at the time 100. */
#define COPY(...)                                                                                  \
    &(const struct copy)                                                                           \
    {                                                                                              \
        .next = 10, .attempt.state_due_us = 100, __VA_ARGS__                                       \
    }
#define RESTING   .attempt.may_rest = true, .attempt.state_sight.activity = 7
#define STATE(at) .attempt.has_state = true, .attempt.state.end = (at)

static void expect(const char *steps, const struct copy *copy, size_t row)
{
    struct due due = due_in_turn(copy);
    LOCAL_BUF(text);
    buf_printf(&text, "%s%s%s%sreport", due.probe ? "probe " : "", due.sample ? "sample " : "",
               due.state ? "state " : "", due.page ? "page " : "");
    ck_assert_msg(strcmp(buf_text(&text), steps) == 0, "row %zu: %s", row, buf_text(&text));
}

TEST(a_turn_has_the_steps_that_are_due)
{
    const struct {
        const char *steps;
        const struct copy *copy;
    } rows[] = {
        /* records */
        {"report", COPY(.sight.end = 10)},
        {"report", COPY(.sight.end = 0)},
        {"page report", COPY(.sight.end = 11)},
        {"page report", COPY(.sight.end = 9)},
        {"page report", COPY(.is_behind = true)},
        /* states */
        {"report", COPY(.sight.since_us = 99)},
        {"state page report", COPY(.sight.since_us = 100)},
        {"state page report", COPY(.sight = {.since_us = 5, .asked_us = 5})},
        {"state page report", COPY(.sight = {.end = 10, .change = 1})},
        {"report", COPY(.sight.change = 1)},
        {"page report", COPY(STATE(11), .sight.since_us = 100)},
        {"page report", COPY(STATE(10), .sight.since_us = 100)},
        /* a stream at rest */
        {"report", COPY(RESTING, .sight = {.since_us = 100, .activity = 7})},
        {"state page report", COPY(RESTING, .sight = {.since_us = 100, .activity = 8})},
        {"state page report", COPY(RESTING, .sight = {.since_us = 300000000, .activity = 7})},
        {"state page report", COPY(.attempt.may_rest = true, .sight.since_us = 100)},
        /* verifying */
        {"state page report", COPY(.info.verified = 1)},
        {"sample state page report", COPY(.attempt.has_agreed = true, .info.verified = 1)},
        {"page report", COPY(STATE(11), .attempt.has_agreed = true, .info.verified = 1)},
        {"report", COPY(.attempt.state_failing_s = 1, .info.verified = 1)},
        {"report", COPY(.info.verified = MIRROR_VERIFIED)},
        /* a stream that may be gone */
        {"probe report", COPY(.info.diverged = true)},
        {"probe state page report", COPY(.sight.is_unlisted = true)},
        {"state page report", COPY(.attempt.state_sight.is_unlisted = true)},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        expect(rows[i].steps, rows[i].copy, i);
    }
}

TEST(a_state_settles_when_the_copy_has_reached_its_end)
{
    ck_assert(due_phase(COPY(.attempt.has_state = false)) == FILL_FOLLOWING);
    ck_assert(due_phase(COPY(STATE(11))) == FILL_CATCHING_UP);
    ck_assert(due_phase(COPY(STATE(10))) == FILL_SETTLING);
}

#define AGREED .attempt.has_agreed = true, .attempt.agreed_us = 50, .mirror = &mirror

TEST(only_an_idle_source_that_is_costly_to_describe_is_compared_seldom)
{
    struct source_type type = {.is_costly_to_describe = true};
    struct mirror mirror = {.type = &type, .jobs = 10};
    ck_assert(!due_has_comparison(COPY(AGREED), 60));
    ck_assert(due_has_comparison(COPY(AGREED), 1000050));
    ck_assert(due_has_comparison(COPY(.mirror = &mirror), 60));
    ck_assert(due_has_comparison(COPY(.attempt.still_us = 55, AGREED), 60));
    ck_assert(due_has_comparison(COPY(.attempt.info.end = 3, AGREED), 60));
    ck_assert(due_has_comparison(COPY(AGREED, .sight.asked_us = 55), 60));
    ck_assert(due_has_comparison(COPY(AGREED, .is_compacted = true), 60));
    type.is_costly_to_describe = false;
    ck_assert(due_has_comparison(COPY(AGREED), 60));
}
