/* context: which cluster a command goes to. A context is a connection string with a name, in a file
 * of its own. It is used as a whole or not at all, so its token goes only to its own hosts. */
#ifndef ADMINCTL_BASE_CONTEXT_H
#define ADMINCTL_BASE_CONTEXT_H

#include "adminctl/base/ctl.h"

/* What `adminctl login` keeps. If it has kept nothing, this is the node at CONTEXT_LOCAL. */
#define CONTEXT_DEFAULT "default"
#define CONTEXT_LOCAL   "127.0.0.1:7470"

extern const char *context_option; /* --context; NULL: not given */

/* --- the running command --- */

/* Call it after the options are read. Returns 0, or an exit code after printing the error. */
int context_check(const struct ctl *ctl);
/* The command's context, or NULL if --server, --dir or RAILGUN_SERVER names the node. */
const char *context_name(const struct ctl *ctl);
/* Set *server to what rg_connect needs, if the command's context has a connection string. Returns
 * 0, or an exit code after printing the error. */
int context_server(const struct ctl *ctl, const char **server);
/* That of --namespace, else that of the context, else NULL. */
const char *context_namespace(const struct ctl *ctl);
/* For people: "10.0.0.1:7470 (context prod)". Connect first. Valid until the next call. */
const char *context_cluster(const struct ctl *ctl);
/* Add it to a result, as the last field. */
void context_put(struct output *out, const struct ctl *ctl);
/* The same for a deletion, but not for a table in a pipe: a script may read its last row. */
void context_report(struct output *out, const struct ctl *ctl);

/* --- the files: each function returns 0 or an error --- */

int context_read(const char *name, struct buf *out);
int context_write(const char *name, const char *text);
int context_remove(const char *name);
/* The choice of `context use`. */
int context_read_choice(struct buf *out);
int context_write_choice(const char *name);

/* Visit CONTEXT_DEFAULT, and then the others in the order of their names. */
void context_each(void (*visit)(void *ud, const char *name), void *ud);
/* Print an error of context_read. Returns the exit code. */
int context_refuse(const char *name, int error);

#endif
