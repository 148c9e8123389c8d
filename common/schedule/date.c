/* date: see the header. */
#include "common/schedule/date.h"

#include <ctype.h>
#include <stdlib.h>
#include <time.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/schedule/zone.h"

#define SECOND_US UINT64_C(1000000)
/* Far after any date, but too small to cause an overflow. */
#define SECONDS_MAX UINT64_C(1000000000000)

enum { DIGITS_OF_SECONDS = 10, DIGITS_OF_MS = 13 };
enum rounding { ROUND_DOWN, ROUND_UP };

static bool sign_take(struct span *rest, const char *signs)
{
    if (rest->size == 0 || rest->data[0] == 0 || strchr(signs, rest->data[0]) == NULL) {
        return false;
    }
    *rest = span_after(*rest, 1);
    return true;
}

static bool number_take(struct span *rest, size_t digits, unsigned highest, int *ret_number)
{
    uint64_t number = 0;
    if (rest->size < digits || str_to_u64(span_make(rest->data, digits), &number) != 0 ||
        number > highest) {
        return false;
    }
    *rest = span_after(*rest, digits);
    *ret_number = (int) number;
    return true;
}

/* Cut off a fraction of a second, such as ".25", if there is one. */
static uint64_t fraction_take_us(struct span *rest, enum rounding rounding)
{
    uint64_t us = 0;
    bool has_more = false;
    int digit = 0;
    if (rest->size >= 2 && isdigit(rest->data[1]) && sign_take(rest, ".,")) {
        for (uint64_t unit = SECOND_US / 10; number_take(rest, 1, 9, &digit); unit /= 10) {
            us += (uint64_t) digit * unit;
            has_more |= unit == 0 && digit != 0;
        }
    }
    return us + (has_more && rounding == ROUND_UP);
}

/* Cut off a date and its time of day, up to the zone. */
static bool local_take(struct span *rest, enum rounding rounding, int64_t *ret_local_s,
                       uint64_t *ret_fraction_us)
{
    struct tm date = {0};
    int month = 0;
    if (!number_take(rest, 4, 9999, &date.tm_year) || !sign_take(rest, "-") ||
        !number_take(rest, 2, 12, &month) || !sign_take(rest, "-") ||
        !number_take(rest, 2, 31, &date.tm_mday)) {
        return false;
    }
    if (rest->size >= 2 && isdigit(rest->data[1]) && sign_take(rest, "Tt ")) {
        if (!number_take(rest, 2, 23, &date.tm_hour) || !sign_take(rest, ":") ||
            !number_take(rest, 2, 59, &date.tm_min)) {
            return false;
        }
        if (sign_take(rest, ":")) {
            if (!number_take(rest, 2, 59, &date.tm_sec)) {
                return false;
            }
            *ret_fraction_us = fraction_take_us(rest, rounding);
        }
    }
    date.tm_year -= 1900;
    date.tm_mon = month - 1;
    *ret_local_s = timegm(&date);
    return date.tm_mon == month - 1; /* timegm moves 30 February into March */
}

/* Read Z, +02:00, -0530 or +02. A space counts as +. */
static bool offset_read(struct span text, int64_t *ret_offset_s)
{
    int64_t minute_s = span_begins_with(text, span_of("-")) ? -60 : 60;
    int hours = 0;
    int minutes = 0;
    if (!sign_take(&text, "Zz") &&
        (!sign_take(&text, "+- ") || !number_take(&text, 2, 23, &hours) ||
         ((sign_take(&text, ":") || text.size != 0) && !number_take(&text, 2, 59, &minutes)))) {
        return false;
    }
    *ret_offset_s = (hours * 60 + minutes) * minute_s;
    return text.size == 0;
}

static bool seconds_read(struct span text, enum rounding rounding, uint64_t *ret_us)
{
    struct span fraction = span_after(text, span_find(text, '.'));
    uint64_t seconds = 0;
    if (str_to_u64(str_take(&text, '.'), &seconds) != 0 || seconds > SECONDS_MAX) {
        return false;
    }
    uint64_t us = seconds * SECOND_US + fraction_take_us(&fraction, rounding);
    if (fraction.size == 0) {
        *ret_us = us;
    }
    return fraction.size == 0;
}

