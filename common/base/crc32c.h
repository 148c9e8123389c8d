/* crc32c: the Castagnoli checksum of stored data and of Kafka's batches, computed by ISA-L. The
 * function is inline so that only its callers need ISA-L: the client library does not. */
#ifndef COMMON_BASE_CRC32C_H
#define COMMON_BASE_CRC32C_H

#include <isa-l/crc.h>
#include <stdint.h>

#include "common/base/span.h"

/* Continue `crc` (0 at the start) with more bytes. crc32c_extend(0, "123456789") = 0xE3069283. */
static inline uint32_t crc32c_extend(uint32_t crc, struct span bytes)
{
    enum { STEP_MAX = 1 << 30 }; /* ISA-L takes the size as an int */
    while (bytes.size != 0) {
        size_t step = bytes.size < STEP_MAX ? bytes.size : (size_t) STEP_MAX;
        /* ISA-L leaves both inversions to its caller. It does not write to the bytes. */
        crc = ~crc32_iscsi((unsigned char *) (uintptr_t) bytes.data, (int) step, ~crc);
        bytes = span_after(bytes, step);
    }
    return crc;
}

#endif
