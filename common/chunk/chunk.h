/* chunk: reads a chunk, a file with older records of one stream, compressed and optionally
 * encrypted. docs/internals/disk-format.md describes the format. Pure: the caller gets the bytes
 * from where the chunk is.
 *
 * A chunk has a head (header and index) and blocks. A file may have several chunks: first all
 * heads, then the blocks. To read it:
 *
 *   1. Give its first CHUNK_HEADER_BYTES to chunk_heads_bytes. It says how long the heads are.
 *   2. Give the heads to chunk_open, one after the other.
 *   3. Find a block, get its bytes, and give them to chunk_read.
 *   4. Take its records with chunk_batch_next.
 *
 * A *blank* stands for removed records: it is a batch with a count, but without bytes. Its time is
 * never later than the times of these records.
 *
 * A block may have packed batches (common/wire/packed_summary.h). Only chunk_read_stored shows them.
 *
 * Nothing in a chunk is trusted: every size is checked before memory is allocated for it. */
#ifndef COMMON_CHUNK_CHUNK_H
#define COMMON_CHUNK_CHUNK_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/base/uuid.h"

enum {
    CHUNK_HEADER_BYTES = 128,
    CHUNK_KEY_BYTES = 32,
    CHUNK_BYTES_MAX = 64 << 20,       /* of all blocks */
    CHUNK_HEADS_BYTES_MAX = 64 << 20, /* of all heads of a file */
    CHUNK_BLOCKS_MAX = 65536,
    CHUNK_BLOCK_BYTES_MAX = 48 << 20, /* before compression */
    CHUNK_BLANK_MAX = 1 << 30,        /* offsets of a blank, and of a block */
};

/* The size (batch_measure) of so many records. They include all records of a chunk. A part of a
 * chunk may keep the sum of the whole. */
struct chunk_sum {
    uint64_t size;
    uint64_t records;
    bool is_encoded; /* the head has no sum: these are the bytes and offsets of its blocks */
};

/* Zeroed is closed. */
struct chunk {
    struct uuid stream;
    struct uuid key_id; /* nil without encryption */
    bool is_encrypted;
    bool has_blanks; /* it may have some */
    bool has_packed; /* likewise */
    uint64_t first;  /* offset of the first record */
    uint64_t last;
    uint64_t first_ts_us;
    uint64_t last_ts_us;
    uint32_t blocks;
    uint32_t bytes; /* of all blocks */
    uint32_t data;  /* position of the first block */
    struct chunk_sum sum;
    struct buf head;
    uint8_t key[CHUNK_KEY_BYTES]; /* of this chunk alone */
};

/* Where a block is. Zeroed is before the first one. Offsets between two blocks are missing: their
 * records were damaged when the chunk was written. */
struct chunk_block {
    uint32_t number;    /* from 1 */
    uint32_t records;   /* including those of blanks */
    uint64_t first;     /* offset of the first record */
    uint64_t ts_us;     /* its time */
    uint32_t position;  /* from the beginning of the chunk's head on */
    uint32_t bytes;     /* as stored */
    uint32_t raw_bytes; /* before compression; a packed batch counts as it is stored */
    uint32_t crc;
};

/* The size of all heads of a file, from its first CHUNK_HEADER_BYTES. Returns 0, or ERR_BAD_FORMAT:
 * not a chunk, or of a newer version. */
int chunk_heads_bytes(struct span header, size_t *ret_bytes);

/* Which stream key a chunk needs, from the same bytes; nil: none. Only for tools. A daemon knows
 * from elsewhere whether a chunk is encrypted: else, a forged chunk without encryption would be
 * read. */
struct uuid chunk_key_id(struct span header);

/* May it have blanks? From the same bytes; true if they are no header. */
bool chunk_may_have_blanks(struct span header);

/* A chunk without encryption is taken from its stream by writing this ID at CHUNK_STREAM_AT of its
 * head. No stream has it, and the head keeps its checksum. The bytes lie in one sector, so a power
 * failure leaves an intact head. */
enum { CHUNK_STREAM_AT = 48 };
struct uuid chunk_disowned_id(const struct uuid *stream);

/* Check the head at the beginning of `heads` and copy it; the next one follows after head.size
 * bytes. With `key` (CHUNK_KEY_BYTES) the chunk must be encrypted with it; without, it must not be
 * encrypted. May return ERR_BAD_FORMAT; ERR_CORRUPT: damaged, forged, or another key; or
 * ERR_NO_MEMORY. */
int chunk_open(struct chunk *self, struct span heads, const uint8_t *key);
void chunk_close(struct chunk *self);

/* Advance to the next block. Returns false at the end. */
bool chunk_block_next(const struct chunk *self, struct chunk_block *block);
/* The first block with records at or after this offset. Returns false if there is none. */
bool chunk_find_offset(const struct chunk *self, uint64_t offset, struct chunk_block *ret_block);
/* The block to start from to find the first record with this time or a later one. Returns false if
 * all records are older. */
bool chunk_find_time(const struct chunk *self, uint64_t ts_us, struct chunk_block *ret_block);

/* The records of a block that chunk_batch_next has not returned yet. */
struct chunk_records {
    uint64_t next;  /* offset */
    uint32_t count; /* of the whole block */
    uint32_t done;
    struct span times;
    struct span batch; /* a RecordBatch (common/wire/batch.h) */
    struct span blanks;
    uint32_t stored;       /* the part of `done` that was not in blanks */
    uint32_t blank_stored; /* `stored` at the last blank */
    uint64_t ts_us;
    bool has_packed; /* `batch` may have some */
};

/* Consecutive records with the same time, or a blank. */
struct chunk_batch {
    uint64_t base;
    uint32_t count;
    uint64_t ts_us;
    struct span batch;
};

/* Decode a block from its stored bytes. `content` is overwritten; the records point into it. May
 * return ERR_CORRUPT or ERR_NO_MEMORY. */
int chunk_read(const struct chunk *self, const struct chunk_block *block, struct span stored,
               struct buf *content, struct chunk_records *ret_records);
/* The same, but packed batches stay packed. If the block is neither compressed nor encrypted,
 * `stored` may be the bytes of `content`. */
int chunk_read_stored(const struct chunk *self, const struct chunk_block *block, struct span stored,
                      struct buf *content, struct chunk_records *ret_records);
/* Turn a result of chunk_read_stored into that of chunk_read. */
int chunk_unpack(struct buf *content, struct chunk_records *records);
/* Returns 1 for a batch, 0 at the end, or ERR_CORRUPT. */
int chunk_batch_next(struct chunk_records *records, struct chunk_batch *ret_batch);
/* Keep only the offsets from `from` to before `end`; there may be none. Returns 0, or ERR_CORRUPT,
 * also for a cut within a packed batch. */
int chunk_batch_cut(struct chunk_batch *self, uint64_t from, uint64_t end);
/* The same for both forms. For a cut within a packed batch, it overwrites `plain` with the records,
 * and the batch then points there. */
int chunk_batch_cut_any(struct chunk_batch *self, uint64_t from, uint64_t end, struct buf *plain);
/* Like chunk_batch_cut_any, for taking one part after the other: *rest keeps all offsets from `from`
 * on, and is unpacked at most once. */
int chunk_batch_take(struct chunk_batch *rest, uint64_t from, uint64_t end, struct buf *plain,
                     struct chunk_batch *ret_part);

#endif
