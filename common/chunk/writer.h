/* writer: makes a chunk (chunk.h) in memory from batches of one stream. */
#ifndef COMMON_CHUNK_WRITER_H
#define COMMON_CHUNK_WRITER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/base/uuid.h"
#include "common/chunk/chunk.h"
#include "common/chunk/object.h"
#include "common/wire/offset_set.h"

struct chunk_options {
    struct uuid stream;
    int level;          /* of zstd; 0: 1, the fastest one */
    const uint8_t *key; /* the stream's, CHUNK_KEY_BYTES; NULL: do not encrypt */
    struct uuid key_id; /* not nil if there is a key */
    bool is_for_gets;   /* small blocks and a small head: single records will be read */
    bool is_large;      /* it is full only when an object has no room for more */
};

struct chunk_writer;
struct chunk_writer *chunk_writer_new(const struct chunk_options *options); /* copies the key */
void chunk_writer_destroy(struct chunk_writer **self);
/* Begin another chunk, in the same memory. */
void chunk_writer_reset(struct chunk_writer *self, const struct chunk_options *options);

/* Add the next batch: `count` records with offsets from `base` on. Offsets may be left out, because
 * their records are damaged. A batch without bytes is a blank (chunk.h); its time may be too low.
 * A packed batch is copied. Do not add to a full chunk. After an error the chunk is useless:
 * - ERR_BAD_REQUEST: no records, or offset or time lower than before;
 * - ERR_TOO_LARGE: more than 32 MiB;
 * - ERR_CORRUPT: what was written could not be read back;
 * - ERR_NO_MEMORY. */
int chunk_writer_add(struct chunk_writer *self, uint64_t base, uint32_t count, uint64_t ts_us,
                     struct span batch);
/* Add the records of another chunk of this stream from offset `from` on and before `end`. `blocks`
 * has all blocks of the chunk. Whole blocks are not compressed again, only encrypted or decrypted.
 * Returns 0; ERR_TOO_LARGE: there is no room, and nothing has changed; or an error of
 * chunk_writer_add or chunk_read. */
int chunk_writer_join(struct chunk_writer *self, const struct chunk *chunk, struct span blocks,
                      uint64_t from, uint64_t end);
/* Has it reached 8 MiB, or has it enough blocks? */
bool chunk_writer_is_full(const struct chunk_writer *self);

/* Append the chunk to `out`, or nothing if it has no records. Then only reset or destroy the writer.
 * Returns 0 or an error of chunk_writer_add. */
int chunk_writer_finish(struct chunk_writer *self, struct buf *out);

/* Append a copy of the head of an encrypted chunk, without encryption and for another stream. It
 * has only the blocks before offset `end`. Returns 0, or ERR_OUT_OF_RANGE: there are none. */
int chunk_copy_head(const struct chunk *chunk, const struct uuid *stream, uint64_t end,
                    struct buf *out);

/* The same, with only the records from `first` on. */
int chunk_copy_part(const struct chunk *chunk, const struct uuid *stream, uint64_t first,
                    uint64_t end, struct buf *out);

/* Append a head like that of chunk_copy_head for an object that cannot be read now. It says as much
 * as the object's name: offsets, sizes and the last time. Returns 0, or ERR_OUT_OF_RANGE: there are
 * no records before `end`, or the name is impossible. */
int chunk_guess_head(const struct chunk_object *object, const struct uuid *stream, uint64_t end,
                     struct buf *out);

/* Consecutive records of a chunk without encryption. */
struct chunk_stretch {
    struct chunk chunk;
    uint64_t first;
    uint64_t end;
    uint64_t last_ts_us; /* none of them is later */
};
/* Append one head for stretches that follow each other. It tells only offsets, times and sizes, so
 * it is for evicted records. Small blocks become one, and so do those whose records are all removed.
 * Returns 0 or ERR_TOO_LARGE. */
int chunk_join_heads(const struct chunk_stretch *parts, size_t count,
                     const struct offset_set *removed, struct buf *out);

/* Make a file of several chunks, as chunk_writer_finish made them: their heads come first, so that
 * one read finds them all. Returns 0 or ERR_NO_MEMORY. */
int chunk_join(const struct buf *chunks, size_t count, struct buf *out);

#endif
