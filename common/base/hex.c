/* hex: see the header. */
#include "common/base/hex.h"

static const char digits[] = "0123456789abcdef";

void hex_append(struct buf *out, struct span bytes)
{
    for (size_t i = 0; i < bytes.size; i++) {
        buf_append_byte(out, (uint8_t) digits[bytes.data[i] >> 4]);
        buf_append_byte(out, (uint8_t) digits[bytes.data[i] & 15]);
    }
}

char *hex_format(const uint8_t *bytes, size_t size, char *ret_text)
{
    for (size_t i = 0; i < size; i++) {
        ret_text[2 * i] = digits[bytes[i] >> 4];
        ret_text[2 * i + 1] = digits[bytes[i] & 15];
    }
    ret_text[2 * size] = '\0';
    return ret_text;
}

int hex_value(uint8_t digit)
{
    if (digit >= '0' && digit <= '9') {
        return digit - '0';
    }
    int lower = digit | 0x20;
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

bool hex_read(struct span text, uint8_t *ret_bytes, size_t size)
{
    if (text.size != 2 * size) {
        return false;
    }
    for (size_t i = 0; i < size; i++) {
        const char *high = memchr(digits, text.data[2 * i], sizeof(digits) - 1);
        const char *low = memchr(digits, text.data[2 * i + 1], sizeof(digits) - 1);
        if (high == NULL || low == NULL) {
            return false;
        }
        ret_bytes[i] = (uint8_t) ((high - digits) << 4 | (low - digits));
    }
    return true;
}
