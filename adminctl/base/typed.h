/* typed: tells a command that a person has typed from a line of a script. Only this may change what
 * a command does. A terminal alone (ctl_is_for_person) changes only how its results look. */
#ifndef ADMINCTL_BASE_TYPED_H
#define ADMINCTL_BASE_TYPED_H

#include <stdbool.h>

struct ctl;

/* Has the command a terminal, and did a shell start it as a job? In doubt, it is a script's.
 * A script's `exec` looks like a job, so released scripts rely on -o json to say what they are. */
bool typed_by_person(const struct ctl *ctl);
/* The descriptor on which that person sees a question; -1 if nobody could see and answer it. */
int typed_screen(const struct ctl *ctl);

#endif
