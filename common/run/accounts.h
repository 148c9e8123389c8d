/* accounts: which account of this machine is at the other end of a connection, and whether that
 * account gets in without a token. All TCP ports of all daemons decide with accounts_admit. A Unix
 * socket has the same rule in the mode of its file.
 *
 * The node's *own accounts* are root, the account that runs this process, and the members of this
 * process's group in /etc/group and /etc/passwd. Name services are never asked: they may block. */
#ifndef COMMON_RUN_ACCOUNTS_H
#define COMMON_RUN_ACCOUNTS_H

#include <stdbool.h>
#include <sys/types.h>

/* The other end of a connection. All zero: a client on another machine. */
struct peer_account {
    bool is_local; /* it has connected from a loopback address */
    bool is_known; /* the kernel has named the owner of its socket, which is `uid` */
    uid_t uid;
};

/* Who gets in without a token. */
enum accounts_scope {
    ACCOUNTS_OWN,     /* the node's own accounts */
    ACCOUNTS_MACHINE, /* all programs on this machine */
    ACCOUNTS_ANYWHERE,
};

/* Ask the kernel who is at the other end of this TCP socket. Call it soon after accepting: a socket
 * that the client has closed has no owner any more. */
struct peer_account accounts_peer(int fd);
/* The account of this process. */
struct peer_account accounts_self(void);
bool accounts_admit(enum accounts_scope scope, struct peer_account peer);

/* The mode for the node's Unix sockets: 0660, or 0600 if the node's group is one that accounts get
 * by default. */
mode_t accounts_socket_mode(void);

/* --- the parts, for tests --- */

struct accounts_node {
    uid_t uid;
    gid_t gid;
    const char *etc; /* the folder with the files passwd and group */
};
/* Is this account a member of the node's group? Nobody is a member of `users` and `nogroup`, which
 * accounts get by default. If the node's account shares its primary group with other accounts, only
 * those count that the file `group` lists. */
bool accounts_is_member(const struct accounts_node *node, uid_t uid);
/* Like accounts_peer, but with the tables in /proc, as on a kernel without NETLINK_SOCK_DIAG. */
struct peer_account accounts_peer_by_proc(int fd);

#endif
