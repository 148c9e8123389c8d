/* private: what the reader and the writer of chunks share: places in the header and the index, and
 * how the bytes of a block are compressed and encrypted. */
#ifndef COMMON_CHUNK_PRIVATE_H
#define COMMON_CHUNK_PRIVATE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/bytes.h"
#include "common/base/span.h"
#include "common/chunk/chunk.h"

#define CHUNK_MAGIC "RAILCHK1"

enum {
    /* header */
    AT_CRC = 8,   /* of everything behind it in the head */
    AT_DATA = 12, /* where the first block is, from the beginning of the head on */
    AT_TAG = 16,
    AT_VERSION = 32, /* from here on the tag protects the head */
    AT_CODEC = 34,
    AT_CIPHER = 35,
    AT_BLOCKS = 36,
    AT_LAST_TS = 40,
    AT_STREAM = CHUNK_STREAM_AT,
    AT_KEY_ID = 64,
    AT_SALT = 80,
    AT_SUM_SIZE = 96,
    AT_SUM_RECORDS = 104, /* plus 1; 0: the head has no sum */

    /* an entry of the index */
    ENTRY_FIRST = 0,
    ENTRY_TS = 8,
    ENTRY_RECORDS = 16,
    ENTRY_RAW_BYTES = 20,
    ENTRY_BYTES = 24,
    ENTRY_CRC = 28,
    ENTRY_SIZE = 32,

    VERSION = 1, /* plus these bits: */
    WITH_BLANKS = 1,
    WITH_PACKED = 2,

    FULL_BYTES = 8 << 20, /* of the blocks of a chunk */
    GET_BLOCKS = 64,      /* of a chunk with is_for_gets */
    CODEC_ZSTD = 1,
    CIPHER_NONE = 0,
    CIPHER_AES_256_GCM = 1,
    SALT_BYTES = 16,
    TAG_BYTES = 16,
};

/* WITH_BLANKS and WITH_PACKED. */
static inline unsigned chunk_features(const uint8_t *head)
{
    return (unsigned) bytes_get_u16(head + AT_VERSION) - VERSION;
}

static inline void chunk_add_features(uint8_t *head, unsigned features)
{
    bytes_put_u16(head + AT_VERSION, (uint16_t) (VERSION + (chunk_features(head) | features)));
}

/* Say where the first block is, and correct the checksum. The tag does not protect the position, so
 * no key is needed. */
void chunk_put_position(uint8_t *head, size_t size, size_t position);

/* Read `digits` lower-case hexadecimal digits. */
bool chunk_read_hex(const uint8_t *text, size_t digits, uint64_t *ret_value);

/* The size of a head, from its header. Returns 0 or ERR_BAD_FORMAT. */
int chunk_head_bytes(struct span header, size_t *ret_bytes);

/* The key of one chunk, from the key of its stream. */
void chunk_derive_key(const uint8_t *stream_key, const uint8_t *salt, uint8_t *ret_key);

/* Encrypt in place and write the tag. `number` is never used twice with a key. `readable` is
 * protected by the tag, but not encrypted. Returns 0 or ERR_NO_MEMORY. */
int chunk_encrypt(const uint8_t *key, uint32_t number, struct span readable, uint8_t *data,
                  size_t size, uint8_t *ret_tag);
/* Decrypt to `out`, which has room for as many bytes. Returns 0, ERR_CORRUPT or ERR_NO_MEMORY. */
int chunk_decrypt(const uint8_t *key, uint32_t number, struct span readable, struct span data,
                  const uint8_t *tag, uint8_t *out);

/* The content of a block from its stored bytes; key NULL: not encrypted. `content` is overwritten.
 * Returns 0, ERR_CORRUPT or ERR_NO_MEMORY. */
int chunk_decode(const uint8_t *key, uint32_t number, struct span stored, uint32_t raw_bytes,
                 struct buf *content);

#endif
