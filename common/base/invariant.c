/* invariant: ends a process that has found a bug of its own. */
#include "common/base/invariant.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

void invariant_failed(const char *fact, const char *file, int line)
{
    /* a full pipe must not keep the process alive */
    if (poll(&(struct pollfd){.fd = fileno(stderr), .events = POLLOUT}, 1, 2000) != 0) {
        (void) fprintf(stderr, "level=fatal event=\"invariant failed\" fact=\"%s\" at=%s:%d\n",
                       fact, file, line);
    }
    abort();
}
