/* jet_time: see the header. */
#include "common/gateways/jet_time.h"

#include <stdlib.h>
#include <time.h>

#include "common/base/json.h"
#include "common/base/str.h"
#include "common/schedule/date.h"

/* The last `count` digits of the number, and the sign that follows them. */
static void digits_append(struct buf *out, int number, size_t count, uint8_t sign)
{
    uint8_t *at = buf_reserve(out, count + 1);
    for (size_t i = count; i != 0; i--, number /= 10) {
        at[i - 1] = (uint8_t) ('0' + number % 10);
    }
    at[count] = sign;
    buf_advance(out, count + 1);
}

/* Each direct get shows a time, and strftime and printf are slow. */
void jet_time_append(struct buf *out, uint64_t us)
{
    time_t seconds = (time_t) (us / 1000000);
    struct tm parts;
    if (us == 0 || gmtime_r(&seconds, &parts) == NULL) {
        buf_append_text(out, "0001-01-01T00:00:00Z");
        return;
    }
    json_unsigned(out, (uint64_t) parts.tm_year + 1900);
    buf_append_byte(out, '-');
    digits_append(out, parts.tm_mon + 1, 2, '-');
    digits_append(out, parts.tm_mday, 2, 'T');
    digits_append(out, parts.tm_hour, 2, ':');
    digits_append(out, parts.tm_min, 2, ':');
    digits_append(out, parts.tm_sec, 2, '.');
    digits_append(out, (int) (us % 1000000), 6, 'Z');
}

void jet_time_put(struct json_writer *out, const char *name, uint64_t us)
{
    LOCAL_BUF(text);
    jet_time_append(&text, us);
    json_put_text(out, name, buf_span(&text));
}

uint64_t jet_time_read(struct span time)
{
    const uint64_t day_us = UINT64_C(86400) * 1000000;
    uint64_t us = 0;
    if (!date_read(time, &us)) {
        return 0;
    }
    return us < day_us ? 1 : us; /* clients write 1970 or the year 1 for "from the beginning" */
}

uint64_t jet_duration_ms(struct span text)
{
    static const struct {
        const char *name;
        double ms;
    } units[] = {{"ns", 1e-6}, {"us", 1e-3}, {"\u00b5s", 1e-3}, {"ms", 1},
                 {"s", 1e3},   {"m", 6e4},   {"h", 36e5}};
    char copy[64] = "";
    double ms = 0;
    if (str_copy(copy, sizeof(copy), text) != 0) {
        return 0;
    }
    for (const char *at = copy; *at != '\0';) {
        size_t digits = strspn(at, "0123456789.");
        struct span unit = span_make(at + digits, strcspn(at + digits, "0123456789."));
        size_t i = 0;
        while (i < sizeof(units) / sizeof(units[0]) && !span_is(unit, units[i].name)) {
            i++;
        }
        if (i == sizeof(units) / sizeof(units[0])) {
            return 0;
        }
        ms += strtod(at, NULL) * units[i].ms;
        at += digits + unit.size;
    }
    return ms < 1e15 ? (uint64_t) (ms + 0.5) : UINT64_MAX;
}
