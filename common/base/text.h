/* text: reads text as editors and shells save it: UTF-8, UTF-16 or UTF-32, with or without a byte
 * order mark, and with any line ends. */
#ifndef COMMON_BASE_TEXT_H
#define COMMON_BASE_TEXT_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/buf.h"
#include "common/base/span.h"

enum { TEXT_MARK_SIZE_MAX = 4 };

struct text_encoding {
    const char *name; /* "UTF-8", "UTF-16" or "UTF-32" */
    size_t unit;      /* bytes: 1, 2 or 4 */
    bool is_big_endian;
    size_t mark_size; /* of the byte order mark; 0: there is none, so the encoding is a guess */
};

/* Find the encoding from the first bytes of a text. The guess assumes that it begins with ASCII. */
struct text_encoding text_encoding_of(struct span start);

/* Append the characters of *rest to `out` in UTF-8, and advance *rest. An incomplete character at
 * the end stays there. Returns false if it stops at bytes that are no character. UTF-8 is copied
 * without a check. */
bool text_convert(const struct text_encoding *encoding, struct span *rest, struct buf *out);

/* Append a whole file in UTF-8, without a byte order mark and with \n for each line end. What is no
 * character in UTF-16 or UTF-32 becomes U+FFFD. No copy of the text is left in freed memory. */
void text_decode(struct span file, struct buf *out);

/* The text without spaces, tabs and line ends around it. */
struct span text_trim(struct span text);
/* `words` are separated by spaces; NULL: none. */
bool text_is_among(struct span word, const char *words);

#endif
