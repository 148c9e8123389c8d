/* hex: bytes as lower-case hexadecimal digits. */
#ifndef COMMON_BASE_HEX_H
#define COMMON_BASE_HEX_H

#include "common/base/buf.h"

void hex_append(struct buf *out, struct span bytes);
/* Returns false unless the text is the digits of exactly `size` bytes. */
bool hex_read(struct span text, uint8_t *ret_bytes, size_t size);

#endif
