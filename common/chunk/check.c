/* check: see the header. Compares checksums and decodes nothing: blocks were decoded before they were
 * written. */
#include "common/chunk/check.h"

#include "common/base/crc32c.h"
#include "common/base/err.h"

static int get_heads(const struct chunk_check *self, struct buf *heads)
{
    size_t size = 0;
    int error = self->get(self->ud, 0, CHUNK_HEADER_BYTES, heads);
    if (error == 0) {
        error = chunk_heads_bytes(buf_span(heads), &size);
    }
    if (error == 0) {
        error = self->get(self->ud, heads->size, size - heads->size, heads);
    }
    return error == 0 && heads->size < size ? ERR_CORRUPT : error;
}

/* `at`: where the chunk's head is. */
static int check_blocks(const struct chunk_check *self, const struct chunk *chunk, size_t at)
{
    LOCAL_BUF(stored);
    struct chunk_block block = {0};
    int error = 0;
    while (error == 0 && chunk_block_next(chunk, &block)) {
        buf_reset(&stored);
        error = self->get(self->ud, at + block.position, block.bytes, &stored);
        if (error == 0 || error == ERR_IO) {
            bool is_intact = error == 0 && stored.size == block.bytes &&
                             crc32c_extend(0, buf_span(&stored)) == block.crc;
            self->visit(self->ud, &chunk->stream, &block, is_intact);
            error = 0;
        }
    }
    return error;
}

int chunk_check(const struct chunk_check *self)
{
    LOCAL_BUF(heads);
    LOCAL_BUF(first);
    int error = get_heads(self, &heads);
    bool has_blocks =
        error == 0 && (self->get(self->ud, heads.size, 1, &first) != 0 || first.size != 0);
    for (size_t at = 0; error == 0 && has_blocks && at < heads.size;) {
        struct chunk chunk = {0};
        error = chunk_open(&chunk, span_make(heads.data + at, heads.size - at), NULL);
        if (error == 0) {
            error = check_blocks(self, &chunk, at);
            at += chunk.head.size;
            chunk_close(&chunk);
        }
    }
    return error;
}
