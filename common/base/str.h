/* str: reads numbers, sizes and durations from text, and makes text from outside safe to print. */
#ifndef COMMON_BASE_STR_H
#define COMMON_BASE_STR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/span.h"

/* Read the whole text as an unsigned decimal number. Returns 0, or ERR_BAD_FORMAT, for example for
 * an overflow, a sign, a space or an empty text. */
int str_to_u64(struct span text, uint64_t *ret_value);
/* Read a size: "4096", "64k", "8M", "8 MiB", "10MB", "2G", "100B". Units are powers of 1024, in
 * upper or lower case. Returns 0 or ERR_BAD_FORMAT. */
int str_to_size(struct span text, uint64_t *ret_bytes);
/* Read a duration: "250ms", "5s", "10m", "1h30m", "30 days". A number without a unit is in
 * milliseconds. Returns 0 or ERR_BAD_FORMAT. */
int str_to_duration_ms(struct span text, uint64_t *ret_ms);
/* Read "true", "yes", "on", "false", "no" or "off", in any case. Returns 0 or ERR_BAD_FORMAT. */
int str_to_bool(struct span text, bool *ret_value);

/* Cut off the text before the first `end`, or all of it, and return it. `end` itself is dropped. */
struct span str_take(struct span *rest, char end);

/* The text without spaces at its beginning and its end. */
struct span str_trim(struct span text);
bool str_ends_with(const char *text, const char *end);
bool str_is_any_case(struct span text, const char *word);

/* Copy text from outside for logs and messages. Control characters, non-ASCII bytes and quotes
 * become \xNN. Text that is too long ends with "...". Writes at most `capacity` bytes, always with
 * a NUL. Returns `out`. */
const char *str_escape(struct span text, char *out, size_t capacity);
/* The same, in `size` bytes that live until the block ends. */
#define STR_ESCAPE(size, text) str_escape((text), (char[size]){0}, (size))

/* Copy `text` with a NUL. Returns 0, or ERR_TOO_LARGE if it does not fit: then `out` is empty. */
int str_copy(char *out, size_t capacity, struct span text);

/* A text as from snprintf, in `size` bytes that live until the block ends. */
#define STR_FORMAT(size, ...) str_format((char[size]){0}, (size), __VA_ARGS__)
__attribute__((format(printf, 3, 4))) char *str_format(char *out, size_t capacity,
                                                       const char *format, ...);

#endif
