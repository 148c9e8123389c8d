/* bounded: does work in a folder whose disk may hang. Nothing can interrupt a process that waits
 * for such a disk, so a child process does the work. */
#ifndef ADMINCTL_NODE_BOUNDED_H
#define ADMINCTL_NODE_BOUNDED_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#define BOUNDED_HANGS "does not answer: its disk may hang"

/* Call `work` with a copy of the `size` bytes at `job`, and copy them back. `work` cannot print.
 * Returns false after 10 s, and from then on at once for this folder. */
bool bounded_call(const char *folder, void *job, size_t size, void (*work)(void *job));

/* Like fork, but the child keeps none of our files open, so that nobody waits for it. */
pid_t bounded_fork(void);

#endif
