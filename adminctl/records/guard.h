/* guard: ends a user's commands with all their children, also when adminctl itself is killed.
 *
 * A command stays in adminctl's process group, so that it can use the terminal. Its children are
 * therefore found by descent, and a second process waits for adminctl's end. */
#ifndef ADMINCTL_RECORDS_GUARD_H
#define ADMINCTL_RECORDS_GUARD_H

#include <stdbool.h>
#include <sys/types.h>

/* It has another name, so that killing adminctl by name spares it. */
#define GUARD_NAME "railgun-guard"

/* Start the second process. Returns false if the system refuses. */
bool guard_start(void);
void guard_stop(void);
/* What adminctl does if it is started as GUARD_NAME. */
int guard_main(void);

/* Call it in a new process, before it runs the command. */
void guard_enter(void);
/* The command has ended. What it has left in the background may run on. */
void guard_forget(pid_t command);
/* Kill a command that is not reaped yet, and all its descendants. */
void guard_kill(pid_t command);

#endif
