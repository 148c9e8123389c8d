/* bdb_room: disk space that is reserved for a database, as a file beside it. A full disk can stop
 * the library at any point, and its recovery needs space, too. Removing this file lets the library
 * continue until the disk has space again. */
#ifndef COMMON_STORE_BDB_ROOM_H
#define COMMON_STORE_BDB_ROOM_H

#include <stdbool.h>
#include <sys/types.h>

enum { BDB_ROOM_BYTES = 4 << 20 }; /* recovery may fill one log file (1 MiB) and begin another */

#define BDB_ROOM_FILE "room"

/* Create the file in this directory, if it is missing and the disk has enough space. */
void bdb_room_take(const char *dir);

/* Remove the file. Returns true if it existed. */
bool bdb_room_give(const char *dir);

/* Is there so little disk space that it may be the cause of a failure? */
bool bdb_room_is_short(const char *dir);

/* See bdb_has_room. */
bool bdb_room_allows_writing(const char *dir, bool is_urgent);

/* pwrite for the library. Another program may fill the disk just after bdb_has_room. Then this
 * removes the reserved file in the directory of `fd`, and writes again. */
ssize_t bdb_room_pwrite(int fd, const void *data, size_t size, off_t offset);

#endif
