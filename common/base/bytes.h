/* bytes: writes and reads little-endian integers. The caller has checked that there is room. */
#ifndef COMMON_BASE_BYTES_H
#define COMMON_BASE_BYTES_H

#include <stdint.h>
#include <string.h>

static inline void bytes_put_u16(uint8_t *at, uint16_t value)
{
    at[0] = (uint8_t) value;
    at[1] = (uint8_t) (value >> 8);
}

static inline void bytes_put_u32(uint8_t *at, uint32_t value)
{
    for (unsigned i = 0; i < 4; i++) {
        at[i] = (uint8_t) (value >> (8 * i));
    }
}

static inline void bytes_put_u64(uint8_t *at, uint64_t value)
{
    for (unsigned i = 0; i < 8; i++) {
        at[i] = (uint8_t) (value >> (8 * i));
    }
}

static inline uint16_t bytes_get_u16(const uint8_t *at)
{
    return (uint16_t) (at[0] | (uint16_t) (at[1] << 8));
}

static inline uint32_t bytes_get_u32(const uint8_t *at)
{
    return (uint32_t) at[0] | (uint32_t) at[1] << 8 | (uint32_t) at[2] << 16 |
           (uint32_t) at[3] << 24;
}

static inline uint64_t bytes_get_u64(const uint8_t *at)
{
    return (uint64_t) bytes_get_u32(at) | (uint64_t) bytes_get_u32(at + 4) << 32;
}

/* Big-endian, for keys that must sort by number. */
static inline void bytes_put_big_u64(uint8_t *at, uint64_t value)
{
    bytes_put_u64(at, __builtin_bswap64(value));
}

static inline uint64_t bytes_get_big_u64(const uint8_t *at)
{
    return __builtin_bswap64(bytes_get_u64(at));
}

/* In the processor's own order, from any address. */
static inline uint64_t bytes_load_u64(const void *at)
{
    uint64_t value;
    memcpy(&value, at, sizeof(value));
    return value;
}

#endif
