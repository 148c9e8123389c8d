/* key_file: reads the file with master keys that an operator has kept. Only letters and digits
 * count, so quotes, spaces and line ends from editors and mail programs do no harm. */
#ifndef ADMINCTL_STORE_KEY_FILE_H
#define ADMINCTL_STORE_KEY_FILE_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/base/span.h"

/* Append the keys of CHUNK_KEY_BYTES, the last one first. Returns false if the text has none, or
 * something else. */
bool key_file_read(struct span text, struct buf *out);
/* The same with the file or pipe at `path`; "-" is the standard input. Returns 0, or an exit code
 * after printing the error. */
int key_file_open(const char *path, struct buf *out);

#endif
