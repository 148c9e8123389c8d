/* disk_notes: see the header. Owns the file of the notes. Never writes into a node's folder, and
 * never looks at the disk of another one, which may hang.
 *
 * A line has tabs between its fields, and the newest is first. 1 is its version:
 *     1 disk|memory FILE_SYSTEM MOUNT_POINT FOLDER */
#include "common/daemon/disk_notes.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <mntent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/daemon/mounts.h"
#include "common/run/log.h"
#include "common/store/fs.h"

#define NOTES_FILE "mounts"

enum { NOTES_SIZE_MAX = 64 << 10 };

struct file_system {
    uint64_t id; /* 0: any */
    bool is_memory;
};

struct note {
    struct file_system file_system;
    struct span mount;
    struct span folder;
};

/* Where a folder is now. It is noted under both its names, because a link may be on the disk. */
struct spot {
    const char *given;
    char path[PATH_MAX];
    struct span mount; /* empty: unknown */
    struct file_system file_system;
};

/* For XFS, statfs gives only the number of the device, which the next disk gets too. 0: unknown. */
static uint64_t xfs_id_at(const char *mount)
{
    struct geometry { /* the answer to XFS_IOC_FSGEOMETRY_V1 */
        uint64_t words[14];
    } answer = {{0}};
    enum { UUID_AT = 8 };
    LOCAL_FD(fd, open(mount, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    return fd >= 0 && ioctl(fd, _IOR('X', 100, struct geometry), &answer) == 0
               ? answer.words[UUID_AT] ^ answer.words[UUID_AT + 1]
               : 0;
}

static struct file_system file_system_at(const char *mount)
{
    struct statfs info;
    uint64_t id = 0;
    if (statfs(mount, &info) != 0) {
        return (struct file_system){0};
    }
    memcpy(&id, &info.f_fsid, sizeof(id));
    return (struct file_system){info.f_type == XFS_SUPER_MAGIC ? xfs_id_at(mount) : id,
                                info.f_type == TMPFS_MAGIC || info.f_type == RAMFS_MAGIC};
}

/* A disk may come back. Files in memory end with their last mount, as at a reboot. */
static bool file_system_has_ended(struct file_system self)
{
    bool has_ended = true;
    FILE *table = self.is_memory ? setmntent("/proc/self/mounts", "re") : NULL;
    if (table == NULL) {
        return false;
    }
    for (const struct mntent *entry; has_ended && (entry = getmntent(table)) != NULL;) {
        bool is_memory =
            strcmp(entry->mnt_type, "tmpfs") == 0 || strcmp(entry->mnt_type, "ramfs") == 0;
        has_ended = !is_memory || file_system_at(entry->mnt_dir).id != self.id;
    }
    (void) endmntent(table);
    return has_ended;
}

static void spot_find(const char *folder, struct spot *ret_spot)
{
    char *path = str_format(ret_spot->path, PATH_MAX, "%s", folder);
    mounts_resolve(path);
    (void) !access(STR_FORMAT(PATH_MAX, "%s/.", path), F_OK); /* for a disk mounted on demand */
    size_t size = mounts_present(path);
    ret_spot->given = folder[0] == '/' ? folder : path;
    ret_spot->mount = span_make(path, size);
    ret_spot->file_system = file_system_at(STR_FORMAT(PATH_MAX, "%.*s", (int) size, path));
}

static bool note_next(struct span *rest, struct note *ret_note)
{
    while (rest->size != 0) {
        struct span line = str_take(rest, '\n');
        bool is_known = span_is(str_take(&line, '\t'), "1");
        ret_note->file_system.is_memory = span_is(str_take(&line, '\t'), "memory");
        if (is_known && str_to_u64(str_take(&line, '\t'), &ret_note->file_system.id) == 0) {
            ret_note->mount = str_take(&line, '\t');
            ret_note->folder = line;
            return true;
        }
    }
    return false;
}

static bool note_is_about(const struct note *self, const struct spot *spot)
{
    return span_is(self->folder, spot->path) || span_is(self->folder, spot->given);
}

/* May the noted files be on another file system than that of `spot`? */
static bool note_is_elsewhere(const struct note *self, const struct spot *spot)
{
    return self->file_system.id != 0 && self->file_system.id != spot->file_system.id &&
           !file_system_has_ended(self->file_system);
}

static void load(const char *notes, struct buf *out)
{
    if (notes[0] != '\0') { /* there may be none */
        (void) fs_load(STR_FORMAT(PATH_MAX, "%s/.", notes), NOTES_FILE, (size_t) 2 * NOTES_SIZE_MAX,
                       out);
    }
}

/* --- checking --- */

int disk_notes_check(const char *notes, const char *folder, enum disk_start start, struct buf *why)
{
    LOCAL_BUF(text);
    struct spot now;
    struct note note;
    spot_find(folder, &now);
    load(notes, &text);
    for (struct span rest = buf_span(&text); now.mount.size != 0 && note_next(&rest, &note);) {
        if (!note_is_about(&note, &now) || !mounts_is_within(now.path, note.mount)) {
            continue; /* a link may lead elsewhere now */
        }
        bool is_missing = note.mount.size > now.mount.size;
        if (is_missing || (start == DISK_START_FOUNDING && note_is_elsewhere(&note, &now))) {
            buf_printf(why, "the disk of %s is not mounted at %.*s%s (noted in %s/" NOTES_FILE ")",
                       folder, (int) note.mount.size, note.mount.data,
                       is_missing ? "" : ": another one is there", notes);
            return is_missing ? ERR_IO : ERR_DIFFERS;
        }
    }
    size_t missing = start != DISK_START_AGAIN ? mounts_missing(now.path) : 0;
    if (missing != 0) {
        buf_printf(why, "the disk of %s is not mounted at %.*s (noted in /etc/fstab)", folder,
                   (int) missing, now.path);
    }
    return missing != 0 ? ERR_IO : 0;
}

/* --- writing --- */

static void note_put(const struct note *self, struct buf *out)
{
    buf_printf(out, "1\t%s\t%" PRIu64 "\t%.*s\t%.*s\n",
               self->file_system.is_memory ? "memory" : "disk", self->file_system.id,
               (int) self->mount.size, self->mount.data, (int) self->folder.size,
               self->folder.data);
}

static bool is_absent(struct span path)
{
    return access(STR_FORMAT(PATH_MAX, "%.*s", (int) path.size, path.data), F_OK) != 0 &&
           errno == ENOENT;
}

/* Of other mount points than that of `spot`, only those of memory are judged: some systems delete
 * the mount point of a disk that is away. */
static bool note_is_deleted(const struct note *self, const struct spot *spot)
{
    return span_equal(self->mount, spot->mount)
               ? !note_is_elsewhere(self, spot) && is_absent(self->folder)
               : file_system_has_ended(self->file_system) && is_absent(self->mount);
}

static void put_spot(const struct spot *spot, struct buf *out)
{
    struct note note = {spot->file_system, spot->mount, span_of(spot->path)};
    note_put(&note, out);
    if (strcmp(spot->given, spot->path) != 0) {
        note.folder = span_of(spot->given);
        note_put(&note, out);
    }
}

bool disk_notes_is_needed(const char *notes, const char *folder)
{
    struct spot now;
    struct spot home;
    spot_find(folder, &now);
    spot_find(notes[0] != '\0' ? notes : "/", &home);
    return now.mount.size > 1 && !span_equal(now.mount, home.mount);
}

bool disk_notes_write(const char *notes, const char *folder)
{
    LOCAL_BUF(old);
    LOCAL_BUF(text);
    struct spot now;
    struct note note;
    spot_find(folder, &now);
    if (now.mount.size == 0) {
        return true;
    }
    if (disk_notes_is_needed(notes, folder)) {
        put_spot(&now, &text);
        (void) fs_make_dirs(notes); /* else it cannot be opened */
    }
    LOCAL_FD(dir_fd, open(notes, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (text.size == 0 && (dir_fd < 0 || !fs_has_file(dir_fd, NOTES_FILE))) {
        return true;
    }
    /* Not the folder's own lock: a supervisor may hold that for ever. */
    LOCAL_FD(lock_fd, fs_open_file(NULL, dir_fd, NOTES_FILE ".lock", O_RDWR | O_CREAT));
    (void) flock(lock_fd, LOCK_EX); /* not all file systems have locks */
    load(notes, &old);
    bool is_noted = strstr(buf_text(&old), buf_text(&text)) != NULL;
    for (struct span rest = buf_span(&old);
         text.size < NOTES_SIZE_MAX && note_next(&rest, &note);) {
        if (!note_is_about(&note, &now) && !note_is_deleted(&note, &now)) {
            note_put(&note, &text);
        }
    }
    bool is_saved = span_equal(buf_span(&text), buf_span(&old)) ||
                    (dir_fd >= 0 && fs_write_file(NULL, dir_fd, NOTES_FILE, buf_span(&text)) == 0);
    return is_saved || is_noted;
}

/* --- for daemons --- */

int disk_notes_admit(const char *notes, const char *folder, enum disk_start start)
{
    LOCAL_BUF(why);
    int error = disk_notes_check(notes, folder, start, &why);
    if (error != 0) {
        log_error("the disk is missing",
                  "reason=\"%s\" remedy=\"mount it. If it is gone for good, delete its lines in "
                  "that file\"",
                  buf_text(&why));
    }
    return error;
}

void disk_notes_keep(const char *notes, const char *folder)
{
    if (notes[0] != '\0' && !disk_notes_write(notes, folder)) {
        log_warn("the disk cannot be noted", "dir=\"%s\" remedy=\"create it, for this user\"",
                 notes);
    }
}

int disk_notes_guard(const char *data_dir)
{
    const char *notes = getenv(DISK_NOTES_VARIABLE);
    if (notes == NULL) {
        return 0;
    }
    int error = disk_notes_admit(notes, data_dir, DISK_START_AGAIN);
    if (error == 0) {
        disk_notes_keep(notes, data_dir);
    }
    return error;
}
