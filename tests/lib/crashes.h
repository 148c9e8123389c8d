/* crashes: finds the traces of a crash in a daemon's log. crashes.py does the same for Python. */
#ifndef TESTS_LIB_CRASHES_H
#define TESTS_LIB_CRASHES_H

#include <stdbool.h>

/* If the log reports a crash or has a sanitizer's report, print that part and return true. */
bool crashes_print(const char *log_path);

#endif
