/* fs_line: reads one line of a small text file, as in /proc or in a node's run folder. */
#ifndef COMMON_STORE_FS_LINE_H
#define COMMON_STORE_FS_LINE_H

#include <stddef.h>
#include <stdint.h>

/* Get the first line that begins with `prefix`, without its newline. Returns 0, ERR_NOT_FOUND, or
 * the error of opening the file. After an error, the line is empty. */
int fs_line_find(const char *path, const char *prefix, char *ret_line, size_t capacity);
/* The port in a file that has ADDRESS:PORT; 0 if there is none. */
uint16_t fs_line_port(const char *path);

#endif
