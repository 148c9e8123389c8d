/* reply_to: see the header. Must never accept two texts for the same address. So it refuses a long
 * text whose node is 0, and a short text whose last letter has unused bits that are not zero. */
#include "frontd/topics/responses/reply_to.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/invariant.h"

/* Three bytes make four letters. The short text leaves out the letters of a node 0. */
enum { RAW_SIZE = 1 + 8 + 8 + 4, LETTERS_MAX = REPLY_TO_SIZE_MAX - 1 };

static const char alphabet[64 + 1] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/* clang-format off */
/* The value of each letter plus 1, or 0 if it is not in the alphabet. */
static const uint8_t letter_values[256] = {
    ['A'] = 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13,
    14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26,
    ['a'] = 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39,
    40, 41, 42, 43, 44, 45, 46, 47, 48, 49, 50, 51, 52,
    ['0'] = 53, 54, 55, 56, 57, 58, 59, 60, 61, 62,
    ['-'] = 63, ['_'] = 64,
};
/* clang-format on */

size_t reply_to_write(const struct reply_to *self, uint8_t out[REPLY_TO_SIZE_MAX])
{
    uint8_t raw[RAW_SIZE];
    uint8_t *letter = out;
    INVARIANT(self->frontd <= UINT8_MAX);
    raw[0] = (uint8_t) self->frontd;
    bytes_put_u64(raw + 1, self->request);
    bytes_put_u64(raw + 9, self->secret);
    bytes_put_u32(raw + 17, self->node);
    *letter++ = '$';
    for (size_t i = 0; i < RAW_SIZE; i += 3) {
        uint32_t bits = (uint32_t) raw[i] << 16 | (uint32_t) raw[i + 1] << 8 | raw[i + 2];
        *letter++ = (uint8_t) alphabet[bits >> 18];
        *letter++ = (uint8_t) alphabet[bits >> 12 & 63];
        *letter++ = (uint8_t) alphabet[bits >> 6 & 63];
        *letter++ = (uint8_t) alphabet[bits & 63];
    }
    return self->node == 0 ? REPLY_TO_ALONE_SIZE : REPLY_TO_SIZE_MAX;
}

/* Returns below 64, or UINT32_MAX if the letter is not in the alphabet. */
static uint32_t letter_value(uint8_t letter)
{
    return (uint32_t) letter_values[letter] - 1;
}

bool reply_to_is_address(struct span text)
{
    return text.size != 0 && text.data[0] == '$';
}

int reply_to_read(struct span text, struct reply_to *ret_address)
{
    uint8_t letters[LETTERS_MAX];
    uint8_t raw[RAW_SIZE];
    if ((text.size != REPLY_TO_ALONE_SIZE && text.size != REPLY_TO_SIZE_MAX) ||
        !reply_to_is_address(text)) {
        return ERR_BAD_REQUEST;
    }
    /* A short text has no letters for the node. 'A' has the value 0, so the node is then 0. */
    memset(letters, 'A', sizeof(letters));
    memcpy(letters, text.data + 1, text.size - 1);
    for (size_t i = 0, at = 0; i < LETTERS_MAX; i += 4) {
        uint32_t bits = letter_value(letters[i]) << 18 | letter_value(letters[i + 1]) << 12 |
                        letter_value(letters[i + 2]) << 6 | letter_value(letters[i + 3]);
        if (bits >> 24 != 0) { /* a letter is not in the alphabet */
            return ERR_BAD_REQUEST;
        }
        raw[at++] = (uint8_t) (bits >> 16);
        raw[at++] = (uint8_t) (bits >> 8);
        raw[at++] = (uint8_t) bits;
    }
    uint32_t node = bytes_get_u32(raw + 17);
    if ((node == 0) != (text.size == REPLY_TO_ALONE_SIZE)) {
        return ERR_BAD_REQUEST;
    }
    *ret_address = (struct reply_to){
        .node = node,
        .frontd = raw[0],
        .request = bytes_get_u64(raw + 1),
        .secret = bytes_get_u64(raw + 9),
    };
    return 0;
}