/* Read seconds or milliseconds since 1970. The number of digits tells which. */
static bool number_read(struct span text, uint64_t *ret_us)
{
    uint64_t ms = 0;
    if (span_begins_with(text, span_of("0"))) {
        return false;
    }
    if (text.size == DIGITS_OF_MS && str_to_u64(text, &ms) == 0) {
        *ret_us = ms * 1000;
        return true;
    }
    return span_find(text, '.') == DIGITS_OF_SECONDS && seconds_read(text, ROUND_UP, ret_us);
}

/* Dates before 1970 give 1, because 0 means "no date". */
static uint64_t us_of(int64_t utc_s, uint64_t fraction_us)
{
    return utc_s > 0 ? (uint64_t) utc_s * SECOND_US + fraction_us : 1;
}

bool date_read(struct span text, uint64_t *ret_us)
{
    int64_t local_s = 0;
    int64_t offset_s = 0;
    uint64_t fraction_us = 0;
    if (!local_take(&text, ROUND_DOWN, &local_s, &fraction_us) ||
        (text.size != 0 && !span_is(str_trim(text), "UTC") && !offset_read(text, &offset_s) &&
         !offset_read(str_trim(text), &offset_s))) {
        return false;
    }
    *ret_us = us_of(local_s - offset_s, fraction_us);
    return true;
}

bool date_read_seconds(struct span text, uint64_t *ret_us)
{
    return seconds_read(text, ROUND_DOWN, ret_us);
}

static int refuse(struct buf *why, struct span text, const char *reason)
{
    buf_printf(why,
               "at: '%s' %s; write 2030-05-17T09:30:00Z, 2030-05-17T09:30+02:00 or '2030-05-17 "
               "09:30 Europe/Berlin'",
               STR_ESCAPE(48, text), reason);
    return ERR_BAD_FORMAT;
}

int date_parse(struct span text, struct span zone, struct buf *why, uint64_t *ret_us)
{
    struct span rest = str_trim(text);
    int64_t local_s = 0;
    int64_t offset_s = 0;
    uint64_t fraction_us = 0;
    const struct zone *rules = NULL;
    int result = zone_find(zone, why, &rules);
    if (result != 0 || number_read(rest, ret_us)) {
        return result;
    }
    if (!local_take(&rest, ROUND_UP, &local_s, &fraction_us)) {
        return refuse(why, text, "is not a date");
    }
    rest = str_trim(rest);
    if (!offset_read(rest, &offset_s)) {
        if (rest.size == 0 && zone.size == 0) {
            return refuse(why, text, "has no zone");
        }
        if (rest.size != 0 && !isalpha(rest.data[0])) {
            return refuse(why, text, "is not a date");
        }
        if (rest.size != 0 && zone_find(rest, why, &rules) != 0) {
            return ERR_NOT_FOUND;
        }
        offset_s = local_s - zone_reaches_s(rules, local_s);
    }
    *ret_us = us_of(local_s - offset_s, fraction_us);
    return 0;
}

void date_append(struct buf *out, uint64_t time_us, struct span zone)
{
    LOCAL_BUF(why);
    const struct zone *rules = NULL;
    (void) zone_find(zone, &why, &rules); /* otherwise UTC */
    int64_t time_s = (int64_t) (time_us / SECOND_US);
    int minutes = (int) (zone_offset_s(rules, time_s) / 60);
    unsigned fraction_us = (unsigned) (time_us % SECOND_US);
    struct tm date;
    gmtime_r(&(time_t){time_s + (int64_t) minutes * 60}, &date);
    buf_printf(out, "%04d-%02d-%02dT%02d:%02d:%02d", date.tm_year + 1900, date.tm_mon + 1,
               date.tm_mday, date.tm_hour, date.tm_min, date.tm_sec);
    if (fraction_us % 1000 != 0) {
        buf_printf(out, ".%06u", fraction_us);
    } else if (fraction_us != 0) {
        buf_printf(out, ".%03u", fraction_us / 1000);
    }
    if (rules == NULL) {
        buf_append_byte(out, 'Z');
    } else {
        buf_printf(out, "%c%02d:%02d", minutes < 0 ? '-' : '+', abs(minutes) / 60,
                   abs(minutes) % 60);
    }
}
