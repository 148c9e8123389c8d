/* when, date: what people type for the time of a timer. */
#include "common/schedule/when.h"

#include "common/base/str.h"
#include "common/schedule/date.h"

#include "tests/lib/test.h"

#define WORD(field, text) .field = span_of(text)

/* `expected` is a part of the date as it is shown, or of the error. */
static void check_date(const char *text, const char *zone, bool is_valid, const char *expected)
{
    LOCAL_BUF(said);
    uint64_t us = 0;
    ck_assert_msg((date_parse(span_of(text), span_of(zone), &said, &us) == 0) == is_valid, "%s",
                  text);
    if (is_valid) {
        date_append(&said, us, span_of(zone));
    }
    ck_assert_msg(strstr(buf_text(&said), expected) != NULL, "%s: %s", text, buf_text(&said));
}

static void check_refused(struct when_words words, const char *expected)
{
    LOCAL_BUF(why);
    struct when when;
    ck_assert_int_ne(when_parse(&words, &why, &when), 0);
    ck_assert_msg(strstr(buf_text(&why), expected) != NULL, "%s", buf_text(&why));
}

TEST(a_date_has_many_forms)
{
    struct span rest = span_of("2024-05-17T09:30:00Z,2024-05-17t09:30z,2024-05-17 09:30 UTC,"
                               "2024-05-17T11:30+02,2024-05-17 04:00:00.0 -0530,1715938200,"
                               "1715938200000,2024-05-17 11:30 Europe/Berlin");
    while (rest.size != 0) {
        check_date(STR_ESCAPE(64, str_take(&rest, ',')), "", true, "2024-05-17T09:30:00Z");
    }
    check_date("2024-05-17", "America/St_Johns", true, "2024-05-17T00:00:00-02:30");
    check_date("2024-05-17T09:30:00.25Z", "Asia/Tokyo", true, "T18:30:00.250+09:00");
    check_date("2024-05-17T09:30:00.0000001Z", "", true, "T09:30:00.000001Z");
    check_date("0001-01-01T00:00:00Z", "", true, "1970-01-01T00:00:00.000001Z");
    check_date("2024-03-31 02:30", "Europe/Berlin", true, "T03:00:00+02:00");
    check_date("2024-10-27 02:30", "Europe/Berlin", true, "T02:30:00+02:00");
}

TEST(a_date_is_never_guessed)
{
    struct span rest = span_of(",tomorrow,20240517,2023-02-29Z,2024-00-10Z,2024-05-00Z,17.05.2024,"
                               "2024-05-17T24:00Z,2024-05-17T09:30+2,2024-05-17T09:30+02:");
    while (rest.size != 0) {
        check_date(STR_ESCAPE(64, str_take(&rest, ',')), "UTC", false, "is not a date; write");
    }
    check_date("2024-05-17 09:30", "", false, "has no zone; write");
    check_date("2024-05-17 09:30 PM", "UTC", false, "'PM' is unknown");
    check_date("2024-05-17 09:30Z", "Mars", false, "'Mars' is unknown");
}

TEST(words_become_the_fields_of_a_timer)
{
    LOCAL_BUF(why);
    struct when when;
    struct when_words words = {WORD(at, "2024-05-17 09:30"), WORD(every, "1m"), WORD(zone, "UTC")};
    ck_assert_int_eq(when_parse(&words, &why, &when), 0);
    ck_assert(when.at_us == 1715938200000000 && when.every_ms == 60000 && when.zone.size == 0);
    ck_assert_int_eq(when_parse(&(struct when_words){WORD(after, "0")}, &why, &when), 0);
    ck_assert(when.has_after_ms && when.after_ms == 0);
}

TEST(unclear_words_are_refused)
{
    check_refused((struct when_words){0}, "needs one of");
    check_refused((struct when_words){WORD(after, "60")}, "after: '60' has no unit");
    check_refused((struct when_words){WORD(every, "")}, "every: '' is not a duration");
    check_refused((struct when_words){WORD(every, "0s")}, "shortest");
    check_refused((struct when_words){WORD(cron, "")}, "cron: it is empty");
    check_refused((struct when_words){WORD(after, "1s"), WORD(at, "1715938200")}, "only one");
    check_refused((struct when_words){WORD(every, "1s"), WORD(cron, "@daily")}, "only one");
    check_refused((struct when_words){WORD(every, "1d"), WORD(zone, "UTC")}, "applies only");
}
