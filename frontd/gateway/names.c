/* names: foreign names of groups, which may have any bytes, and texts of errors; see gateway.h. */
#include "frontd/gateway/gateway.h"

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/name.h"

static const char PREFIX[] = "_b64-";
static const char DIGITS[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

void gateway_group_name(struct buf *out, struct span foreign)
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

void gateway_foreign_name(struct buf *out, struct span group)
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

void gateway_error_text(struct buf *out, int error, struct span detail)
{
    const char *text = err_text(error);
    bool names_detail = strstr(text, "in the detail") != NULL; /* after a semicolon */
    buf_append(out, span_make(text, names_detail ? strcspn(text, ";") : strlen(text)));
    if (detail.size != 0 && !span_is(detail, text)) {
        buf_append_text(out, ": ");
        for (size_t i = 0; i < detail.size; i++) {
            buf_append_byte(out, detail.data[i] < ' ' ? ' ' : detail.data[i]);
        }
    }
}
