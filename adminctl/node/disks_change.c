/* disks_change: see the header. Never deletes data, and never takes a listed folder for a new one.
 *
 * A new folder gets the file "joining", then its mark, then its line in the list. If the command
 * ends between these steps, the same command completes them. */
#include "adminctl/node/disks_change.h"

#include <errno.h>
#include <pwd.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/daemon/mounts.h"
#include "common/store/fs.h"
#include "common/wire/scan.h"

#include "adminctl/base/node_conf.h"
#include "adminctl/node/bounded.h"
#include "adminctl/node/join.h"
#include "adminctl/node/siblings.h"
#include "adminctl/node/stop.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

enum {
    PORT_DEFAULT = 17000,
    PORT_MIN = 1024,
    HOST_SIZE_MAX = 40,
    PATH_SIZE_MAX = 87, /* with /run/clients-15.sock, it must fit into a socket's address */
};

/* --- the options --- */

/* The units have ProtectHome and PrivateTmp. */
static bool is_hidden_from_services(const char *path)
{
    static const char *const folders[] = {"/home/", "/root/", "/run/user/", "/tmp/", "/var/tmp/"};
    const char *whole = STR_FORMAT(DISK_PATH_SIZE + 1, "%s/", path);
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        if (strncmp(whole, folders[i], strlen(folders[i])) == 0) {
            return true;
        }
    }
    return false;
}

static int check_path(const struct disks_wish *wish, const char *given, struct buf *seen)
{
    char path[DISK_PATH_SIZE];
    if (given[0] == '\0' || !disks_resolve(given, path) || strlen(path) > PATH_SIZE_MAX ||
        strpbrk(path, "\t\n") != NULL) {
        return ctl_usage(
            "up: the path of a disk has 1 to %d bytes, without tabs and line ends, not '%s'",
            PATH_SIZE_MAX, given);
    }
    if (wish->has_services && path[strspn(path, NAME_CHARACTERS "/")] != '\0') {
        return ctl_usage("up: with --systemd, a path has only letters, digits and /._-, not '%s'",
                         path);
    }
    if (wish->has_services && is_hidden_from_services(path)) {
        return ctl_usage("up: the services cannot see %s: mount the disk in /mnt or /srv", path);
    }
    const char *line = STR_FORMAT(DISK_PATH_SIZE + 2, "\n%s\n", path);
    if (strstr(buf_text(seen), line) != NULL) {
        return ctl_usage("up: the folder %s is given twice: each node needs its own", path);
    }
    buf_append_text(seen, line);
    return 0;
}

int disks_wish_check(const struct disks_wish *self, const char *dir)
{
    LOCAL_BUF(seen);
    LOCAL_BUF(replaced); /* these may also be named by --dir or --disk */
    if (self->port != 0 && (self->port < PORT_MIN || self->port > UINT16_MAX - DISK_PORTS)) {
        return ctl_usage("up: --disk-port is %d to %d", PORT_MIN, UINT16_MAX - DISK_PORTS);
    }
    int result = check_path(self, dir, &seen);
    for (size_t i = 0; result == 0 && i < self->add.count; i++) {
        result = check_path(self, self->add.values[i], &seen);
    }
    for (size_t i = 0; result == 0 && i < self->replace.count; i++) {
        result = check_path(self, self->replace.values[i], &replaced);
    }
    for (size_t i = 0; result == 0 && i < self->forget.count; i++) {
        result = check_path(self, self->forget.values[i], &replaced);
    }
    return result;
}

/* --- marking --- */

struct marking {
    const struct disks *disks;
    const char *path;
    bool is_new;     /* the folder must be empty, and its node will join */
    bool was_marked; /* then nothing is written, and `mark` is the one that was found */
    struct disk_mark mark;
    char problem[DISK_FAULT_SIZE];
};

static int write_mark(const struct marking *self)
{
    const struct passwd *user = self->disks->has_services ? getpwnam(SERVICES_USER) : NULL;
    if ((user != NULL && chown(self->path, user->pw_uid, user->pw_gid) != 0) ||
        !disks_become_owner(self->disks)) {
        return err_from_errno(errno);
    }
    int error = self->is_new ? fs_save(self->path, DISK_JOINING_FILE, span_of("")) : 0;
    return error != 0 ? error : disk_mark_write(self->path, &self->mark);
}

