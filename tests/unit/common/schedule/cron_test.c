/* cron: the forms of expressions, their errors, and runs around changes of the clocks. */
#include "common/schedule/cron.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/schedule/date.h"
#include "common/schedule/zone.h"

#include "tests/lib/test.h"

#define BERLIN "Europe/Berlin"

static struct cron cron_of(struct span text, struct span zone)
{
    struct cron cron;
    LOCAL_BUF(why);
    ck_assert_msg(cron_parse(text, zone, &why, &cron) == 0, "%s", buf_text(&why));
    return cron;
}

/* Both are runs, with none between them. */
static bool follow(const struct cron *cron, uint64_t first_us, uint64_t second_us)
{
    const uint64_t times[] = {first_us, first_us + (second_us - first_us) / 40,
                              first_us + (second_us - first_us) / 2, second_us - 1};
    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
        if (cron_newest_us(cron, times[i]) != first_us ||
            cron_next_us(cron, times[i]) != second_us) {
            return false;
        }
    }
    return true;
}

static void check_runs(const char *text, const char *zone, const char *runs)
{
    struct cron cron = cron_of(span_of(text), span_of(zone));
    uint64_t previous_us = 0;
    LOCAL_BUF(why);
    for (struct span rest = span_of(runs); rest.size != 0;) {
        uint64_t us = 0;
        struct span date = str_take(&rest, ' ');
        ck_assert_int_eq(date_parse(date, span_of("UTC"), &why, &us), 0);
        ck_assert_msg(previous_us == 0 || follow(&cron, previous_us, us), "%s: %s", text,
                      STR_ESCAPE(64, date));
        previous_us = us;
    }
}

static void check_refused(const char *text, const char *zone, int error, const char *words)
{
    struct cron cron;
    LOCAL_BUF(why);
    ck_assert_msg(cron_parse(span_of(text), span_of(zone), &why, &cron) == error &&
                      strstr(buf_text(&why), words) != NULL,
                  "%s %s: %s", text, zone, buf_text(&why));
    ck_assert(error != ERR_BAD_FORMAT || strstr(buf_text(&why), "for example") != NULL);
}

TEST(expressions_have_names_steps_and_aliases)
{
    check_runs(" 0\t0  ? jan sat-SUN ", "", "2024-01-27 2024-01-28 2025-01-04");
    check_runs("0 0 * * 7", "", "2024-01-07 2024-01-14");
    check_runs("@weekly", "", "2024-01-07 2024-01-14");
    check_runs("0 0 L * *", "", "2024-01-31 2024-02-29 2024-03-31 2024-04-30");
    check_runs("0 0 29 2 *", "", "2092-02-29 2096-02-29 2104-02-29");
    check_runs("0 0 13 * FRI", "", "2024-01-12 2024-01-13 2024-01-19");
    check_runs("5/30 0 0 * * *", "", "2024-01-01T00:00:05 2024-01-01T00:00:35 2024-01-02T00:00:05");
}

TEST(with_a_star_in_day_or_weekday_both_must_match)
{
    check_runs("0 0 */2 * MON", "", "2024-01-01 2024-01-15 2024-01-29 2024-02-05");
    check_runs("0 0 1-7 * */7", "", "2024-01-07 2024-02-04 2024-03-03");
    check_runs("0 0 29 2 */7", "", "2060-02-29 2088-02-29 2128-02-29");
    check_runs("0 0 1-31/2 * MON", "", "2024-01-07 2024-01-08 2024-01-09 2024-01-11");
    check_refused("0 0 30 2 */2", "", ERR_BAD_FORMAT, "has no day");
}

TEST(a_weekday_may_name_its_week_of_the_month)
{
    check_runs("0 0 * * MON#1", "", "2030-01-07T00:00Z 2030-02-04T00:00Z 2030-03-04T00:00Z");
    check_runs("0 0 * * fri#L,0#2", "", "2030-01-13T00:00Z 2030-01-25T00:00Z 2030-02-10T00:00Z");
    check_runs("0 0 * FEB MON#5", "", "2016-02-29T00:00Z 2044-02-29T00:00Z");
}

TEST(a_range_may_wrap_around)
{
    check_runs("0 22-2/2 * * *", "",
               "2030-01-01T22:00Z 2030-01-02T00:00Z 2030-01-02T02:00Z 2030-01-02T22:00Z");
    check_runs("0 0 * * SAT-MON", "",
               "2030-01-05T00:00Z 2030-01-06T00:00Z 2030-01-07T00:00Z 2030-01-12T00:00Z");
    check_runs("0 0 1 DEC-JAN *", "", "2030-12-01T00:00Z 2031-01-01T00:00Z 2031-12-01T00:00Z");
}

TEST(irish_clocks_change_after_2038_as_before)
{
    check_runs("0 9 1 1,7 *", "Europe/Dublin",
               "2037-07-01T09:00+01 2038-01-01T09:00Z 2038-07-01T09:00+01");
    check_runs("30 1 * * *", "Europe/Dublin",
               "2040-03-24T01:30Z 2040-03-25T02:00+01 2040-03-26T01:30+01");
    check_runs("30 1 * * *", "Eire", "2040-10-28T01:30+01 2040-10-29T01:30Z");
}

