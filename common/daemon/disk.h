/* disk: a node's folder on a machine with several disks. Each such folder has a *mark*, by which it
 * is told from an empty mount point and from another disk.
 *
 * The machine's *first* node keeps the folders and ports of the configuration. A *further* node
 * uses the same configuration, with its own folder and its own block of ports. */
#ifndef COMMON_DAEMON_DISK_H
#define COMMON_DAEMON_DISK_H

#include "common/base/uuid.h"
#include "common/run/conf.h"
#include "common/wire/cluster.h"

#define DISK_MARK_FILE    "railgun-disk"
#define DISK_JOINING_FILE "joining"      /* exists until the folder's node has joined */
#define DISK_VARIABLE     "RAILGUN_DISK" /* "ID:FOLDER", in the environment of a daemon */

/* Places in a block of ports. */
enum {
    DISK_PORT_CLIENT,
    DISK_PORT_KAFKA,
    DISK_PORT_NATS,
    DISK_PORT_NATS_WEBSOCKET,
    DISK_PORT_NATS_MONITOR,
    DISK_PORT_KAFKA_PUBLISHED,
    DISK_PORT_AMQP,
    DISK_PORT_AMQP_TLS,
    DISK_PORT_AMQP_MONITOR,
    DISK_PORT_CLUSTER = 100,
    DISK_PORT_HTTP = 270,
    DISK_PORTS = 500,
};

/* The file has one line: "1 ID PORT MACHINE". 1 is its version. */
struct disk_mark {
    struct uuid id;
    uint16_t port; /* where its block begins; 0: the first node */
    char machine[CLUSTER_MACHINE_SIZE];
};

/* Returns 0, ERR_NOT_FOUND, ERR_BAD_FORMAT or ERR_IO. */
int disk_mark_read(const char *folder, struct disk_mark *ret_mark);
int disk_mark_write(const char *folder, const struct disk_mark *mark);

bool disk_is_joining(const char *folder);
/* Is this disk in the folder, with its node? If not, append why: "is empty: ...". Only reads. */
bool disk_is_there(const char *folder, const struct uuid *id, struct buf *why);
/* Has the folder only what a new file system has, or what is left of an attempt to mark it? */
bool disk_is_empty(const char *folder);

/* If DISK_VARIABLE is set: check the disk, and change a daemon's settings for it. Returns 0, or an
 * error with the reason in `problem`. */
int disk_configure(const struct conf_table *table, void *values, struct buf *problem);
/* The folder in DISK_VARIABLE, or NULL. */
const char *disk_folder(void);
/* Keep this daemon from creating its folders again after the disk was unmounted. */
void disk_protect(void);

#endif