static void mark_now(void *job)
{
    struct marking *self = job;
    self->problem[0] = '\0';
    int error = disk_mark_read(self->path, &self->mark);
    self->was_marked = error == 0;
    if (error == ERR_NOT_FOUND && (error = fs_make_dirs(self->path)) == 0) {
        if (self->is_new && !disk_is_empty(self->path)) {
            (void) snprintf(self->problem, sizeof(self->problem),
                            "is not empty: a new node needs an empty folder");
            return;
        }
        error = write_mark(self);
    }
    if (error != 0) {
        (void) snprintf(self->problem, sizeof(self->problem), "cannot be used: %s",
                        err_reason(error));
    }
}

/* `job` has the list, the path, is_new and the port. `mount` is where its disk was; or "". */
static int mark_folder(struct marking *job, const char *mount)
{
    size_t present = mounts_present(job->path);
    size_t missing =
        present != 0 && strlen(mount) > present ? strlen(mount) : mounts_missing(job->path);
    if (missing != 0) {
        return ctl_refuse(ERR_IO, "cannot use the folder %s: no disk is mounted at %.*s", job->path,
                          (int) missing, job->path);
    }
    job->mark.id = uuid_random();
    memcpy(job->mark.machine, job->disks->machine, sizeof(job->mark.machine));
    bool is_done = bounded_call(job->path, job, sizeof(*job), mark_now);
    if (!is_done || job->problem[0] != '\0') {
        return ctl_refuse(ERR_IO, "the folder %s %s", job->path,
                          is_done ? job->problem : BOUNDED_HANGS);
    }
    if (strcmp(job->mark.machine, job->disks->machine) != 0) {
        return ctl_refuse(ERR_IO, "the folder %s has a node of another machine, %s", job->path,
                          job->mark.machine);
    }
    return 0;
}

static void take_mark(struct disks *self, struct disk *disk, const struct marking *job)
{
    *disk = (struct disk){.id = job->mark.id, .port = job->mark.port};
    (void) snprintf(disk->path, sizeof(disk->path), "%s", job->path);
    disks_mount_point(disk->path, disk->mount);
    disks_look_at(self, disk, true);
    self->serial++;
}

/* --- the first node --- */

/* Host names may be equal, as on machines that were made from one image. */
static void invent_machine(struct buf *out)
{
    char host[256] = "";
    struct uuid random = uuid_random();
    (void) gethostname(host, sizeof(host) - 1); /* else the name stays empty */
    host[strspn(host, NAME_CHARACTERS)] = '\0';
    host[strcspn(host, ".")] = '\0';
    buf_printf(out, "%.*s-%.8s", HOST_SIZE_MAX, host[0] != '\0' ? host : "machine",
               UUID_TEXT(&random));
}

int disks_begin(struct disks *self, const char *dir, const char *machine)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, status);
    LOCAL_BUF(name);
    LOCAL_BUF(mistake); /* the start reports it */
    struct scale scale = {0};
    (void) snprintf(self->items[0].path, DISK_PATH_SIZE, "%s", dir);
    const Railgun__ClusterNodeInfo *node = siblings_ask(self, &self->items[0], &status);
    (void) scale_read(dir, &scale, &mistake);
    buf_append_text(&name, node != NULL && node->machine != NULL ? node->machine : scale.machine);
    if (name.size == 0) {
        node_conf_value(self->has_services ? SERVICES_ETC : STR_FORMAT(PATH_MAX, "%s/etc", dir),
                        "raftd", "cluster.machine", &name);
    }
    int result = join_check_machine(buf_text(&name), machine);
    if (result != 0) {
        return result;
    }
    buf_append_text(&name, name.size == 0 ? or_empty(machine) : "");
    if (name.size == 0) {
        invent_machine(&name);
    }
    (void) snprintf(self->machine, sizeof(self->machine), "%s", buf_text(&name));
    struct marking job = {.disks = self, .path = dir};
    result = mark_folder(&job, "");
    if (result == 0) {
        take_mark(self, &self->items[self->count++], &job);
    }
    return result;
}

/* --- adding --- */

/* Returns the first port of a free block, or 0. No node uses a block's last port. It stays bound
 * until this process ends, so that no other `up` chooses the block before the node listens. */
