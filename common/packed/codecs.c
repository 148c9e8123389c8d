/* codecs: see the header. Each library writes into room of a fixed size. Must never let the input
 * decide how much memory is used. */
#include "common/packed/codecs.h"

#define ZLIB_CONST
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "common/base/bytes.h"
#include "common/base/err.h"

/* Each function appends to `out`, which has room for `size_max` bytes. */
typedef int codec_fn(struct span bytes, size_t size_max, struct buf *out, bool *ret_is_usual);

static int outcome(bool is_done, bool is_full)
{
    return is_done ? 0 : is_full ? ERR_TOO_LARGE : ERR_PROTOCOL;
}

static int read_gzip(struct span bytes, size_t size_max, struct buf *out, bool *ret_is_usual)
{
    z_stream stream = {.next_in = bytes.data,
                       .avail_in = (uInt) bytes.size,
                       .next_out = out->data,
                       .avail_out = (uInt) size_max};
    int result = inflateInit2(&stream, 16 + MAX_WBITS);
    *ret_is_usual = true;
    while (result == Z_OK && (result = inflate(&stream, Z_FINISH)) == Z_STREAM_END &&
           stream.avail_in != 0) {
        result = inflateReset(&stream); /* another member follows */
        *ret_is_usual = false;
    }
    (void) inflateEnd(&stream); /* only frees memory */
    buf_advance(out, size_max - stream.avail_out);
    return result == Z_MEM_ERROR ? ERR_NO_MEMORY
                                 : outcome(result == Z_STREAM_END, stream.avail_out == 0);
}

static int read_snappy_block(struct span bytes, size_t size_max, struct buf *out)
{
    size_t size = size_max - out->size;
    snappy_status status = snappy_uncompress((const char *) bytes.data, bytes.size,
                                             (char *) out->data + out->size, &size);
    buf_advance(out, status == SNAPPY_OK ? size : 0);
    return outcome(status == SNAPPY_OK, status == SNAPPY_BUFFER_TOO_SMALL);
}

/* One block, or Java's framing: a magic number, two versions, and blocks with their lengths. */
static int read_snappy(struct span bytes, size_t size_max, struct buf *out, bool *ret_is_usual)
{
    enum { MAGIC_BYTES = 8 };
    static const uint8_t header[] = {0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1};
    if (!span_begins_with(bytes, span_make(header, MAGIC_BYTES))) {
        *ret_is_usual = true;
        return read_snappy_block(bytes, size_max, out);
    }
    if (bytes.size < sizeof(header)) {
        return ERR_PROTOCOL;
    }
    *ret_is_usual = span_begins_with(bytes, span_make(header, sizeof(header)));
    int error = 0;
    for (struct span rest = span_after(bytes, sizeof(header)); error == 0 && rest.size != 0;) {
        size_t size = rest.size > 4 ? __builtin_bswap32(bytes_get_u32(rest.data)) : 0;
        if (size == 0 || size > rest.size - 4) {
            return ERR_PROTOCOL;
        }
        error = read_snappy_block(span_make(rest.data + 4, size), size_max, out);
        rest = span_after(rest, 4 + size);
    }
    return error;
}

/* Java's client reads neither blocks that depend on each other nor the ID of a dictionary. */
static bool is_usual_lz4(struct span frame)
{
    enum { MAGIC = 0x184d2204, AT_FLAGS = 4, INDEPENDENT = 0x20, DICTIONARY = 0x01 };
    return frame.size > AT_FLAGS && bytes_get_u32(frame.data) == MAGIC &&
           (frame.data[AT_FLAGS] & (INDEPENDENT | DICTIONARY)) == INDEPENDENT;
}

static int read_lz4(struct span bytes, size_t size_max, struct buf *out, bool *ret_is_usual)
{
    LZ4F_dctx *context = NULL;
    size_t result = LZ4F_createDecompressionContext(&context, LZ4F_VERSION);
    size_t taken = 1;
    if (LZ4F_isError(result)) {
        return ERR_NO_MEMORY;
    }
    *ret_is_usual = is_usual_lz4(bytes);
    while (!LZ4F_isError(result) && bytes.size != 0 && taken != 0) { /* once for each frame */
        size_t size = size_max - out->size;
        taken = bytes.size;
        result = LZ4F_decompress(context, out->data + out->size, &size, bytes.data, &taken, NULL);
        bytes = span_after(bytes, taken);
        buf_advance(out, size);
        *ret_is_usual &= bytes.size == 0;
    }
    (void) LZ4F_freeDecompressionContext(context); /* only frees memory */
    return outcome(result == 0 && bytes.size == 0, out->size == size_max);
}

/* One frame of today's format. A client that reads it as a stream refuses a window over 128 MiB. */
static bool is_usual_zstd(struct span frame)
{
    enum { AT_FLAGS = 4, AT_WINDOW = 5, NO_WINDOW = 0x20, WINDOW_MAX = (27 - 10) << 3 };
    return frame.size > AT_WINDOW && bytes_get_u32(frame.data) == ZSTD_MAGICNUMBER &&
           ((frame.data[AT_FLAGS] & NO_WINDOW) != 0 || frame.data[AT_WINDOW] <= WINDOW_MAX) &&
           ZSTD_findFrameCompressedSize(frame.data, frame.size) == frame.size;
}

static int read_zstd(struct span bytes, size_t size_max, struct buf *out, bool *ret_is_usual)
{
    size_t size = ZSTD_decompress(out->data, size_max, bytes.data, bytes.size);
    ZSTD_ErrorCode code = ZSTD_getErrorCode(size);
    buf_advance(out, ZSTD_isError(size) ? 0 : size);
    *ret_is_usual = is_usual_zstd(bytes);
    return code == ZSTD_error_memory_allocation
               ? ERR_NO_MEMORY
               : outcome(!ZSTD_isError(size), code == ZSTD_error_dstSize_tooSmall);
}

int codecs_decompress(unsigned codec, struct span bytes, size_t size_max, struct buf *out,
                      bool *ret_is_usual)
{
    static codec_fn *const functions[] = {[PACKED_GZIP] = read_gzip,
                                          [PACKED_SNAPPY] = read_snappy,
                                          [PACKED_LZ4] = read_lz4,
                                          [PACKED_ZSTD] = read_zstd};
    bool ignored;
    buf_reset(out);
    if (codec == PACKED_NONE || codec > PACKED_ZSTD) {
        return ERR_UNSUPPORTED;
    }
    (void) buf_reserve(out, size_max);
    return functions[codec](bytes, size_max, out, ret_is_usual != NULL ? ret_is_usual : &ignored);
}