TEST(a_skipped_time_runs_once_after_the_gap)
{
    check_runs("30 2 * * *", BERLIN, "2024-03-30T02:30+01 2024-03-31T03:00+02 2024-04-01T02:30+02");
    check_runs("0,30 2,3 * * *", BERLIN,
               "2024-03-30T03:30+01 2024-03-31T03:00+02 2024-03-31T03:30+02");
    check_runs("@daily", "America/Havana",
               "2024-03-09T00:00-05 2024-03-10T01:00-04 2024-03-11T00:00-04");
    check_runs("15 2 * * *", "Australia/Lord_Howe", "2024-10-05T02:15+10:30 2024-10-06T02:30+11");
    check_runs("0 9 * * *", "Pacific/Apia",
               "2011-12-29T09:00-10 2011-12-31T00:00+14 2011-12-31T09:00+14");
}

TEST(a_repeated_time_runs_once)
{
    check_runs("30 2 * * *", BERLIN, "2024-10-26T02:30+02 2024-10-27T02:30+02 2024-10-28T02:30+01");
    check_runs("*/30 2-3 * * *", BERLIN,
               "2024-10-27T02:00+02 2024-10-27T02:30+02 2024-10-27T03:00+01");
}

TEST(without_named_hours_runs_follow_real_time)
{
    check_runs("30 * * * *", BERLIN, "2024-03-31T01:30+01 2024-03-31T03:30+02");
    check_runs("30 0-23 * * *", BERLIN,
               "2024-10-27T02:30+02 2024-10-27T02:30+01 2024-10-27T03:30+01");
}

TEST(runs_end_at_both_ends_of_the_calendar)
{
    struct cron cron = cron_of(span_of("* * 1 6 *"), span_of(BERLIN));
    ck_assert_uint_eq(cron_newest_us(&cron, 5000000), 0);
    ck_assert_uint_eq(cron_next_us(&cron, UINT64_MAX), CRON_NEVER);
}

TEST(an_error_names_the_field_and_gives_an_example)
{
    static const char *const wrong[][2] = {{"", "five fields"},
                                           {"* * * *", "five fields"},
                                           {"0 0 0 * * * 2030", "five fields"},
                                           {"60 * * * * *", "the second cannot"},
                                           {"*/90 * * * *", "the minute"},
                                           {"*/0 * * * *", "the minute"},
                                           {"1, * * * *", "the minute"},
                                           {"0 12 * * ? *", "is a year"},
                                           {"0 12 ? * 2 *", "is a year"},
                                           {"0 24 * * *", "the hour"},
                                           {"0 0 * * MON#6", "the weekday"},
                                           {"0 0 * * MON#0", "the weekday"},
                                           {"0 0 * * MON-FRI#1", "the weekday"},
                                           {"0 0 */31 * MON#5", "the day must be *"},
                                           {"0 0 0 * *", "the day"},
                                           {"0 0 * MON *", "the month"},
                                           {"0 0 * * 8", "the weekday"},
                                           {"0 0 30 2 *", "has no day '30'"}};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        check_refused(wrong[i][0], "", ERR_BAD_FORMAT, wrong[i][1]);
    }
}

TEST(only_the_names_of_zones_are_taken)
{
    struct span rest = span_of("Berlin Europe Europe/ Europe//Berlin Europe/../UTC localtime UTC+2 "
                               "+02:00 right/UTC /usr/share/zoneinfo/UTC");
    while (rest.size != 0) {
        check_refused("@daily", STR_ESCAPE(64, str_take(&rest, ' ')), ERR_NOT_FOUND,
                      "such as " BERLIN);
    }
    ck_assert(span_begins_with(span_of(zone_data_version()), span_of("20")));
}

TEST(a_former_name_of_a_zone_needs_no_file)
{
    const char *folder = test_folder();
    ck_assert_int_eq(symlink("/usr/share/zoneinfo/Europe", STR_FORMAT(512, "%s/Europe", folder)),
                     0);
    ck_assert_int_eq(
        symlink("/usr/share/zoneinfo/tzdata.zi", STR_FORMAT(512, "%s/tzdata.zi", folder)), 0);
    ck_assert_int_eq(setenv("TZDIR", folder, 1), 0);
    check_runs("0 9 * * *", "Poland", "2024-03-30T09:00+01 2024-03-31T09:00+02");
    check_refused("@daily", "Japan", ERR_NOT_FOUND, "unknown");
}

static uint64_t time_take_us(struct span *line)
{
    uint64_t seconds = 0;
    ck_assert_int_eq(str_to_u64(str_take(line, ' '), &seconds), 0);
    return seconds * 1000000;
}

TEST_WITHIN(drawn_expressions_run_as_in_croniter, 120)
{
    FILE *cases = popen(
        STR_FORMAT(128, "/usr/bin/python3 -B tests/unit/common/schedule/croniter_runs.py %" PRIu64,
                   test_seed()),
        "r");
    unsigned count = 0;
    ck_assert_ptr_nonnull(cases);
    for (char line[256]; fgets(line, sizeof(line), cases) != NULL; count++) {
        struct span rest = span_of(line);
        struct span zone = str_take(&rest, ' ');
        uint64_t time_us = time_take_us(&rest);
        uint64_t first_us = time_take_us(&rest);
        uint64_t second_us = time_take_us(&rest);
        struct cron cron = cron_of(rest, zone);
        ck_assert_msg(cron_next_us(&cron, time_us) == first_us &&
                          cron_newest_us(&cron, first_us - 1) <= time_us &&
                          follow(&cron, first_us, second_us),
                      "%s", line);
    }
    ck_assert_int_eq(pclose(cases), 0);
    ck_assert_uint_gt(count, 900);
}
