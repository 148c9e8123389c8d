/* disks: see the header. Owns the files of the list. Never writes into a folder that lacks its
 * mark.
 *
 * The fields of a line are separated by tabs. systemd/railgun-generator reads them, too:
 *     machine VERSION NAME up|systemd SERIAL
 *     disk PORT ID FOLDER MOUNT_POINT */
#include "adminctl/node/disks.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <mntent.h>
#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/str.h"
#include "common/bus/dir.h"
#include "common/bus/presence.h"
#include "common/daemon/mounts.h"
#include "common/daemon/nodes.h"
#include "common/store/fs.h"
#include "common/store/fs_list.h"

#include "adminctl/base/node_conf.h"
#include "adminctl/node/bounded.h"
#include "adminctl/node/state_folder.h"

enum { LIST_SIZE_MAX = 128 << 10 };

/* --- paths --- */

static void resolve(void *job)
{
    mounts_resolve(job);
}

bool disks_resolve(const char *given, char ret_path[DISK_PATH_SIZE])
{
    char path[NODE_PATH_MAX] = "";
    if (node_absolute(given, path) != 0) {
        return false;
    }
    (void) bounded_call(path, path, sizeof(path), resolve); /* else it stays as it is */
    return str_copy(ret_path, DISK_PATH_SIZE, span_of(path)) == 0;
}

void disks_mount_point(const char *path, char ret_mount[DISK_PATH_SIZE])
{
    size_t size = mounts_present(path);
    (void) snprintf(ret_mount, DISK_PATH_SIZE, "%.*s", size != 0 ? (int) size : 1, path);
}

const char *disks_memory(const char *path, char out[NODE_PATH_MAX])
{
    char folder[NODE_PATH_MAX];
    return state_folder_find(folder)[0] == '\0'
               ? ""
               : str_format(out, NODE_PATH_MAX, "%s/disk-%08x", folder,
                            crc32c_extend(0, span_of(path)));
}

const char *disks_run_dir(const struct disks *self, const struct disk *disk,
                          char out[NODE_PATH_MAX])
{
    return self->has_services && disk->port == 0
               ? SERVICES_RUN
               : str_format(out, NODE_PATH_MAX, "%s/run", disk->path);
}

bool disks_become_owner(const struct disks *self)
{
    const struct passwd *user = self->has_services ? getpwnam(SERVICES_USER) : NULL;
    return !self->has_services || (user != NULL && setgroups(0, NULL) == 0 &&
                                   setgid(user->pw_gid) == 0 && setuid(user->pw_uid) == 0);
}

struct disk *disks_at(struct disks *self, const char *path)
{
    for (size_t i = 0; i < self->count; i++) {
        if (strcmp(self->items[i].path, path) == 0) {
            return &self->items[i];
        }
    }
    return NULL;
}

struct disk *disks_with_ports(struct disks *self, unsigned port)
{
    for (size_t i = 1; i < self->count; i++) {
        unsigned taken = self->items[i].port;
        if (port < taken + DISK_PORTS && taken < port + DISK_PORTS) {
            return &self->items[i];
        }
    }
    return NULL;
}

/* --- the file --- */

static bool parse_line(struct disks *self, struct span line)
{
    uint64_t port = 0;
    struct span kind = str_take(&line, '\t');
    if (span_is(kind, "machine")) {
        bool is_valid = span_is(str_take(&line, '\t'), "1") &&
                        str_copy(self->machine, sizeof(self->machine), str_take(&line, '\t')) == 0;
        self->has_services = span_is(str_take(&line, '\t'), "systemd");
        return is_valid && str_to_u64(line, &self->serial) == 0 &&
               cluster_machine_is_valid(self->machine);
    }
    if (!span_is(kind, "disk")) {
        return kind.size == 0 || kind.data[0] == '#';
    }
    if (self->count == DISKS_MAX || str_to_u64(str_take(&line, '\t'), &port) != 0 ||
        port > UINT16_MAX - DISK_PORTS || (port == 0) != (self->count == 0)) {
        return false;
    }
    struct disk *disk = &self->items[self->count++];
    disk->port = (uint16_t) port;
    return uuid_parse(str_take(&line, '\t'), &disk->id) == 0 &&
           str_copy(disk->path, sizeof(disk->path), str_take(&line, '\t')) == 0 &&
           str_copy(disk->mount, sizeof(disk->mount), line) == 0 && disk->path[0] == '/';
}

