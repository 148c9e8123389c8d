/* disk_notes: see the header. Owns the file of the notes. Never writes into a node's folder, and
 * never looks at the disk of another one, which may hang.
 *
 * A line has tabs between its fields, and the newest is first. 1 is its version:
 *     1 FILE_SYSTEM MOUNT_POINT FOLDER */
#include "common/daemon/disk_notes.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/daemon/mounts.h"
#include "common/run/log.h"
#include "common/store/fs.h"

#define NOTES_FILE "mounts"

enum { NOTES_SIZE_MAX = 64 << 10 };

struct note {
    uint64_t file_system; /* 0: any */
    struct span mount;
    struct span folder;
};

/* Where a folder is now. It is noted under both its names, because a link may be on the disk. */
struct spot {
    const char *given;
    char path[PATH_MAX];
    struct span mount; /* empty: unknown */
    uint64_t file_system;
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

/* File systems such as /tmp and /run are new after each boot. */
static uint64_t file_system_at(const char *mount)
{
    struct statfs info;
    struct stat root;
    uint64_t id = 0;
    if (statfs(mount, &info) != 0 || stat(mount, &root) != 0 ||
        (info.f_type == TMPFS_MAGIC &&
         ((root.st_mode & S_ISVTX) != 0 || mounts_is_within(mount, span_of("/run"))))) {
        return 0;
    }
    memcpy(&id, &info.f_fsid, sizeof(id));
    return info.f_type == XFS_SUPER_MAGIC ? xfs_id_at(mount) : id;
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
        if (span_is(str_take(&line, '\t'), "1") &&
            str_to_u64(str_take(&line, '\t'), &ret_note->file_system) == 0) {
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
        if (is_missing || (start == DISK_START_FOUNDING && note.file_system != 0 &&
                           note.file_system != now.file_system)) {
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
    buf_printf(out, "1\t%" PRIu64 "\t%.*s\t%.*s\n", self->file_system, (int) self->mount.size,
               self->mount.data, (int) self->folder.size, self->folder.data);
}

/* Only a folder on the file system of `spot` can be known to be deleted. */
static bool note_is_deleted(const struct note *self, const struct spot *spot)
{
    const char *folder = STR_FORMAT(PATH_MAX, "%.*s", (int) self->folder.size, self->folder.data);
    return span_equal(self->mount, spot->mount) && self->file_system == spot->file_system &&
           access(folder, F_OK) != 0 && errno == ENOENT;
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

bool disk_notes_write(const char *notes, const char *folder)
{
    LOCAL_BUF(old);
    LOCAL_BUF(text);
    struct spot now;
    struct spot home;
    struct note note;
    spot_find(folder, &now);
    spot_find(notes[0] != '\0' ? notes : "/", &home);
    if (now.mount.size == 0) {
        return true;
    }
    if (now.mount.size > 1 && !span_equal(now.mount, home.mount)) {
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
