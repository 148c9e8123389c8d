/* position: see the header. */
#include "common/show/position.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"

#define AT(name)  RAILGUN__START__AT__AT_##name
#define SECOND_US UINT64_C(1000000)
#define DAY_S     86400
/* far after any date, but too small to cause an overflow */
#define TIME_S_MAX UINT64_C(1000000000000)

/* Parse ".25" to 250,000; *text moves past it. Returns 0 or ERR_BAD_FORMAT. */
static int fraction_us(const char **text, uint64_t *ret_us)
{
    uint64_t unit = SECOND_US;
    *ret_us = 0;
    if (**text != '.' && **text != ',') {
        return 0;
    }
    const char *at = *text + 1;
    for (; *at >= '0' && *at <= '9'; at++) {
        unit /= 10;
        *ret_us += (uint64_t) (*at - '0') * unit; /* digits beyond microseconds are ignored */
    }
    bool is_empty = at == *text + 1;
    *text = at;
    return is_empty ? ERR_BAD_FORMAT : 0;
}

/* Parse what follows a time of day: nothing, Z, UTC, +02:00, -0530 or +02. In a URL, a plus that
 * is not encoded becomes a space. */
static bool zone_s(const char *text, long *ret_s)
{
    const char *at = text + strspn(text, " ");
    struct tm parts = {0};
    LOCAL_BUF(zone);
    *ret_s = 0;
    if (*text == '\0' || strcasecmp(at, "Z") == 0 || strcmp(at, "UTC") == 0) {
        return true;
    }
    buf_printf(&zone, "%s%s", at != text && *at != '+' && *at != '-' ? "+" : "", at);
    const char *rest = strptime(buf_text(&zone), "%z", &parts);
    bool is_good = rest != NULL && *rest == '\0' && labs(parts.tm_gmtoff) < DAY_S;
    *ret_s = parts.tm_gmtoff;
    return is_good;
}

/* Parse a date. Without a zone, it is in UTC. */
static int date_us(const char *text, uint64_t *ret_us)
{
    static const char *const forms[] = {"%Y-%m-%dT%H:%M:%S", "%Y-%m-%dt%H:%M:%S",
                                        "%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M",
                                        "%Y-%m-%d %H:%M",    "%Y-%m-%d"};
    enum { WITH_SECONDS = 3, DAY_ONLY = 5 };
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        long east_s = 0;
        struct tm parts = {0};
        uint64_t us = 0;
        const char *rest = strptime(text, forms[i], &parts);
        if (rest == NULL || (i < WITH_SECONDS && fraction_us(&rest, &us) != 0) ||
            (i == DAY_ONLY && *rest != '\0' && *rest != 'Z') || !zone_s(rest, &east_s)) {
            continue;
        }
        time_t seconds = timegm(&parts) - east_s;
        if (seconds > 0 || strspn(text, "0123456789") == strlen("1970")) {   /* not 26-11-20 */
            *ret_us = seconds > 0 ? (uint64_t) seconds * SECOND_US + us : 1; /* the beginning */
            return 0;
        }
    }
    return ERR_BAD_FORMAT;
}

static int time_us(const char *text, uint64_t *ret_us)
{
    uint64_t number = 0;
    if (text[0] == '-') {
        uint64_t now_us = timesource_real_us(timesource_system());
        bool lacks_unit = str_to_u64(span_of(text + 1), &number) == 0 && number != 0;
        if (lacks_unit || str_to_duration_ms(span_of(text + 1), &number) != 0) {
            return ERR_BAD_FORMAT;
        }
        *ret_us = number < now_us / 1000 ? now_us - number * 1000 : 1;
        return 0;
    }
    size_t digits = strspn(text, "0123456789");
    if (digits == 0 || (text[digits] != '\0' && text[digits] != '.')) {
        return date_us(text, ret_us);
    }
    const char *rest = text + digits;
    uint64_t part_us = 0;
    if (str_to_u64(span_make(text, digits), &number) != 0 || number > TIME_S_MAX ||
        fraction_us(&rest, &part_us) != 0 || *rest != '\0') {
        return ERR_BAD_FORMAT;
    }
    *ret_us = number * SECOND_US + part_us;
    return 0;
}

int position_parse(const char *text, struct position *ret_position)
{
    uint64_t number = 0;
    bool from_end = text[0] == '-';
    if (strcmp(text, "first") == 0 || strcmp(text, "latest") == 0) {
        *ret_position = (struct position){text[0] == 'f' ? AT(FIRST) : AT(LATEST), 0};
        return 0;
    }
    if (text[0] == '@') {
        int result = time_us(text + 1, &number);
        if (result == 0) {
            *ret_position = (struct position){AT(TIMESTAMP), number};
        }
        return result;
    }
    if (str_to_u64(span_of(from_end ? text + 1 : text), &number) < 0 || number == 0) {
        return ERR_BAD_FORMAT;
    }
    *ret_position = (struct position){from_end ? AT(LAST_N) : AT(OFFSET), number};
    return 0;
}
