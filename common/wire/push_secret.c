/* push_secret: see the header. */
#include "common/wire/push_secret.h"

#include <strings.h>

#include "common/base/base64.h"
#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/base/text.h"

static const char PREFIX[] = "whsec_";
enum { PREFIX_SIZE = sizeof(PREFIX) - 1, KEY_MIN = 24, KEY_NEW = 32, KEY_MAX = 64 };

void push_secret_make(struct buf *out)
{
    uint8_t key[KEY_NEW];
    entropy_fill(key, sizeof(key));
    buf_append_text(out, PREFIX);
    base64_encode(out, span_make(key, sizeof(key)));
    explicit_bzero(key, sizeof(key));
}

int push_secret_read(struct span text, struct buf *key)
{
    if (text.size > PUSH_SECRET_TEXT_MAX || !span_begins_with(text, span_of(PREFIX))) {
        return ERR_BAD_FORMAT;
    }
    LOCAL_SECRET(bytes);
    bool is_valid = base64_decode_as(BASE64_STANDARD, span_after(text, PREFIX_SIZE), &bytes) &&
                    bytes.size >= KEY_MIN && bytes.size <= KEY_MAX;
    if (is_valid) {
        buf_append(key, buf_span(&bytes));
    }
    return is_valid ? 0 : ERR_BAD_FORMAT;
}

/* --- headers --- */

bool push_is_name_byte(uint8_t byte)
{
    return byte > ' ' && byte <= '~' && strchr("\"(),/:;<=>?@[\\]{}", byte) == NULL;
}

bool push_headers_next(struct span *rest, struct span *ret_name, struct span *ret_value)
{
    while (rest->size != 0) {
        struct span line = text_trim(str_take(rest, '\n'));
        if (line.size != 0) {
            *ret_name = str_take(&line, ':');
            *ret_value = text_trim(line);
            return true;
        }
    }
    return false;
}

/* Does pushd send this header, or does it belong to the connection? */
static bool is_reserved(struct span name)
{
    static const char *const names[] = {
        "content-", "webhook-",          "railgun-", "host",    "connection",  "keep-alive", "te",
        "trailer",  "transfer-encoding", "expect",   "upgrade", "traceparent", "tracestate"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        size_t size = strlen(names[i]);
        if ((names[i][size - 1] == '-' ? name.size >= size : name.size == size) &&
            strncasecmp((const char *) name.data, names[i], size) == 0) {
            return true;
        }
    }
    return false;
}

const char *push_headers_problem(struct span text)
{
    for (struct span name, value; push_headers_next(&text, &name, &value);) {
        bool is_valid = name.size != 0 && value.size != 0;
        for (size_t i = 0; i < name.size; i++) {
            is_valid = is_valid && push_is_name_byte(name.data[i]);
        }
        for (size_t i = 0; i < value.size; i++) {
            is_valid = is_valid && value.data[i] >= ' ' && value.data[i] <= '~';
        }
        if (!is_valid) {
            return "push.headers: each line must be `Name: value`, in printable ASCII";
        }
        if (is_reserved(name)) {
            return "push.headers: pushd itself sets Content-*, webhook-*, Railgun-*, Host, and the "
                   "headers of the connection and of traces";
        }
    }
    return NULL;
}
