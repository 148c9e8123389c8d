/* bus_dir: the run directory, with the sockets and the locks of names. Also handles paths that are
 * too long for a socket address. */
#ifndef COMMON_BUS_DIR_H
#define COMMON_BUS_DIR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"

struct bus_dir {
    char *path;
    int fd; /* O_PATH; -1: not open */
};

/* Open the directory. Returns 0, ERR_NOT_FOUND or ERR_IO. */
int bus_dir_open(struct bus_dir *self, const char *path);
/* The same, but first create the directory (0750) if only the directory itself is missing. Call it
 * only at a daemon's start: later, a missing directory means that its disk has gone. */
int bus_dir_make(struct bus_dir *self, const char *path);
void bus_dir_close(struct bus_dir *self);

/* Append the name's endpoint: "ipc://RUN_DIR/<name>.sock" or, if this is too long for a socket
 * address, a path through /proc/self/fd. */
void bus_dir_endpoint(const struct bus_dir *self, const char *name, struct buf *out);

/* Lock the name as long as the returned descriptor (>= 0) is open. Returns ERR_LOCKED if another
 * process has it; or ERR_IO. */
int bus_dir_lock(const struct bus_dir *self, const char *name);
/* Does a process, including this one, hold the lock of the name? If this cannot be found out, for
 * lack of descriptors or permission, the result is `otherwise`. */
bool bus_dir_is_locked(const struct bus_dir *self, const char *name, bool otherwise);
/* The pid of the process that holds the lock of the name; 0: none does, or it is unknown. */
uint32_t bus_dir_pid(const struct bus_dir *self, const char *name);

/* Create a listening socket (0660) for the name, replacing the socket of a dead process. Returns a
 * descriptor >= 0, or ERR_IO. Only for the holder of the lock. */
int bus_dir_listen(const struct bus_dir *self, const char *name);
/* Remove the name's socket. Only for the holder of the lock. */
void bus_dir_unlink(const struct bus_dir *self, const char *name);

#endif
