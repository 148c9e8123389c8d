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