static bool load(const char *file, struct disks *self)
{
    LOCAL_BUF(text);
    memset(self, 0, sizeof(*self));
    bool is_valid = node_conf_load(file, LIST_SIZE_MAX, &text) == 0;
    for (struct span rest = buf_span(&text); is_valid && rest.size != 0;) {
        is_valid = parse_line(self, str_take(&rest, '\n'));
    }
    self->count = is_valid && self->machine[0] != '\0' ? self->count : 0;
    return self->count != 0;
}

static int save(const struct disks *self, const char *file)
{
    LOCAL_BUF(text);
    buf_printf(&text, "# Written by adminctl up --disk. Do not edit.\nmachine\t1\t%s\t%s\t%llu\n",
               self->machine, self->has_services ? "systemd" : "up",
               (unsigned long long) self->serial);
    for (size_t i = 0; i < self->count; i++) {
        const struct disk *disk = &self->items[i];
        buf_printf(&text, "disk\t%u\t%s\t%s\t%s\n", disk->port, UUID_TEXT(&disk->id), disk->path,
                   disk->mount);
    }
    return node_conf_update(file, buf_span(&text));
}

struct saving {
    const struct disks *disks;
    const struct disk *disk;
    int error;
};

static void save_in_folder(void *job)
{
    struct saving *self = job;
    LOCAL_BUF(why);
    if (disks_become_owner(self->disks) && disk_is_there(self->disk->path, &self->disk->id, &why)) {
        self->error = save(self->disks, STR_FORMAT(PATH_MAX, "%s/etc/disks", self->disk->path));
    }
}

int disks_remember(const struct disks *self)
{
    char file[NODE_PATH_MAX];
    int error = 0;
    if (self->has_services) {
        error = save(self, SERVICES_ETC "/disks");
        (void) chmod(SERVICES_ETC "/disks", 0644); /* else only root sees the disks in `status` */
        return error == 0 ? 0
                          : ctl_refuse(ERR_IO, "cannot write " SERVICES_ETC "/disks: %s",
                                       err_reason(error));
    }
    for (size_t i = 0; error == 0 && i < self->count; i++) {
        error = save(self, disks_memory(self->items[i].path, file));
    }
    if (error != 0) {
        ctl_note("warning: cannot note the disks in '%s', so an unmounted %s may be noticed only "
                 "with --disk. Set XDG_STATE_HOME to a folder on the system's disk",
                 state_folder_find(file), self->items[0].path);
    }
    return 0;
}

int disks_save(struct disks *self)
{
    for (struct disk *disk = self->items; disk < self->items + self->count; disk++) {
        if (disk->state.fault[0] == '\0') {
            disks_mount_point(disk->path, disk->mount);
        }
    }
    for (struct disk *disk = self->items; disk < self->items + self->count; disk++) {
        struct saving job = {self, disk, ERR_IO};
        if (disk->state.fault[0] == '\0') {
            (void) bounded_call(disk->path, &job, sizeof(job), save_in_folder); /* job says it */
            /* The next start mends old copies. A full disk must not keep a new one out. */
            if (job.error != 0 && job.error != ERR_STORAGE_FULL && disk->port == 0) {
                return ctl_refuse(job.error, "cannot write %s/etc/disks: %s", disk->path,
                                  err_text(job.error));
            }
        }
    }
    return disks_remember(self);
}

/* --- finding the list --- */

struct reading {
    const char *folder;
    int error;       /* of reading the mark */
    bool is_damaged; /* the list */
    uid_t owner;     /* of the list */
    struct disk_mark mark;
    struct disks list;
};

bool disks_read_now(const char *folder, struct disks *ret_disks)
{
    return load(STR_FORMAT(PATH_MAX, "%s/etc/disks", folder), ret_disks);
}

static void read_now(void *job)
{
    struct reading *self = job;
    self->error = disk_mark_read(self->folder, &self->mark);
    struct stat info;
    if (self->error == 0 && stat(STR_FORMAT(PATH_MAX, "%s/etc/disks", self->folder), &info) == 0) {
        self->is_damaged = !disks_read_now(self->folder, &self->list);
        self->owner = info.st_uid;
    }
}

