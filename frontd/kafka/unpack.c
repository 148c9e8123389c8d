/* unpack: see the header. Each library writes into room of a fixed size. Must never let the input
 * decide how much memory is used. */
#include "frontd/kafka/unpack.h"

#define ZLIB_CONST
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "frontd/kafka/codec.h"

/* Each function appends to `out`, which has room for `size_max` bytes. */
typedef enum kafka_error unpack_fn(struct span packed, size_t size_max, struct buf *out);

static enum kafka_error outcome(bool is_done, bool is_full)
{
    return is_done ? KAFKA_OK : is_full ? KAFKA_MESSAGE_TOO_LARGE : KAFKA_INVALID_RECORD;
}

static enum kafka_error unpack_gzip(struct span packed, size_t size_max, struct buf *out)
{
    z_stream stream = {.next_in = packed.data,
                       .avail_in = (uInt) packed.size,
                       .next_out = out->data,
                       .avail_out = (uInt) size_max};
    int result = inflateInit2(&stream, 16 + MAX_WBITS);
    while (result == Z_OK && (result = inflate(&stream, Z_FINISH)) == Z_STREAM_END &&
           stream.avail_in != 0) {
        result = inflateReset(&stream); /* another member follows */
    }
    (void) inflateEnd(&stream); /* only frees memory */
    buf_advance(out, size_max - stream.avail_out);
    return outcome(result == Z_STREAM_END, stream.avail_out == 0);
}

static enum kafka_error unpack_snappy_block(struct span packed, size_t size_max, struct buf *out)
{
    size_t size = size_max - out->size;
    snappy_status status = snappy_uncompress((const char *) packed.data, packed.size,
                                             (char *) out->data + out->size, &size);
    buf_advance(out, status == SNAPPY_OK ? size : 0);
    return outcome(status == SNAPPY_OK, status == SNAPPY_BUFFER_TOO_SMALL);
}

/* One block, or Java's framing: a header, and blocks with their lengths. */
static enum kafka_error unpack_snappy(struct span packed, size_t size_max, struct buf *out)
{
    static const uint8_t magic[] = {0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0};
    struct kafka_in in = {.rest = packed};
    if (!span_begins_with(packed, span_make(magic, sizeof(magic)))) {
        return unpack_snappy_block(packed, size_max, out);
    }
    KAFKA_READ(&in, SKIP(I64), SKIP(I32), SKIP(I32));
    enum kafka_error error = outcome(!in.is_bad, false);
    while (error == KAFKA_OK && in.rest.size != 0) {
        struct span block = {0};
        KAFKA_READ(&in, GET_BYTES(BYTES, &block));
        error = block.size != 0 ? unpack_snappy_block(block, size_max, out) : KAFKA_INVALID_RECORD;
    }
    return error;
}

static enum kafka_error unpack_lz4(struct span packed, size_t size_max, struct buf *out)
{
    LZ4F_dctx *context = NULL;
    size_t result = LZ4F_createDecompressionContext(&context, LZ4F_VERSION);
    size_t taken = 1;
    while (!LZ4F_isError(result) && packed.size != 0 && taken != 0) { /* once for each frame */
        size_t size = size_max - out->size;
        taken = packed.size;
        result = LZ4F_decompress(context, out->data + out->size, &size, packed.data, &taken, NULL);
        packed = span_make(packed.data + taken, packed.size - taken);
        buf_advance(out, size);
    }
    (void) LZ4F_freeDecompressionContext(context); /* only frees memory */
    return outcome(result == 0 && packed.size == 0, out->size == size_max);
}

static enum kafka_error unpack_zstd(struct span packed, size_t size_max, struct buf *out)
{
    size_t size = ZSTD_decompress(out->data, size_max, packed.data, packed.size);
    buf_advance(out, ZSTD_isError(size) ? 0 : size);
    return outcome(!ZSTD_isError(size), ZSTD_getErrorCode(size) == ZSTD_error_dstSize_tooSmall);
}

enum kafka_error kafka_unpack(unsigned compression, struct span packed, size_t size_max,
                              struct buf *out)
{
    static unpack_fn *const functions[] = {[KAFKA_GZIP] = unpack_gzip,
                                           [KAFKA_SNAPPY] = unpack_snappy,
                                           [KAFKA_LZ4] = unpack_lz4,
                                           [KAFKA_ZSTD] = unpack_zstd};
    buf_reset(out);
    if (compression == KAFKA_PLAIN || compression > KAFKA_ZSTD) {
        return KAFKA_UNSUPPORTED_COMPRESSION_TYPE;
    }
    (void) buf_reserve(out, size_max);
    return functions[compression](packed, size_max, out);
}
