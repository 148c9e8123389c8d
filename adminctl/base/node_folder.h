/* node_folder: a node in one folder, for one person on one machine: DIR/{etc,run,data,log}.
 * `adminctl up` makes it. In production systemd or Kubernetes runs the daemons instead. */
#ifndef ADMINCTL_BASE_NODE_FOLDER_H
#define ADMINCTL_BASE_NODE_FOLDER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum { NODE_DAEMONS = 6, NODE_FRONTD_AT = 4, NODE_PATH_MAX = 4096 };

/* The daemons, in the order in which they are started. */
extern const char *const node_daemons[NODE_DAEMONS];

/* Make DIR absolute; it need not exist. Returns 0, ERR_TOO_LARGE or ERR_IO. */
int node_absolute(const char *dir, char ret_path[NODE_PATH_MAX]);

/* DIR/<part>. Returns ERR_TOO_LARGE instead of truncating. */
int node_path(const char *dir, const char *part, char ret_path[NODE_PATH_MAX]);

/* Read a file that contains only a number. Returns 0 or an error. */
int node_read_number(const char *path, uint64_t *ret_number);

/* The port of this node's frontds, from the run directory. Returns 0 or ERR_NOT_FOUND. */
int node_port(const char *dir, uint16_t *ret_port);
/* The address for clients on this host: "127.0.0.1:7470", "[::1]:7470". */
int node_address(const char *dir, char *ret_address, size_t capacity);

/* Returns true if this user lacks the permission to find out whether a node runs in the folder. */
bool node_is_hidden(const char *dir);
/* Does this errno mean that a disk has failed? */
bool node_is_disk_error(int number);
/* Has the disk of this folder failed? */
bool node_is_unreadable(const char *dir);
/* The pid of the node's supervisor, or 0. It is also found if the disk has failed. */
pid_t node_owner(const char *dir);
/* Send a signal to the supervisor. ERR_NOT_FOUND: the supervisor runs in another container, or on
 * another machine that shares the folder, so its pid is not valid here. */
int node_signal(const char *dir, pid_t owner, int number);

/* Where the connection string of this person is kept. */
#define LOGIN_FILE "server"

/* The folder for the file LOGIN_FILE. Returns 0, or ERR_NOT_FOUND if there is no home folder. */
int login_folder(char ret_path[NODE_PATH_MAX]);
/* The path of the file LOGIN_FILE. Returns 0, or ERR_NOT_FOUND if there is no such file. */
int login_path(char ret_path[NODE_PATH_MAX]);

#endif
