/* threads: checks how many threads the process may start. Containers and services have a limit, and
 * a library that gets no thread ends the process without a message. */
#ifndef COMMON_RUN_THREADS_H
#define COMMON_RUN_THREADS_H

#include <stdbool.h>

#include "common/base/buf.h"

enum { THREADS_DAEMON = 4 }; /* number of threads besides the main thread */

/* True if the system allows `needed` more threads now (at most 32). Otherwise `problem` says what
 * to do. */
bool threads_are_allowed(unsigned needed, struct buf *problem);

#endif