static void read_folder(const char *folder, struct reading *ret_reading)
{
    *ret_reading = (struct reading){.folder = folder, .error = ERR_TIMEOUT};
    (void) bounded_call(folder, ret_reading, sizeof(*ret_reading), read_now); /* error says it */
}

bool disks_read(const char *folder, struct disks *ret_disks)
{
    struct reading found;
    read_folder(folder, &found);
    *ret_disks = found.list;
    return ret_disks->count != 0;
}

static bool may_be_there(const struct disk *disk)
{
    struct reading found;
    read_folder(disk->path, &found);
    return found.error == 0 ? uuid_equal(&found.mark.id, &disk->id) : found.error != ERR_NOT_FOUND;
}

/* Has somebody deleted all these nodes? An empty or missing folder may have a wrong disk, or none
 * behind a container's mount. So it counts only in a trial, where all share one file system. */
static bool is_deleted(const struct disks *self)
{
    for (const struct disk *disk = self->items; disk < self->items + self->count; disk++) {
        char mount[DISK_PATH_SIZE];
        disks_mount_point(disk->path, mount);
        bool is_trial = strcmp(mount, self->items[0].mount) == 0 && strcmp(mount, disk->path) != 0;
        if (!is_trial || strcmp(mount, disk->mount) != 0 || may_be_there(disk)) {
            return false;
        }
    }
    return true;
}

bool disks_have_ports(unsigned first)
{
    char folder[NODE_PATH_MAX];
    struct disks other;
    bool is_taken = false;
    const char *memory = state_folder_find(folder);
    struct fs_list files = fs_list_open(AT_FDCWD, memory);
    while (!is_taken && fs_list_next(&files)) {
        const char *file = STR_FORMAT(NODE_PATH_MAX, "%s/%s", memory, files.name);
        const struct disk *disk = load(file, &other) ? disks_with_ports(&other, first) : NULL;
        is_taken = disk != NULL && may_be_there(disk);
        if (disk != NULL && !is_taken && is_deleted(&other)) {
            (void) unlink(file); /* it counts no more, whether this works or not */
        }
    }
    (void) fs_list_close(&files); /* there may be no memory */
    return is_taken;
}

static bool choose(struct disks *self, const char *path)
{
    const struct disk *disk = disks_at(self, path);
    self->own = disk != NULL ? (size_t) (disk - self->items) : 0;
    return disk != NULL;
}

static void take_if_newer(struct disks *self, struct disks *other)
{
    if (other->serial > self->serial && strcmp(other->machine, self->machine) == 0 &&
        choose(other, self->items[self->own].path)) {
        *self = *other;
    }
}

void disks_take_newest(struct disks *self)
{
    struct disks other;
    for (size_t i = 0; i < self->count; i++) {
        if (disks_read(self->items[i].path, &other)) {
            take_if_newer(self, &other);
        }
    }
}

bool disks_find(const char *dir, struct disks *ret_disks)
{
    char file[NODE_PATH_MAX];
    char path[DISK_PATH_SIZE];
    struct reading found;
    (void) load(SERVICES_ETC "/disks", ret_disks); /* else it is empty */
    if (dir[0] == '\0') {
        return true;
    }
    if (!disks_resolve(dir, path)) {
        memset(ret_disks, 0, sizeof(*ret_disks));
        return true;
    }
    if (choose(ret_disks, path)) {
        return true;
    }
    read_folder(path, &found);
    if (choose(&found.list, path)) {
        *ret_disks = found.list;
        if (load(disks_memory(path, file), &found.list)) {
            take_if_newer(ret_disks, &found.list);
        }
        return true;
    }
    if (load(disks_memory(path, file), ret_disks) && choose(ret_disks, path) &&
        !is_deleted(ret_disks)) {
        return true;
    }
    memset(ret_disks, 0, sizeof(*ret_disks));
    if (found.error != 0 || found.is_damaged || found.mark.port != 0 ||
        (found.list.count != 0 && may_be_there(&found.list.items[0]))) {
        return found.error != 0;
    }
    /* The first node was moved here, or it was marked and no list was written yet. */
    *ret_disks = found.list;
    ret_disks->count += ret_disks->count == 0;
    ret_disks->items[0].id = found.mark.id;
    memcpy(ret_disks->items[0].path, path, sizeof(path));
    memcpy(ret_disks->machine, found.mark.machine, sizeof(found.mark.machine));
    return true;
}

