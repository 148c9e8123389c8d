/* access: what the commands for users share: connecting as root, changes, lists. */
#ifndef ADMINCTL_BASE_ACCESS_H
#define ADMINCTL_BASE_ACCESS_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

/* Where clients connect to. */
struct access_node {
    char address[1200]; /* host:port of up to four nodes, with commas */
    char closed
        [128]; /* numbers of the nodes that are left out because only their own machine can connect */
    char ca[128]; /* the pin for TLS; empty: not encrypted */
};

/* Connect with the right to change users: by the node's Unix socket if possible, else with the
 * role root. Returns 0, or an exit code after printing the error. `ret_node` may be NULL. */
int access_connect_root(struct ctl *ctl, struct access_node *ret_node);

/* For commands that start and stop a node: if programs on its machine lack the role operator, use
 * its Unix socket. Prints nothing. */
void access_connect_owner(struct ctl *ctl);
/* Does the node say that this is not allowed? False if it cannot be asked. Connect first. */
bool access_is_denied(struct ctl *ctl, const char *verb, const char *resource);

/* Make a change. Call access_connect_root first. Returns 0, or an exit code after printing the
 * error. */
int access_change(struct ctl *ctl, const Railgun__Access *request, const char *what);
/* Connect, make the change, and print the user and the result. */
int access_change_and_say(struct ctl *ctl, const Railgun__Access *request, const char *what,
                          const char *done);

/* Like ASK, for USERS and QUOTAS: the answer has all pages. */
int access_fetch(struct ctl *ctl, const Railgun__Access *request, const char *what,
                 Railgun__AccessOk **ret_answer);

/* Connect, and print a list of all users, or of one. */
typedef void access_put_fn(struct output *out, const Railgun__User *user);
int access_list(struct ctl *ctl, const char *name, access_put_fn *put);
void access_put_roles(struct output *out, const Railgun__User *user);

/* Connect and ask who we are. Returns 0 with *ret_answer (free: SCAN_FREE), or an exit code. */
int access_whoami(struct ctl *ctl, Railgun__AccessOk **ret_answer);
/* Connect and print it. Returns the exit code. */
int access_show_who(struct ctl *ctl);
bool access_has_role(const Railgun__AccessOk *answer, const char *role);

#define ACCESS_OPEN_REMEDY                                                                         \
    "restart with `adminctl up --listen 0.0.0.0`, or set listen.address in frontd.conf"

#endif
