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

/* Each function appends to `out`, which has room for `size_max` bytes. It may clear *is_usual. */
typedef int codec_fn(struct span bytes, size_t size_max, struct buf *out, bool *is_usual);

static int outcome(bool is_done, bool is_full)
{
    return is_done ? 0 : is_full ? ERR_TOO_LARGE : ERR_PROTOCOL;
}

static int read_gzip(struct span bytes, size_t size_max, struct buf *out, bool *is_usual)
{
    z_stream stream = {.next_in = bytes.data,
                       .avail_in = (uInt) bytes.size,
                       .next_out = out->data,
                       .avail_out = (uInt) size_max};
    int result = inflateInit2(&stream, 16 + MAX_WBITS);
    while (result == Z_OK && (result = inflate(&stream, Z_FINISH)) == Z_STREAM_END &&
           stream.avail_in != 0) {
        result = inflateReset(&stream); /* another member follows */
        *is_usual = false;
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
static int read_snappy(struct span bytes, size_t size_max, struct buf *out, bool *is_usual)
{
    enum { MAGIC_BYTES = 8 };
    static const uint8_t header[] = {0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1};
    if (!span_begins_with(bytes, span_make(header, MAGIC_BYTES))) {
        return read_snappy_block(bytes, size_max, out);
    }
    if (bytes.size < sizeof(header)) {
        return ERR_PROTOCOL;
    }
    *is_usual &= span_begins_with(bytes, span_make(header, sizeof(header)));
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

/* Java's client reads neither blocks that depend on each other nor the ID of a dictionary, and it
 * stops at an empty block. */
static bool is_usual_lz4(struct span frame)
{
    enum { MAGIC = 0x184d2204, AT_FLAGS = 4, HEADER_BYTES = 7 };
    enum { INDEPENDENT = 0x20, BLOCK_CHECKSUMS = 0x10, CONTENT_SIZE = 0x08, DICTIONARY = 0x01 };
    if (frame.size <= AT_FLAGS || bytes_get_u32(frame.data) != MAGIC) {
        return false;
    }
    unsigned flags = frame.data[AT_FLAGS];
    for (size_t at = HEADER_BYTES + ((flags & CONTENT_SIZE) != 0 ? 8 : 0); at + 4 <= frame.size;) {
        uint32_t word = bytes_get_u32(frame.data + at);
        size_t size = word & INT32_MAX; /* the highest bit means: not compressed */
        if (size == 0 || word == 1) {   /* one compressed byte holds nothing */
            return word == 0 && (flags & (INDEPENDENT | DICTIONARY)) == INDEPENDENT;
        }
        at += 4 + size + ((flags & BLOCK_CHECKSUMS) != 0 ? 4 : 0);
    }
    return false;
}

static int read_lz4(struct span bytes, size_t size_max, struct buf *out, bool *is_usual)
{
    LZ4F_dctx *context = NULL;
    size_t result = LZ4F_createDecompressionContext(&context, LZ4F_VERSION);
    size_t taken = 1;
    if (LZ4F_isError(result)) {
        return ERR_NO_MEMORY;
    }
    *is_usual &= is_usual_lz4(bytes);
    while (!LZ4F_isError(result) && bytes.size != 0 && taken != 0) { /* once for each frame */
        size_t size = size_max - out->size;
        taken = bytes.size;
        result = LZ4F_decompress(context, out->data + out->size, &size, bytes.data, &taken, NULL);
        bytes = span_after(bytes, taken);
        buf_advance(out, size);
        *is_usual &= bytes.size == 0;
    }
    (void) LZ4F_freeDecompressionContext(context); /* only frees memory */
    return outcome(result == 0 && bytes.size == 0, out->size == size_max);
}

/* Does a reader that keeps only the frame's window get this content, too? */
static bool zstd_streams_alike(struct span frame, struct span content)
{
    uint8_t piece[16 << 10];
    ZSTD_DCtx *context = ZSTD_createDCtx();
    ZSTD_inBuffer in = {frame.data, frame.size, 0};
    bool is_alike = context != NULL;
    while (is_alike && content.size != 0) {
        ZSTD_outBuffer out = {piece, sizeof(piece), 0};
        is_alike = !ZSTD_isError(ZSTD_decompressStream(context, &out, &in)) && out.pos != 0 &&
                   span_begins_with(content, span_make(piece, out.pos));
        content = span_after(content, is_alike ? out.pos : 0);
    }
    (void) ZSTD_freeDCtx(context); /* only frees memory */
    return is_alike;
}

/* One frame of today's format. ZSTD_decompress ignores the window. A client that reads the frame as
 * a stream relies on it, and refuses one over 128 MiB. */
static bool is_usual_zstd(struct span frame, struct span content)
{
    enum { AT_FLAGS = 4, AT_WINDOW = 5, NO_WINDOW = 0x20, WINDOW_MAX = (27 - 10) << 3 };
    if (frame.size <= AT_WINDOW || bytes_get_u32(frame.data) != ZSTD_MAGICNUMBER ||
        ZSTD_findFrameCompressedSize(frame.data, frame.size) != frame.size) {
        return false;
    }
    unsigned window = frame.data[AT_WINDOW];
    return (frame.data[AT_FLAGS] & NO_WINDOW) != 0 ||
           (window <= WINDOW_MAX &&
            (content.size <= (size_t) 1024 << (window >> 3) || zstd_streams_alike(frame, content)));
}

static int read_zstd(struct span bytes, size_t size_max, struct buf *out, bool *is_usual)
{
    size_t size = ZSTD_decompress(out->data, size_max, bytes.data, bytes.size);
    ZSTD_ErrorCode code = ZSTD_getErrorCode(size);
    buf_advance(out, ZSTD_isError(size) ? 0 : size);
    *is_usual = *is_usual && is_usual_zstd(bytes, buf_span(out));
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
    bool is_usual = ret_is_usual != NULL;
    buf_reset(out);
    if (codec == PACKED_NONE || codec > PACKED_ZSTD) {
        return ERR_UNSUPPORTED;
    }
    if (buf_try_reserve(out, size_max) == NULL) {
        return ERR_NO_MEMORY;
    }
    int error = functions[codec](bytes, size_max, out, &is_usual);
    if (ret_is_usual != NULL) {
        *ret_is_usual = is_usual;
    }
    return error;
}
