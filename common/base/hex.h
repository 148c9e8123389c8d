/* hex: bytes as lower-case hexadecimal digits. */
#ifndef COMMON_BASE_HEX_H
#define COMMON_BASE_HEX_H

#include "common/base/buf.h"

void hex_append(struct buf *out, struct span bytes);
/* Write two digits for each byte, and a NUL. Returns `ret_text`. */
char *hex_format(const uint8_t *bytes, size_t size, char *ret_text);
/* The value of a digit in upper or lower case, or -1. */
int hex_value(uint8_t digit);
/* Returns false unless the text is the digits of exactly `size` bytes. */
bool hex_read(struct span text, uint8_t *ret_bytes, size_t size);

#endif
