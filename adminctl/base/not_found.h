/* not_found: finds out which name on the command line does not exist, and which one was meant. */
#ifndef ADMINCTL_BASE_NOT_FOUND_H
#define ADMINCTL_BASE_NOT_FOUND_H

#include "adminctl/base/command.h"

/* Set the running command. Both are borrowed. */
void not_found_watch(const struct ctl *ctl, const struct command *row);

/* Write "no stream 'order' in namespace default; did you mean 'orders'?" into `detail`, and the
 * command that lists such things into `remedy`. `failure` says what has failed. Writes nothing if
 * all names exist, or if the node does not say. */
void not_found_explain(const char *failure, struct buf *detail, struct buf *remedy);

/* After a list: print a note if its namespace has nothing, and a similar one exists. */
void not_found_note_namespace(void);

#endif
