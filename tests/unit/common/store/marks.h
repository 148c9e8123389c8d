/* marks: bytes that a test can find again in any file, to check that they were destroyed. */
#ifndef TESTS_UNIT_COMMON_STORE_MARKS_H
#define TESTS_UNIT_COMMON_STORE_MARKS_H

#include <stdbool.h>
#include <stddef.h>

#define MARK "@secret@"

/* Fill the memory with copies of MARK. */
void marks_fill(void *data, size_t size);
/* Does a file in this folder, or below it, contain MARK? */
bool marks_are_in(const char *dir);

#endif
