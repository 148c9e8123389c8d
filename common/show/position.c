/* position: see the header. */
#include "common/show/position.h"

#include <string.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/schedule/date.h"

#define AT(name) RAILGUN__START__AT__AT_##name

/* Parse what follows the @: a date, seconds since 1970, or a time ago such as -10m. */
static bool time_read(struct span text, uint64_t *ret_us)
{
    if (!span_begins_with(text, span_of("-"))) {
        /* 2026, 202611, 20261120 and 202611202140 are dates without dashes. As seconds, they would
         * lie before or after all records. */
        size_t digits = span_find(text, '.');
        bool lacks_dashes = digits % 4 == 0 || digits == 6;
        return (!lacks_dashes && date_read_seconds(text, ret_us)) || date_read(text, ret_us);
    }
    uint64_t ago_ms = 0;
    bool lacks_unit = str_to_u64(span_after(text, 1), &ago_ms) == 0 && ago_ms != 0;
    if (lacks_unit || str_to_duration_ms(span_after(text, 1), &ago_ms) != 0) {
        return false;
    }
    uint64_t now_us = timesource_real_us(timesource_system());
    *ret_us = ago_ms < now_us / 1000 ? now_us - ago_ms * 1000 : 1;
    return true;
}

int position_parse(const char *text, struct position *ret_position)
{
    uint64_t number = 0;
    bool from_end = text[0] == '-';
    if (strcmp(text, "first") == 0 || strcmp(text, "latest") == 0) {
        *ret_position = (struct position){text[0] == 'f' ? AT(FIRST) : AT(LATEST), 0};
        return 0;
    }
    if (text[0] == '@' && time_read(span_of(text + 1), &number)) {
        *ret_position = (struct position){AT(TIMESTAMP), number};
        return 0;
    }
    if (str_to_u64(span_of(from_end ? text + 1 : text), &number) < 0 || number == 0) {
        return ERR_BAD_FORMAT;
    }
    *ret_position = (struct position){from_end ? AT(LAST_N) : AT(OFFSET), number};
    return 0;
}

int position_parse_time(const char *text, uint64_t *ret_us)
{
    struct position position;
    if (position_parse(text, &position) != 0 || (position.at != RAILGUN__START__AT__AT_FIRST &&
                                                 position.at != RAILGUN__START__AT__AT_TIMESTAMP)) {
        return ERR_BAD_FORMAT;
    }
    *ret_us = position.at == RAILGUN__START__AT__AT_TIMESTAMP ? position.value : 0;
    return 0;
}
