/* text: reads the text files and request bodies of users. They must be UTF-8, with or without a
 * byte order mark (BOM), and may have any line ends. Other encodings are refused, never guessed.
 * Payloads are bytes, and do not pass through here. */
#ifndef COMMON_BASE_TEXT_H
#define COMMON_BASE_TEXT_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/buf.h"
#include "common/base/span.h"

/* The end of a message about a file, after its name and line. */
#define TEXT_NOT_UTF8 "not UTF-8: convert it with `iconv -f UTF-16 -t UTF-8` (or -f WINDOWS-1252)"

/* Append a whole file, without its BOM and with \n for each line end. Returns 0; or the number of
 * the first line that text_is_utf8 refuses, and then appends nothing. No copy of the text is left
 * in freed memory, so it may be a secret. */
__attribute__((warn_unused_result)) unsigned text_decode(struct span file, struct buf *out);
/* Append any bytes, with \n for each line end. No copy is left in freed memory. */
void text_append_lines(struct span text, struct buf *out);

/* Is it valid UTF-8 without a NUL? The NULs give away UTF-16 that has no BOM. */
bool text_is_utf8(struct span text);
/* The text without the BOM of UTF-8, if it begins with one. */
struct span text_skip_bom(struct span text);
/* Does it begin with the BOM of UTF-8 or UTF-16? For warnings about bytes that may be text. */
bool text_has_bom(struct span bytes);

/* The text without spaces, tabs and line ends around it. */
struct span text_trim(struct span text);
/* `words` are separated by spaces; NULL: none. */
bool text_is_among(struct span word, const char *words);

#endif
