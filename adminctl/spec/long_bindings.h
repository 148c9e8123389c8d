/* long_bindings: sends an Ensure whose `bindings` may not fit into one request. Its first lines go
 * with the Ensure, and BindingChanges add the others. Functions return 0, or an exit code after
 * printing the error. */
#ifndef ADMINCTL_SPEC_LONG_BINDINGS_H
#define ADMINCTL_SPEC_LONG_BINDINGS_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

/* Like ASK, for an Ensure that creates an exchange, or that adds bindings to an object. */
int long_bindings_ensure(struct ctl *ctl, const Railgun__Ensure *request, const char *what,
                         Railgun__EnsureOk **ret_answer);

/* The two steps of that, for a caller that sends the Ensure itself. The first returns the lines for
 * an Ensure with MODE_CREATE_ONLY, which may borrow `room`. The second adds the rest. It also
 * completes an interrupted command, but changes no other object of that name. */
char *long_bindings_first(char *lines, struct buf *room);
int long_bindings_complete(struct ctl *ctl, const Railgun__Ensure *sent, const char *lines,
                           const char *what);

#endif
