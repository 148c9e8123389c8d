/* journal_format: the headers of journal files and frames. docs/internals/disk-format.md shows
 * their layout. Every header has its own CRC32C.
 *
 * To change a layout: raise JOURNAL_VERSION, keep the reader of the old version beside the new one
 * (a file has one version), write only the new one, and extend docs/internals/disk-format.md. A
 * reader that meets a higher version refuses with ERR_BAD_FORMAT and changes nothing. */
#ifndef COMMON_STORE_JOURNAL_FORMAT_H
#define COMMON_STORE_JOURNAL_FORMAT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/store/journal.h"

enum {
    JOURNAL_VERSION = 1,
    JOURNAL_VERSION_NEW = 5,  /* of a new journal: the version of level 6 */
    JOURNAL_VERSION_MAX = 6,  /* only in the header of a file; the layout is the same */
    JOURNAL_ALIGN = 8,        /* frames begin at multiples of this */
    JOURNAL_FRAME_BYTES = 80, /* a frame's header */
    JOURNAL_FILE_HEADER_BYTES = 4096,
    JOURNAL_HEADER_COPY_AT = 2048, /* the second copy, in another sector */
    JOURNAL_FLAG_END = 1,          /* flag of a JOURNAL_MARK: nothing follows in this file */
};

#define JOURNAL_FRAME_MAGIC UINT32_C(0x4d524a52) /* "RJRM" */

/* A position: seq << 32 | byte in the file. */
static inline uint64_t journal_position(uint64_t seq, uint64_t byte)
{
    return seq << 32 | byte;
}

static inline uint64_t position_seq(uint64_t position)
{
    return position >> 32;
}

static inline uint32_t position_byte(uint64_t position)
{
    return (uint32_t) position;
}

/* The header of a file. */
struct journal_file_header {
    uint64_t seq;
    uint64_t salt;       /* random, a new one each time the file is reused */
    uint64_t file_bytes; /* size of the file */
    uint64_t previous;   /* seq of the file before; 0: none */
    bool is_fresh;       /* every byte after the header was zero when this use of the file began */
    uint32_t version;    /* 0: JOURNAL_VERSION */
};

/* Write both copies, JOURNAL_FILE_HEADER_BYTES in all. */
void journal_file_header_put(const struct journal_file_header *self, uint8_t *at);

/* Read the first intact copy. Returns 0; ERR_BAD_FORMAT for a newer version; or ERR_CORRUPT if no
 * copy is intact. */
int journal_file_header_get(const uint8_t *at, struct journal_file_header *ret_header);

/* The header of a frame. */
struct journal_frame {
    struct journal_entry entry; /* payload empty */
    uint8_t flags;
    uint32_t length; /* bytes of payload after the header */
    /* everything before this position was synced when the frame was written */
    uint64_t durable_upto;
    uint32_t crc_payload;
};

/* Size in the file: header, payload, padding. Check `length` first: the size of the largest
 * possible payload does not fit into 32 bits. */
static inline uint64_t journal_frame_size(uint64_t length)
{
    return (JOURNAL_FRAME_BYTES + length + JOURNAL_ALIGN - 1) & ~(uint64_t) (JOURNAL_ALIGN - 1);
}

/* Write the header of a frame at `position` in the file with this salt. The header contains both,
 * so that it is valid nowhere else. frame->entry.payload is not used. */
void journal_frame_put(const struct journal_frame *frame, uint64_t salt, uint64_t position,
                       uint8_t *at);

/* Read a header. Returns false if it is damaged or belongs to another place. */
bool journal_frame_get(const uint8_t *at, uint64_t salt, uint64_t position,
                       struct journal_frame *ret_frame);

/* Only check magic and salt, which is quick. */
bool journal_frame_looks_ours(const uint8_t *at, uint64_t salt, uint64_t position);

/* Get the salt from a frame's header. The frame may be left from an earlier use of the file.
 * Returns false if the header is damaged. */
bool journal_frame_salt(const uint8_t *at, uint64_t position, struct journal_frame *ret_frame,
                        uint64_t *ret_salt);

#endif
