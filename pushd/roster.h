/* roster: keeps one `struct push` for each push that frontd lists, and a copier for each mirror. It
 * asks twice a second; the answer is empty while the catalogue stays the same. */
#ifndef PUSHD_ROSTER_H
#define PUSHD_ROSTER_H

#include "pushd/push.h"

struct roster;

/* `problem` says why frontd cannot be asked; it is empty when that works again. */
typedef void roster_problem_fn(void *ud, const char *problem);
struct roster *roster_new(struct push_context *context, roster_problem_fn *on_problem, void *ud);
/* Call it after the tasks have finished. The pushes stay in the context. */
void roster_destroy(struct roster **self);

#endif
