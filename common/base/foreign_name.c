/* foreign_name: see the header. */
#include "common/base/foreign_name.h"

#include "common/base/json.h"
#include "common/base/name.h"

static const char PREFIX[] = "_b64-";
static const char DIGITS[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

void foreign_name_encode(struct buf *out, struct span foreign)
{
    if (name_check(foreign) == NULL && !span_begins_with(foreign, span_of(PREFIX))) {
        buf_append(out, foreign);
        return;
    }
    buf_append_text(out, PREFIX);
    size_t at = out->size;
    json_base64(out, foreign);
    for (; at < out->size && out->data[at] != '='; at++) {
        out->data[at] = out->data[at] == '+' ? '-' : out->data[at] == '/' ? '_' : out->data[at];
    }
    out->size = at;
}

void foreign_name_decode(struct buf *out, struct span group)
{
    size_t start = out->size;
    uint32_t bits = 0;
    unsigned count = 0;
    bool is_encoded = span_begins_with(group, span_of(PREFIX));
    for (size_t i = strlen(PREFIX); is_encoded && i < group.size; i++) {
        const char *digit = memchr(DIGITS, group.data[i], sizeof(DIGITS) - 1);
        is_encoded = digit != NULL;
        bits = (bits & 0xff) << 6 | (is_encoded ? (uint32_t) (digit - DIGITS) : 0);
        count += 6;
        if (count >= 8) {
            count -= 8;
            buf_append_byte(out, (uint8_t) (bits >> count));
        }
    }
    if (!is_encoded) {
        out->size = start;
        buf_append(out, group);
    }
}
