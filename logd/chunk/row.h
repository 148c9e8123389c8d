/* row: which small neighbours are joined. The rule is the same for chunks, for the heads of evicted
 * chunks, and for objects in the store. Pure.
 *
 * Four or more are joined if none of them is more than half of the result. So a byte is copied only
 * when its piece doubles, and a few pieces of each size stay, however many were written. */
#ifndef LOGD_CHUNK_ROW_H
#define LOGD_CHUNK_ROW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    ROW_PIECES_MIN = 4,
    ROW_PIECE_BYTES_MIN = 4 << 10, /* a smaller piece costs as much */
};

struct row_piece {
    uint64_t bytes; /* before compression */
    uint64_t last_ts_us;
    bool follows; /* it may be joined with the piece before it */
};

/* Retention frees only whole pieces, so a row has a small part of what a stream may keep. */
struct row_rule {
    uint64_t small_bytes; /* only smaller pieces are joined, up to four times this size */
    size_t pieces_max;
    uint64_t max_bytes; /* the limits of the stream; 0: none */
    uint64_t max_age_ms;
};

struct row {
    size_t count; /* 0: none */
    uint64_t bytes;
};

/* The longest row that begins with the first piece and is worth joining. */
struct row row_find(const struct row_rule *rule, const struct row_piece *pieces, size_t count);

#endif