static uint16_t choose_ports(struct disks *self, unsigned from)
{
    for (unsigned port = from; port <= UINT16_MAX - DISK_PORTS; port += DISK_PORTS) {
        bool is_free = disks_with_ports(self, port) == NULL && !disks_have_ports(port);
        for (unsigned i = 0; is_free && i < DISK_PORTS; i++) {
            is_free = join_port_is_free((uint16_t) (port + i));
        }
        if (is_free && join_hold_port((uint16_t) (port + DISK_PORTS - 1))) {
            return (uint16_t) port;
        }
    }
    return 0;
}

/* Does this mount point contain that of a listed folder? A new folder there is on no new disk. */
static bool is_above(const char *mount, const struct disk *disk)
{
    return strlen(disk->mount) > strlen(mount) && mounts_is_within(disk->mount, span_of(mount));
}

static void warn_if_no_disk(const struct disks *self, const struct disk *added)
{
    for (const struct disk *disk = self->items; disk < added; disk++) {
        if (is_above(added->mount, disk) || strcmp(added->mount, disk->mount) == 0) {
            ctl_note("warning: %s has no disk of its own: it is on the file system of %s",
                     added->path, added->mount);
            return;
        }
    }
}

static int add(struct disks *self, const char *path, unsigned from)
{
    struct disks other;
    char memory[NODE_PATH_MAX];
    if (disks_find(path, &other) && other.count != 0 &&
        !uuid_equal(&other.items[0].id, &self->items[0].id)) {
        return ctl_refuse(ERR_IO,
                          "the folder %s belongs to the nodes of %s. If they are gone for good, "
                          "empty it, and delete %s",
                          path, other.items[0].path, disks_memory(path, memory));
    }
    char mount[DISK_PATH_SIZE];
    disks_mount_point(path, mount);
    for (size_t i = 0; i < self->count; i++) {
        if (is_above(mount, &self->items[i]) && access(path, F_OK) != 0) {
            return ctl_refuse(ERR_IO, "the folder %s is missing: mount a disk there", path);
        }
    }
    struct marking job = {
        .disks = self, .path = path, .is_new = true, .mark.port = choose_ports(self, from)};
    if (self->count == DISKS_MAX || job.mark.port == 0) {
        return ctl_refuse(ERR_QUOTA,
                          "cannot add %s: a machine has at most %d nodes, and each needs %d free "
                          "ports from %u on",
                          path, DISKS_MAX, DISK_PORTS, from);
    }
    int result = mark_folder(&job, "");
    if (result != 0) {
        return result;
    }
    struct disk *known = job.mark.port != 0 ? disks_with_ports(self, job.mark.port) : self->items;
    if (known != NULL && !uuid_equal(&known->id, &job.mark.id)) {
        return ctl_refuse(ERR_IO,
                          "the node in %s was replaced by that in %s, but may have the only copy "
                          "of some streams. To use it again, first remove the new node, and forget "
                          "its folder with --forget-disk",
                          path, known->path);
    }
    if (known != NULL && known->state.fault[0] == '\0') {
        return ctl_refuse(ERR_IO, "the folder %s has the same node as %s", path, known->path);
    }
    if (known != NULL) {
        ctl_note("the disk of %s is now at %s", known->path, path);
        (void) unlink(disks_memory(known->path, memory)); /* there may be none */
    }
    take_mark(self, known != NULL ? known : &self->items[self->count++], &job);
    if (known == NULL) {
        warn_if_no_disk(self, &self->items[self->count - 1]);
    }
    return 0;
}

/* --- replacing and forgetting --- */

/* Ask the other nodes of the machine for the number of this folder's node; 0: it is not in the
 * cluster. Returns false if none answers. A failed disk is known by its ports. */
static bool ask_number(struct disks *self, const struct disk *disk, uint32_t *ret_node)
{
    for (const struct disk *other = self->items; other < self->items + self->count; other++) {
        LOCAL_MESSAGE(Railgun__ClusterOk, status);
        if (other == disk || other->state.is_removed ||
            siblings_ask(self, other, &status) == NULL) {
            continue;
        }
        *ret_node = 0;
        for (size_t i = 0; i < status->n_nodes; i++) {
            const Railgun__ClusterNodeInfo *node = status->nodes[i];
            const struct disk *owner =
                disks_with_ports(self, node->cluster_port - DISK_PORT_CLUSTER);
            if (disk->state.node != 0 ? node->node == disk->state.node
                                      : (owner != NULL ? owner : self->items) == disk &&
                                            strcmp(or_empty(node->machine), self->machine) == 0) {
                *ret_node = node->node;
            }
        }
        return true;
    }
    return false;
}

