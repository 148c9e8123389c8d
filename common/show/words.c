/* words: see the header. Does not depend on the locale. */
#include "common/show/words.h"

#include <inttypes.h>

#include "common/base/json.h"
#include "common/base/str.h"

static const struct unit {
    uint64_t ms;
    const char *name;
} units[] = {{86400000, "d"}, {3600000, "h"}, {60000, "min"}, {1000, "s"}, {1, "ms"}};

const char *words_count(uint64_t count, char out[WORDS_SIZE])
{
    const char *digits = STR_FORMAT(24, "%" PRIu64, count);
    char *to = out;
    for (size_t left = strlen(digits); left != 0; left--) {
        if (left % 3 == 0 && to != out) {
            *to++ = ',';
        }
        *to++ = *digits++;
    }
    *to = '\0';
    return out;
}

const char *words_age(uint64_t ms, char out[WORDS_SIZE])
{
    const struct unit *unit = units;
    while (unit->ms > 1000 && ms < 2 * unit->ms) {
        unit++;
    }
    return str_format(out, WORDS_SIZE, "%" PRIu64 " %s", ms / unit->ms, unit->name);
}

const char *words_period(uint64_t ms, char out[WORDS_SIZE])
{
    const struct unit *unit = units;
    while (unit->ms > 1 && (ms == 0 || ms % unit->ms != 0)) {
        unit++;
    }
    return str_format(out, WORDS_SIZE, "%" PRIu64 " %s", ms / unit->ms, unit->name);
}

void words_add(struct buf *list, const char *text)
{
    buf_printf(list, "%s%s", list->size != 0 ? ", " : "", text);
}

void words_begin(struct buf *out, struct span text, size_t most)
{
    size_t size = text.size < most ? text.size : most;
    while (size != 0 && size < text.size && size + 3 > most && (text.data[size] & 0xc0) == 0x80) {
        size--;
    }
    buf_append(out, span_make(text.data, size));
    buf_append_text(out, size < text.size ? "..." : "");
}

size_t words_plain_size(struct span text)
{
    size_t size = utf8_size(text);
    bool is_control = text.data[0] < 0x20 || text.data[0] == 0x7f ||
                      (size == 2 && text.data[0] == 0xc2 && text.data[1] < 0xa0);
    return is_control ? 0 : size;
}

void words_escape(struct buf *out, struct span text, const char *kept)
{
    while (text.size != 0) {
        bool is_kept = text.data[0] != '\0' && strchr(kept, text.data[0]) != NULL;
        size_t size = is_kept ? 1 : words_plain_size(text);
        if (size == 0) {
            buf_printf(out, "\\x%02x", text.data[0]);
        }
        buf_append(out, span_make(text.data, size));
        text = span_after(text, size != 0 ? size : 1);
    }
}

void words_put_time(struct output *out, const char *name, uint64_t time_us)
{
    if (time_us == 0) {
        output_unknown(out, name);
    } else if (output_is_json(out)) {
        output_text(out, name, span_of(TIME_TEXT(time_us)));
    } else { /* output_choose needs the number */
        LOCAL_BUF(digits);
        json_unsigned(&digits, time_us);
        output_text_as(out, name, buf_span(&digits), TIME_TEXT(time_us));
    }
}