/* Looking into such a file system waits for a server or a program. */
static bool may_hang(const char *type)
{
    static const char *const prefixes[] = {"autofs", "nfs", "cifs", "smb", "ceph", "9p", "fuse"};
    for (size_t i = 0; i < sizeof(prefixes) / sizeof(prefixes[0]); i++) {
        if (strncmp(type, prefixes[i], strlen(prefixes[i])) == 0) {
            return true;
        }
    }
    return false;
}

bool disks_find_beside(const char *path, struct disks *ret_disks, uid_t *ret_owner)
{
    char now[DISK_PATH_SIZE];
    struct reading found;
    bool is_found = false;
    disks_mount_point(path, now);
    FILE *file = setmntent("/proc/self/mounts", "re");
    if (file == NULL) {
        return false;
    }
    for (const struct mntent *entry; !is_found && (entry = getmntent(file)) != NULL;) {
        const char *slash = strrchr(entry->mnt_dir, '/');
        size_t size = slash != NULL ? (size_t) (slash - entry->mnt_dir) + 1 : 0;
        if (size < strlen(now) || strncmp(entry->mnt_dir, path, size) != 0 ||
            may_hang(entry->mnt_type)) {
            continue;
        }
        read_folder(STR_FORMAT(PATH_MAX, "%s%s", entry->mnt_dir, strchrnul(path + size, '/')),
                    &found);
        is_found = choose(&found.list, path) &&
                   strlen(found.list.items[found.list.own].mount) > strlen(now);
    }
    (void) endmntent(file);
    if (is_found) {
        *ret_disks = found.list;
        *ret_owner = found.owner;
    }
    return is_found;
}

/* --- the state of the folders --- */

struct looking {
    const struct disks *disks;
    const struct disk *disk;
    bool tries_writing;
    struct disk_state state;
};

static void read_address(const char *run_dir, const char *name, char out[SCALE_ADDRESS_SIZE])
{
    LOCAL_BUF(text);
    if (fs_load(run_dir, name, SCALE_ADDRESS_SIZE, &text) == 0) {
        struct span rest = buf_span(&text);
        (void) str_copy(out, SCALE_ADDRESS_SIZE, str_take(&rest, '\n')); /* else it is empty */
    }
}

static void look_at_node(const char *run_dir, struct disk_state *state)
{
    struct cluster_identity identity;
    struct bus_dir dir;
    if (nodes_read_identity(run_dir, &identity) == 0) {
        state->node = identity.self.node;
        state->cluster_port = identity.self.port;
    }
    if (bus_dir_open(&dir, run_dir) == 0) {
        state->is_running =
            bus_dir_is_locked(&dir, "raftd-0", false) || bus_dir_is_locked(&dir, "frontd-0", false);
        bus_dir_close(&dir);
    }
    if (state->is_running) {
        read_address(run_dir, "frontd-0.address", state->address);
        for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
            read_address(run_dir,
                         STR_FORMAT(48, PRESENCE_GATEWAY_NAME ".%s.address", scale_protocols[i]),
                         state->gateway[i]);
        }
    }
}

static void put_true_place(const struct looking *self, struct buf *out)
{
    struct disk_mark mark;
    bool has_mark = disk_mark_read(self->disk->path, &mark) == 0;
    for (size_t i = 0; has_mark && i < self->disks->count; i++) {
        const struct disk *other = &self->disks->items[i];
        if (other->port != self->disk->port && uuid_equal(&other->id, &mark.id)) {
            buf_printf(out, "; this one belongs at %s", other->path);
        }
    }
}

