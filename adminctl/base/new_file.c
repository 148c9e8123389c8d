/* new_file: see the header. */
#include "adminctl/base/new_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/store/fs.h"

#include "adminctl/base/ctl.h"

int new_file_open(struct new_file *self, const char *path)
{
    LOCAL_BUF(name);
    *self = (struct new_file){.path = path, .fd = -1};
    if (fs_has_file(AT_FDCWD, path)) {
        errno = EEXIST;
        return -1;
    }
    buf_printf(&name, "%s.incomplete-%08" PRIx32, path, (uint32_t) entropy_u64());
    self->incomplete = mem_strdup(buf_text(&name));
    self->fd = open(self->incomplete, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return self->fd >= 0 ? 0 : -1;
}

/* Make the new name durable. */
static void sync_folder(const char *path)
{
    char *copy = mem_strdup(path);
    LOCAL_FD(fd, open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (fd >= 0) {
        (void) fs_sync_dir(NULL, fd); /* at worst, the file has its old name after a power loss */
    }
    mem_free(copy);
}

int new_file_end(struct new_file *self)
{
    int result = fs_datasync(NULL, self->fd) == 0 ? 0 : -1;
    if (result == 0) {
        (void) close(self->fd); /* everything is on stable storage */
        self->fd = -1;
        result = renameat2(AT_FDCWD, self->incomplete, AT_FDCWD, self->path, RENAME_NOREPLACE);
        if (result != 0 && errno != EEXIST) { /* not every file system has this flag */
            bool exists = fs_has_file(AT_FDCWD, self->path);
            result = exists ? -1 : rename(self->incomplete, self->path);
            errno = exists ? EEXIST : errno;
        }
    }
    if (result != 0) {
        return ctl_refuse(ERR_IO, "cannot store '%s' as '%s': %s", self->incomplete, self->path,
                          strerror(errno));
    }
    sync_folder(self->path);
    return 0;
}

void new_file_keep(struct new_file *self)
{
    fs_close(self->fd);
    self->fd = -1;
}

void new_file_release(struct new_file *self)
{
    if (self->fd >= 0) {
        (void) close(self->fd); /* nobody needs it */
        (void) unlink(self->incomplete);
    }
    mem_free(self->incomplete);
    *self = (struct new_file){.fd = -1};
}

void new_file_protect_output(void)
{
    struct stat info;
    if (fstat(STDOUT_FILENO, &info) == 0 && S_ISREG(info.st_mode) && info.st_size == 0) {
        (void) fchmod(STDOUT_FILENO, info.st_mode & S_IRWXU); /* another owner has chosen a mode */
    }
}
