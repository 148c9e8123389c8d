/* cron: see the header. */
#include "common/schedule/cron.h"

#include <time.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/schedule/zone.h"

#define EXAMPLE   "for example, '30 2 * * MON-FRI' is 02:30 from Monday to Friday"
#define SECOND_US UINT64_C(1000000)
#define MINUTE_S  INT64_C(60)
#define HOUR_S    INT64_C(3600)
#define DAY_S     INT64_C(86400)
#define END_S     INT64_C(13569465600) /* 2400-01-01 */

enum field { SECOND, MINUTE, HOUR, DAY, MONTH, WEEKDAY, FIELD_COUNT };
enum direction { BACKWARDS = -1, FORWARDS = 1 };
enum { LAST_DAY = 0, SECOND_SUNDAY = 7, WEEK = 7, LAST_WEEK = 6, LEAP_YEAR = 2000 };

static const struct {
    const char *name;
    unsigned first;
    unsigned last;
    const char *words; /* for the numbers from `first` on */
    const char *others;
} fields[FIELD_COUNT] = {
    {"second", 0, 59, "", ""},
    {"minute", 0, 59, "", ""},
    {"hour", 0, 23, "", ""},
    {"day", 1, 31, "", ", L"},
    {"month", 1, 12, "JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC", ", JAN-DEC"},
    {"weekday", 0, SECOND_SUNDAY, "SUN MON TUE WED THU FRI SAT", ", SUN-SAT, MON#1"},
};

static bool has(uint64_t bits, int64_t number)
{
    return (bits >> number & 1) != 0;
}

static int days_of(int year, int month)
{
    if (month == 2) {
        return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) ? 29 : 28;
    }
    return month == 4 || month == 6 || month == 9 || month == 11 ? 30 : 31;
}

/* --- reading --- */

static bool contains(struct span text, char sign)
{
    return span_find(text, sign) < text.size;
}

static bool is_any(struct span text)
{
    return span_is(text, "*") || span_is(text, "?");
}

static bool begins_with_any(struct span list)
{
    return is_any(span_make(list.data, min_u64(list.size, 1)));
}

static bool number_read(enum field field, struct span text, uint64_t *ret_number)
{
    struct span words = span_of(fields[field].words);
    for (*ret_number = fields[field].first; words.size != 0; ++*ret_number) {
        if (str_is_any_case(text, STR_ESCAPE(16, str_take(&words, ' ')))) {
            return true;
        }
    }
    return str_to_u64(text, ret_number) == 0 && *ret_number >= fields[field].first &&
           *ret_number <= fields[field].last;
}

/* The bit of an item such as MON#1; 0 if it is wrong. */
static uint64_t week_read(struct span item)
{
    uint64_t weekday;
    uint64_t week = LAST_WEEK;
    bool is_valid = number_read(WEEKDAY, str_take(&item, '#'), &weekday) &&
                    (str_is_any_case(item, "L") ||
                     (str_to_u64(item, &week) == 0 && week != 0 && week < LAST_WEEK));
    return is_valid ? UINT64_C(1) << (week * WEEK + weekday % WEEK) : 0;
}

/* The bits of one item of a list; 0 if it is wrong. Sets *has_wrapped if its range wraps around. */
static uint64_t item_read(enum field field, struct span item, bool *has_wrapped)
{
    if (field == WEEKDAY && contains(item, '#')) {
        return week_read(item);
    }
    if (field == DAY && str_is_any_case(item, "L")) {
        return 1U << LAST_DAY;
    }
    bool has_step = contains(item, '/');
    struct span range = str_take(&item, '/');
    bool has_end = contains(range, '-');
    uint64_t first = fields[field].first;
    uint64_t last = field == WEEKDAY ? SECOND_SUNDAY - 1 : fields[field].last;
    uint64_t size = last - first + 1;
    uint64_t step = 1;
    /* A step of 90 minutes would run each hour, which nobody means. */
    if (has_step && (str_to_u64(item, &step) != 0 || step == 0 || step > size)) {
        return 0;
    }
    if (!is_any(range)) {
        if (!number_read(field, str_take(&range, '-'), &first) ||
            (has_end && !number_read(field, range, &last))) {
            return 0;
        }
        last = has_end || has_step ? last : first;
    }
    if (field == WEEKDAY && first != 0 && last == 0) {
        last = SECOND_SUNDAY;
    }
    if (has_end && last < first) {
        *has_wrapped = true;
        last += size;
    }
    uint64_t bits = 0;
    for (uint64_t number = first; number <= last; number += step) {
        bits |= UINT64_C(1) << (fields[field].first + (number - fields[field].first) % size);
    }
    return bits;
}