static int replace(struct disks *self, struct disk *disk, const char *path)
{
    struct marking job = {.disks = self, .path = path, .is_new = true, .mark.port = disk->port};
    int result = mark_folder(&job, disk->mount);
    if (result != 0) {
        return result;
    }
    if (job.was_marked && (job.mark.port != disk->port || !disk_is_joining(path))) {
        return ctl_refuse(ERR_IO, "the folder %s has a node: --replace-disk needs an empty one",
                          path);
    }
    take_mark(self, disk, &job);
    uint32_t old = 0;
    if (!ask_number(self, disk, &old)) {
        ctl_note("%s gets a new node. If `adminctl node ls` still shows the old one, remove it",
                 path);
    } else if (old != 0) {
        ctl_note("%s gets a new node, which replaces the old one. If that stays in `adminctl node "
                 "ls`: adminctl node remove %u",
                 path, old);
    }
    return 0;
}

/* Returns 0 if the cluster does not need the node of this folder, or an exit code. */
static int check_removed(struct disks *self, const struct disk *disk)
{
    uint32_t node = 0;
    if (!ask_number(self, disk, &node) && !disk->state.is_joining && !disk->state.is_removed) {
        return ctl_refuse(ERR_CLOSED,
                          "cannot tell whether the node of %s was removed: repeat this command "
                          "when another node of the machine runs",
                          disk->path);
    }
    return node == 0
               ? 0
               : ctl_refuse(
                     ERR_LOCKED,
                     "the node of %s is still in the cluster. First run: adminctl node remove %u",
                     disk->path, node);
}

static int forget(struct disks *self, struct disk *disk)
{
    char memory[NODE_PATH_MAX];
    if (disk->port == 0) {
        return ctl_refuse(ERR_USAGE, "the first node's folder has the machine's configuration, so "
                                     "it can only be replaced: --replace-disk");
    }
    int result = check_removed(self, disk);
    result = result == 0 && disk->state.pid != 0 ? stop_nodes(disk, 1) : result;
    if (result == 0) {
        ctl_note("%s is forgotten; its files stay", disk->path);
        (void) unlink(disks_memory(disk->path, memory)); /* there may be none */
        self->serial++;
        self->count--;
        memmove(disk, disk + 1, (size_t) (self->items + self->count - disk) * sizeof(*disk));
    }
    return result;
}

static int change_one(struct disks *self, const struct disks_wish *wish,
                      const struct option_texts *option, const char *given)
{
    char path[DISK_PATH_SIZE] = "";
    (void) disks_resolve(given, path); /* disks_wish_check has tried it */
    struct disk *disk = disks_at(self, path);
    if (option == &wish->add && disk != NULL) {
        return 0;
    }
    if (option != &wish->add && disk == NULL) {
        return ctl_refuse(ERR_NOT_FOUND, "%s is no disk of the node in %s", path,
                          self->items[0].path);
    }
    if (self->items[0].state.fault[0] != '\0' && disk != self->items) {
        return ctl_refuse(ERR_IO, "cannot change %s while the first node's disk is missing", path);
    }
    return disk == NULL ? add(self, path, wish->port != 0 ? (unsigned) wish->port : PORT_DEFAULT)
           : option == &wish->replace ? replace(self, disk, path)
                                      : forget(self, disk);
}

/* If all disks were replaced, no node can admit the others: the first starts as a new one. */
static void begin_anew(struct disks *self)
{
    struct disk *first = &self->items[0];
    for (size_t i = 0; i < self->count; i++) {
        if (!self->items[i].state.is_joining) {
            return;
        }
    }
    if (unlink(STR_FORMAT(PATH_MAX, "%s/" DISK_JOINING_FILE, first->path)) == 0) {
        ctl_note("all disks are new: without a join token or seeds, they form a new cluster");
        first->state.is_joining = false;
    }
}

int disks_change(struct disks *self, const struct disks_wish *wish)
{
    /* Forgetting is last, so that the usual command with all its --disk does not undo it. */
    const struct option_texts *options[] = {&wish->replace, &wish->add, &wish->forget};
    int result = 0;
    for (size_t kind = 0; kind < sizeof(options) / sizeof(options[0]); kind++) {
        for (size_t i = 0; i < options[kind]->count; i++) {
            int code = change_one(self, wish, options[kind], options[kind]->values[i]);
            result = code != 0 ? code : result;
        }
    }
    if (wish->replace.count == self->count) {
        begin_anew(self);
    }
    return result;
}
