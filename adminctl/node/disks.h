/* disks: the *list* of a machine's folders, each with one node (common/daemon/disk.h).
 *
 * Each folder has the list in etc/disks; the newest one counts. The *memory* is a copy
 * outside all these disks, so that a folder is known while its disk is not mounted. It is in the
 * state folder (state_folder.h), or /etc/railgun/disks for the services of systemd.
 *
 * Unless it says otherwise, no function here waits for ever for a disk that hangs. */
#ifndef ADMINCTL_NODE_DISKS_H
#define ADMINCTL_NODE_DISKS_H

#include "common/daemon/disk.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/base/scale.h"

#define SERVICES_DATA  "/var/lib/railgun"
#define SERVICES_ETC   "/etc/railgun"
#define SERVICES_NOTES "/var/cache/railgun"
#define SERVICES_RUN   "/run/railgun"
#define SERVICES_USER  "railgun"

enum { DISKS_MAX = 32, DISK_PATH_SIZE = 1024, DISK_FAULT_SIZE = 400 };

struct disk {
    struct uuid id;
    uint16_t port; /* as in its mark */
    char path[DISK_PATH_SIZE];
    char mount[DISK_PATH_SIZE]; /* of its file system, when it was last there */

    struct disk_state {              /* set by disks_look */
        char fault[DISK_FAULT_SIZE]; /* "is empty: ..."; "": none */
        bool is_hidden;              /* this user may not look into it */
        bool is_joining;
        bool is_removed; /* it has learnt that it is no longer in the cluster */
        bool is_running;
        pid_t pid; /* of its supervisor; 0: none */
        uint32_t node;
        uint16_t cluster_port;
        char address[SCALE_ADDRESS_SIZE];
        char gateway[SCALE_PROTOCOLS][SCALE_ADDRESS_SIZE];
    } state;
};

struct disks {
    char machine[CLUSTER_MACHINE_SIZE];
    uint64_t serial;   /* grows with each change */
    bool has_services; /* systemd runs the nodes */
    size_t count;      /* 0: the folder belongs to no list */
    size_t own;        /* the folder that was asked for */
    struct disk items[DISKS_MAX];
};

/* Find the list that has the folder `dir`; "": that of the services. Returns false, with an empty
 * list, if the folder is only a copy of a listed one, is a further disk in another place, or has a
 * damaged list. */
bool disks_find(const char *dir, struct disks *ret_disks);
/* Is `path` on a disk that is not mounted, by the list of a disk that is mounted beside it? For
 * /mnt/a/node, it asks /mnt/b/node and so on. `ret_owner` is the user who wrote that list. */
bool disks_find_beside(const char *path, struct disks *ret_disks, uid_t *ret_owner);
/* If another folder has a newer list, take that: this one may have come from a snapshot. */
void disks_take_newest(struct disks *self);
/* Read the list in a folder, whatever it is about. disks_read_now may hang. */
bool disks_read(const char *folder, struct disks *ret_disks);
bool disks_read_now(const char *folder, struct disks *ret_disks);
/* Write the list into the memory, and into all folders without a fault. Returns an exit code. */
int disks_save(struct disks *self);
/* Write it only into the memory. */
int disks_remember(const struct disks *self);

/* Returns NULL if the folder is not in the list. */
struct disk *disks_at(struct disks *self, const char *path);
/* The folder whose ports overlap the block that begins at `port`; or NULL. */
struct disk *disks_with_ports(struct disks *self, unsigned port);
/* Has any remembered list such a folder? In a trial, several "machines" share one host. */
bool disks_have_ports(unsigned first);
/* Set the state of each folder. `tries_writing` also finds disks that are read-only or frozen. */
void disks_look(struct disks *self, bool tries_writing);
void disks_look_at(const struct disks *self, struct disk *disk, bool tries_writing);
/* Add the folders to an open object. */
void disks_put(const struct disks *self, struct output *out);
/* Append the fault of a folder, and what to do about it. */
void disks_put_fault(const struct disks *self, const struct disk *disk, struct buf *out);

/* Where the node's sockets are. */
const char *disks_run_dir(const struct disks *self, const struct disk *disk,
                          char out[NODE_PATH_MAX]);
/* For a child process: become the user of the services, if they run the nodes. */
bool disks_become_owner(const struct disks *self);

/* Make a path absolute and free of links; it need not exist. Returns false if it is too long. */
bool disks_resolve(const char *given, char ret_path[DISK_PATH_SIZE]);
void disks_mount_point(const char *path, char ret_mount[DISK_PATH_SIZE]);
/* The file that remembers a folder; "" without a home. */
const char *disks_memory(const char *path, char out[NODE_PATH_MAX]);

#endif