static uint64_t list_read(enum field field, struct span list, bool *has_wrapped)
{
    uint64_t bits = 0;
    for (bool has_more = true; has_more;) {
        has_more = contains(list, ',');
        uint64_t item = item_read(field, str_take(&list, ','), has_wrapped);
        if (item == 0) {
            return 0;
        }
        bits |= item;
    }
    return bits;
}

static struct span without_alias(struct span text)
{
    static const char *const aliases[][2] = {{"@hourly", "0 * * * *"},   {"@daily", "0 0 * * *"},
                                             {"@midnight", "0 0 * * *"}, {"@weekly", "0 0 * * 0"},
                                             {"@monthly", "0 0 1 * *"},  {"@yearly", "0 0 1 1 *"},
                                             {"@annually", "0 0 1 1 *"}};
    for (size_t i = 0; i < sizeof(aliases) / sizeof(aliases[0]); i++) {
        if (str_is_any_case(text, aliases[i][0])) {
            return span_of(aliases[i][1]);
        }
    }
    return text;
}

/* Returns false if there are too few fields, or too many. */
static bool split(struct span text, struct span lists[FIELD_COUNT])
{
    size_t count = 0;
    for (text = without_alias(text_trim(text)); text.size != 0 && count < FIELD_COUNT; count++) {
        lists[count] = span_make(text.data, min_u64(span_find(text, ' '), span_find(text, '\t')));
        text = text_trim(span_after(text, lists[count].size));
    }
    if (count == FIELD_COUNT - 1) {
        memmove(lists + MINUTE, lists, count++ * sizeof(*lists));
        lists[SECOND] = span_of("0");
    }
    return count == FIELD_COUNT && text.size == 0;
}

/* Does the list name a weekday by a number? Those after # and / are no weekdays. */
static bool has_weekday_numbers(struct span list)
{
    for (size_t i = 0; i < list.size; i++) {
        bool begins_value = i == 0 || list.data[i - 1] == ',' || list.data[i - 1] == '-';
        if (begins_value && list.data[i] >= '0' && list.data[i] <= '9') {
            return true;
        }
    }
    return false;
}

static bool has_a_date(const struct cron *self)
{
    for (int month = 1; month <= 12; month++) {
        uint64_t days = (UINT64_C(2) << days_of(LEAP_YEAR, month)) - 1;
        if (has(self->months, month) && (self->days & days) != 0) {
            return true;
        }
    }
    return self->takes_either;
}

int cron_parse(struct span text, struct span zone, struct buf *why, struct cron *ret_cron)
{
    struct span lists[FIELD_COUNT] = {0};
    uint64_t bits[FIELD_COUNT] = {0};
    if (text.size > CRON_TEXT_SIZE_MAX) {
        buf_printf(why, "cron: it has more than %d bytes; " EXAMPLE, CRON_TEXT_SIZE_MAX);
        return ERR_BAD_FORMAT;
    }
    if (!split(text, lists)) {
        buf_printf(why,
                   "cron: '%s' needs five fields (minute hour day month weekday), or six with the "
                   "second first; " EXAMPLE,
                   STR_ESCAPE(40, text));
        return ERR_BAD_FORMAT;
    }
    /* In EventBridge, "0 12 * * ? *" is noon. Here it would run each hour. */
    if (span_is(lists[HOUR], "?") || span_is(lists[MONTH], "?")) {
        buf_append_text(why, "cron: '?' is for the day or the weekday; if the last field is a "
                             "year, leave it out; " EXAMPLE);
        return ERR_BAD_FORMAT;
    }
    if (contains(lists[WEEKDAY], '#') && !is_any(lists[DAY])) {
        buf_append_text(why, "cron: with a #, the day must be *; for example, '0 9 * * MON#1'");
        return ERR_BAD_FORMAT;
    }
    bool has_wrapped = false;
    for (enum field field = SECOND; field < FIELD_COUNT; field++) {
        bits[field] = list_read(field, lists[field], &has_wrapped);
        if (bits[field] == 0) {
            buf_printf(why,
                       "cron: the %s cannot be '%s'; use %u-%u%s or *, also as 1,3 or 1-5 or "
                       "*/2; " EXAMPLE,
                       fields[field].name, STR_ESCAPE(32, lists[field]), fields[field].first,
                       fields[field].last, fields[field].others);
            return ERR_BAD_FORMAT;
        }
    }
    struct cron self = {
        .seconds = bits[SECOND],
        .minutes = bits[MINUTE],
        .hours = (uint32_t) bits[HOUR],
        .days = (uint32_t) bits[DAY],
        .months = (uint16_t) bits[MONTH],
        .weekdays = bits[WEEKDAY],
        .takes_either = !begins_with_any(lists[DAY]) && !begins_with_any(lists[WEEKDAY]),
        .names_hours = !contains(lists[HOUR], '*') && bits[HOUR] != (1U << 24) - 1,
        .needs_level_seven = has_wrapped || contains(lists[WEEKDAY], '#'),
        .is_ambiguous = span_is(lists[DAY], "?") && has_weekday_numbers(lists[WEEKDAY]),
    };
    if (!has_a_date(&self)) {
        buf_printf(why,
                   "cron: the month '%s' has no day '%s'; for example, '0 0 L * *' is the last day "
                   "of each month",
                   STR_ESCAPE(32, lists[MONTH]), STR_ESCAPE(32, lists[DAY]));
        return ERR_BAD_FORMAT;
    }
    int result = zone_find(zone, why, &self.zone);
    if (result == 0) {
        *ret_cron = self;
    }
    return result;
}

