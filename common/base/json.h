/* json: writes any text as a JSON string, and checks UTF-8. */
#ifndef COMMON_BASE_JSON_H
#define COMMON_BASE_JSON_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/buf.h"
#include "common/base/span.h"

/* Append a JSON string with its quotes. Bytes that are not UTF-8 become the replacement character
 * (U+FFFD). */
void json_quoted(struct buf *out, struct span text);
void json_unsigned(struct buf *out, uint64_t number);

/* The length of the first UTF-8 character of a text that is not empty; 0 if it is invalid. */
size_t utf8_size(struct span text);
bool utf8_is_valid(struct span text);

/* Write a character as UTF-8, in at most four bytes. Returns their number. */
size_t utf8_put(uint8_t *out, uint32_t code);

#endif
