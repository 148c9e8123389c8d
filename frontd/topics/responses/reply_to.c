/* reply_to: see the header. Must never accept two texts for the same address. So it refuses a long
 * text whose node is 0, and a short text whose last letter has unused bits that are not zero. */
#include "frontd/topics/responses/reply_to.h"

#include "common/base/base64.h"
#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/invariant.h"

/* Three bytes make four letters. The short text leaves out the letters of a node 0. */
enum { RAW_SIZE = 1 + 8 + 8 + 4, LETTERS_MAX = REPLY_TO_SIZE_MAX - 1 };

size_t reply_to_write(const struct reply_to *self, uint8_t out[REPLY_TO_SIZE_MAX])
{
    uint8_t raw[RAW_SIZE];
    INVARIANT(self->frontd <= UINT8_MAX);
    raw[0] = (uint8_t) self->frontd;
    bytes_put_u64(raw + 1, self->request);
    bytes_put_u64(raw + 9, self->secret);
    bytes_put_u32(raw + 17, self->node);
    out[0] = '$';
    (void) base64_encode_to(BASE64_URL, span_make(raw, RAW_SIZE), out + 1); /* all the letters */
    return self->node == 0 ? REPLY_TO_ALONE_SIZE : REPLY_TO_SIZE_MAX;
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
    size_t size = 0;
    if (!base64_decode_to(BASE64_URL, span_make(letters, LETTERS_MAX), raw, &size) ||
        size != RAW_SIZE) {
        return ERR_BAD_REQUEST;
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