/* --- finding runs --- */

/* The nearest second outside a period, of which `passed_s` have passed at this time. */
static int64_t leave(int64_t time_s, int64_t passed_s, int64_t length_s, enum direction direction)
{
    return time_s - passed_s + (direction == FORWARDS ? length_s : -1);
}

/* The nearest second of a day that matches; one outside the day if there is none. */
static int64_t match_in_day(const struct cron *self, int64_t at_s, enum direction direction)
{
    while (at_s >= 0 && at_s < DAY_S) {
        if (!has(self->hours, at_s / HOUR_S)) {
            at_s = leave(at_s, at_s % HOUR_S, HOUR_S, direction);
        } else if (!has(self->minutes, at_s % HOUR_S / MINUTE_S)) {
            at_s = leave(at_s, at_s % MINUTE_S, MINUTE_S, direction);
        } else if (!has(self->seconds, at_s % MINUTE_S)) {
            at_s += direction;
        } else {
            break;
        }
    }
    return at_s;
}

/* The nearest local time that matches. Because of has_a_date, it is at most 40 years away. */
static int64_t match(const struct cron *self, int64_t local_s, enum direction direction)
{
    for (;;) {
        struct tm date;
        gmtime_r(&(time_t){local_s}, &date);
        int days = days_of(date.tm_year + 1900, date.tm_mon + 1);
        int64_t passed_s = date.tm_hour * HOUR_S + date.tm_min * MINUTE_S + date.tm_sec;
        bool is_day =
            has(self->days, date.tm_mday) || (has(self->days, LAST_DAY) && date.tm_mday == days);
        bool is_weekday =
            has(self->weekdays, date.tm_wday) ||
            has(self->weekdays, (date.tm_mday + 6) / WEEK * WEEK + date.tm_wday) ||
            (date.tm_mday + WEEK > days && has(self->weekdays, LAST_WEEK * WEEK + date.tm_wday));
        if (!has(self->months, date.tm_mon + 1)) {
            local_s =
                leave(local_s, (date.tm_mday - 1) * DAY_S + passed_s, days * DAY_S, direction);
        } else if (self->takes_either ? is_day || is_weekday : is_day && is_weekday) {
            int64_t at_s = match_in_day(self, passed_s, direction);
            local_s += at_s - passed_s;
            if (at_s >= 0 && at_s < DAY_S) {
                return local_s;
            }
        } else {
            local_s = leave(local_s, passed_s, DAY_S, direction);
        }
    }
}

/* The nearest run, which may be at `time_s` itself. Outside 1970 to 2399, it may give up. */
static int64_t nearest_run_s(const struct cron *self, int64_t time_s, enum direction direction)
{
    if (self->names_hours) {
        int64_t local_s = direction == FORWARDS ? zone_reached_s(self->zone, time_s - 1) + 1
                                                : zone_reached_s(self->zone, time_s);
        return zone_reaches_s(self->zone, match(self, local_s, direction));
    }
    while (time_s > 0 && time_s < END_S) {
        int64_t offset_s = zone_offset_s(self->zone, time_s);
        int64_t run_s = match(self, time_s + offset_s, direction) - offset_s;
        if (!zone_changes(self->zone, time_s, run_s, &time_s)) {
            return run_s;
        }
    }
    return time_s;
}

static int64_t second_of(uint64_t time_us)
{
    return (int64_t) min_u64(time_us / SECOND_US, END_S - 1);
}

uint64_t cron_next_us(const struct cron *self, uint64_t after_us)
{
    int64_t run_s = nearest_run_s(self, second_of(after_us) + 1, FORWARDS);
    return run_s < END_S ? (uint64_t) run_s * SECOND_US : CRON_NEVER;
}

uint64_t cron_newest_us(const struct cron *self, uint64_t until_us)
{
    int64_t run_s = nearest_run_s(self, second_of(until_us), BACKWARDS);
    return run_s > 0 ? (uint64_t) run_s * SECOND_US : 0;
}