static void look_now(void *job)
{
    struct looking *self = job;
    struct disk_state *state = &self->state;
    const char *path = self->disk->path;
    char run_dir[NODE_PATH_MAX];
    LOCAL_BUF(why);
    state->is_hidden =
        access(STR_FORMAT(PATH_MAX, "%s/" DISK_MARK_FILE, path), R_OK) != 0 && errno == EACCES;
    if (disk_is_there(path, &self->disk->id, &why)) {
        state->is_joining = disk_is_joining(path);
        state->is_removed = access(STR_FORMAT(PATH_MAX, "%s/data/frontd/removed", path), F_OK) == 0;
        state->pid = node_owner(path);
        look_at_node(disks_run_dir(self->disks, self->disk, run_dir), state);
        /* A node starts on a full disk, and not all file systems have files without a name. */
        if (self->tries_writing && open(path, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600) < 0 &&
            (errno == EROFS || errno == EIO || errno == EACCES || errno == EPERM)) {
            buf_printf(&why, "cannot be written: %s", strerror(errno));
        }
    } else {
        state->pid = node_is_unreadable(path) ? node_owner(path) : 0;
        put_true_place(self, &why);
    }
    (void) snprintf(state->fault, sizeof(state->fault), "%s", buf_text(&why));
}

void disks_look_at(const struct disks *self, struct disk *disk, bool tries_writing)
{
    struct looking job = {self, disk, tries_writing, {.fault = BOUNDED_HANGS}};
    (void) bounded_call(disk->path, &job, sizeof(job), look_now); /* else the fault stays */
    disk->state = job.state;
}

void disks_look(struct disks *self, bool tries_writing)
{
    for (size_t i = 0; i < self->count; i++) {
        disks_look_at(self, &self->items[i], tries_writing);
    }
}

/* --- printing --- */

static const char *state_name(const struct disk_state *state)
{
    return state->is_hidden          ? "unknown"
           : state->fault[0] != '\0' ? "failed"
           : state->is_joining       ? "not joined"
           : state->is_removed       ? "removed"
           : state->is_running       ? "running"
                                     : "stopped";
}

void disks_put(const struct disks *self, struct output *out)
{
    bool serves[SCALE_PROTOCOLS] = {0};
    for (size_t i = 0; i < self->count; i++) {
        for (size_t p = 0; p < SCALE_PROTOCOLS; p++) {
            serves[p] = serves[p] || self->items[i].state.gateway[p][0] != '\0';
        }
    }
    output_list(out, "disks");
    for (size_t i = 0; i < self->count; i++) {
        const struct disk_state *state = &self->items[i].state;
        output_object(out, NULL);
        output_text(out, "dir", span_of(self->items[i].path));
        report_number_if(out, "node", state->node != 0, state->node);
        output_text(out, "state", span_of(state_name(state)));
        output_text(out, "address", span_of(state->address));
        for (size_t p = 0; p < SCALE_PROTOCOLS; p++) {
            if (serves[p]) {
                output_text(out, scale_protocols[p], span_of(state->gateway[p]));
            }
        }
        report_number_if(out, "cluster_port", state->cluster_port != 0, state->cluster_port);
        report_number_if(out, "pid", state->pid != 0, (uint64_t) state->pid);
        output_end(out);
    }
    output_end(out);
}

void disks_put_fault(const struct disks *self, const struct disk *disk, struct buf *out)
{
    const char *up = self->has_services ? "adminctl up --systemd"
                                        : HINT("adminctl up -D --dir '%s'", self->items[0].path);
    char mount[DISK_PATH_SIZE];
    disks_mount_point(disk->path, mount);
    buf_printf(out, "the folder %s %s. ", disk->path, disk->state.fault);
    if (disk->state.is_hidden) {
        buf_append_text(out, "Run this command as the user of the node");
    } else if (disk->mount[0] != '\0' && strlen(mount) > strlen(disk->mount)) {
        buf_printf(out,
                   "Its node was on the file system of %s, so the disk at %s may hide its files. "
                   "Mount that disk elsewhere, move the files onto it, mount it here again, then "
                   "run: %s. If they are lost, add %s",
                   disk->mount, mount, up, HINT("--replace-disk '%s'", disk->path));
    } else {
        buf_printf(out,
                   "Mount or repair the disk, then run: %s. If its data are lost, mount an empty "
                   "disk there, and add %s",
                   up, HINT("--replace-disk '%s'", disk->path));
    }
}
