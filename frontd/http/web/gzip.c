/* gzip: see the header. Must never let the input decide how much memory a step uses. */
#include "frontd/http/web/gzip.h"

#define ZLIB_CONST
#include <zlib.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"

enum { PIECE_BYTES = 8 << 10, ANY_HEADER = 32 };

struct gzip {
    z_stream stream;
    struct buf packed;
    uint64_t allowed_bytes; /* of further output */
    bool is_inside;         /* of a member; a body may have several */
    bool has_output;        /* zlib may keep some */
    uint8_t piece[PIECE_BYTES];
};

struct gzip *gzip_new(uint64_t free_bytes)
{
    struct gzip *self = MEM_NEW(struct gzip);
    self->allowed_bytes = free_bytes;
    int result = inflateInit2(&self->stream, ANY_HEADER + MAX_WBITS);
    INVARIANT(result == Z_OK);
    return self;
}

void gzip_destroy(struct gzip **self)
{
    if (*self != NULL) {
        (void) inflateEnd(&(*self)->stream); /* only frees memory */
        buf_release(&(*self)->packed);
        MEM_FREE(*self);
    }
}

void gzip_add(struct gzip *self, struct span packed)
{
    buf_set(&self->packed, packed);
    self->stream.next_in = self->packed.data;
    self->stream.avail_in = (uInt) packed.size;
    self->allowed_bytes += packed.size * GZIP_FACTOR_MAX;
}

bool gzip_has_more(const struct gzip *self)
{
    return self->stream.avail_in != 0 || self->has_output;
}

int gzip_next(struct gzip *self, struct span *ret_piece)
{
    self->stream.next_out = self->piece;
    self->stream.avail_out = PIECE_BYTES;
    int result = inflate(&self->stream, Z_NO_FLUSH);
    *ret_piece = span_make(self->piece, PIECE_BYTES - self->stream.avail_out);
    self->is_inside = result != Z_STREAM_END;
    self->has_output = self->is_inside && self->stream.avail_out == 0;
    if (!self->is_inside) {
        result = inflateReset(&self->stream);
    }
    if (result != Z_OK && result != Z_BUF_ERROR) {
        return ERR_BAD_REQUEST;
    }
    if (ret_piece->size > self->allowed_bytes) {
        return ERR_TOO_LARGE;
    }
    self->allowed_bytes -= ret_piece->size;
    return 0;
}

bool gzip_is_whole(const struct gzip *self)
{
    return !self->is_inside;
}
