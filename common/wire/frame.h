/* frame: the 4-byte little-endian length before each Frame of the client protocol. */
#ifndef COMMON_WIRE_FRAME_H
#define COMMON_WIRE_FRAME_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

enum {
    FRAME_PREFIX_SIZE = 4,
    FRAME_SIZE_MAX_HARD = 64 << 20, /* the highest value that can be configured */
    FRAME_SIZE_MAX_DEFAULT = 8 << 20,
    FRAME_SIZE_MAX_PRE_AUTH = 4 << 10,
    FRAME_HEAD_SIZE_MAX = 40, /* prefix, channel, corr, timeout, body tag and length */
};

/* Find the first frame in received bytes. Returns 0: *ret_body is the Frame, *ret_total its size
 * with the prefix. ERR_INCOMPLETE: more bytes are needed. ERR_TOO_LARGE: the announced length is
 * over size_max. ERR_PROTOCOL: the announced length is 0. */
int frame_split(struct span received, uint32_t size_max, struct span *ret_body, size_t *ret_total);

/* Write everything that comes before the body message of a frame: length prefix, channel and corr
 * (unless 0), tag and length of the body. The body is field `field` of Frame and has `body_size`
 * bytes. Returns how many bytes were written. The caller keeps the frame within
 * FRAME_SIZE_MAX_HARD. */
size_t frame_put_head(uint8_t out[FRAME_HEAD_SIZE_MAX], uint32_t channel, uint64_t corr,
                      uint32_t field, size_t body_size);

/* Append a whole frame. */
void frame_append(struct buf *out, uint32_t channel, uint64_t corr, uint32_t field,
                  struct span body);

/* The same for a request whose client waits `timeout_ms` for the answer. 0: it does not say. */
void frame_append_timed(struct buf *out, uint32_t channel, uint64_t corr, uint32_t timeout_ms,
                        uint32_t field, struct span body);

/* The outer fields of a frame. */
struct frame_view {
    uint32_t channel;
    uint64_t corr;
    /* field number of the body in Frame, for example 3 for publish; 0: none or unknown */
    uint32_t field;
    struct span body; /* bytes of the body message */
};

/* Returns 0 or ERR_PROTOCOL. Unknown fields are skipped. So `field` is 0 if the body is of a type
 * that only a newer protocol has. Of several bodies the last known one counts, as in protobuf. */
int frame_parse(struct span frame, struct frame_view *ret_view);
/* The same, with Frame.timeout_ms. It is 0 if the frame has none. */
int frame_parse_timed(struct span frame, struct frame_view *ret_view, uint32_t *ret_timeout_ms);

#endif
