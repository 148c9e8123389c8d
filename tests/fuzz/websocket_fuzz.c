/* websocket_fuzz: any bytes as the input of a WebSocket. The result must not depend on where reads
 * split them. The first byte is the size of the reads. */
#include "common/base/invariant.h"
#include "common/base/mem.h"

#include "frontd/http/api/websocket.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static unsigned decode(struct span input, size_t step, struct buf *out)
{
    struct websocket *codec = websocket_new(input.size % 2 != 0);
    struct buf answers = {0};
    unsigned status = 0;
    for (size_t at = 0; at < input.size && status == 0; at += step) {
        size_t size = input.size - at < step ? input.size - at : step;
        uint8_t *read = mem_new(size); /* of the exact size, for the sanitizer */
        memcpy(read, input.data + at, size);
        buf_reset(&answers);
        status = websocket_decode(codec, read, &size, &answers);
        INVARIANT(size <= step && answers.size <= 127);
        buf_append(out, span_make(read, size));
        mem_free(read);
    }
    buf_release(&answers);
    websocket_destroy(&codec);
    return status;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf whole = {0};
    struct buf split = {0};
    if (size > 1) {
        struct span input = span_make(data + 1, size - 1);
        unsigned status = decode(input, size, &whole);
        unsigned split_status = decode(input, 1U + data[0], &split);
        INVARIANT(status == split_status && span_equal(buf_span(&whole), buf_span(&split)));
    }
    buf_release(&whole);
    buf_release(&split);
    return 0;
}
