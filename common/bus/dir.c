/* dir: creates the socket file itself instead of leaving it to ZeroMQ. So the file has its
 * permissions before anybody can connect, and only the holder of the name's lock ever removes it.
 * ZeroMQ would unlink the path later, from its own thread, and could remove the socket of the next
 * process. */
#include "common/bus/dir.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/run/accounts.h"
#include "common/store/fs.h"

enum { BUS_DIR_BACKLOG = 1024, BUS_DIR_FILE_MAX = 80 };

int bus_dir_make(struct bus_dir *self, const char *path)
{
    if (mkdir(path, 0750) == 0) {
        (void) chmod(path, 0750); /* independent of the umask; we own the directory */
    } else if (errno != EEXIST) {
        return err_from_errno(errno);
    }
    return bus_dir_open(self, path);
}

int bus_dir_open(struct bus_dir *self, const char *path)
{
    self->fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (self->fd < 0) {
        return err_from_errno(errno);
    }
    self->path = mem_strdup(path);
    return 0;
}

void bus_dir_close(struct bus_dir *self)
{
    if (self->path != NULL) {
        (void) close(self->fd);
        MEM_FREE(self->path);
        self->fd = -1;
    }
}

/* The socket's path. /proc is used only when the path is too long, because a container may not have
 * /proc. */
static void socket_path(const struct bus_dir *self, const char *name, struct buf *out)
{
    const struct sockaddr_un *address = NULL;
    size_t size = strlen(self->path) + 1 + strlen(name) + strlen(".sock");
    /* For ZeroMQ, '@' at the front means an abstract socket, which has no permissions, and '*'
     * means that it chooses a name. */
    if (size < sizeof(address->sun_path) && self->path[0] != '@' && self->path[0] != '*') {
        buf_printf(out, "%s/%s.sock", self->path, name);
    } else {
        buf_printf(out, "/proc/self/fd/%d/%s.sock", self->fd, name);
    }
}

void bus_dir_endpoint(const struct bus_dir *self, const char *name, struct buf *out)
{
    buf_printf(out, "ipc://");
    socket_path(self, name, out);
}

/* Uses an open-file-description lock. It can be checked without taking it, so a check never blocks
 * a starting daemon. The kernel releases it with the last descriptor, however the process ends. */
int bus_dir_lock(const struct bus_dir *self, const char *name)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    const char *file = STR_FORMAT(BUS_DIR_FILE_MAX, "%s.lock", name);
    int fd = openat(self->fd, file, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) {
        return err_from_errno(errno);
    }
    if (fcntl(fd, F_OFD_SETLK, &lock) != 0) {
        int rc = errno == EAGAIN || errno == EACCES ? ERR_LOCKED : err_from_errno(errno);
        (void) close(fd);
        return rc;
    }
    char text[32];
    int size = snprintf(text, sizeof(text), "%ld\n", (long) getpid());
    if (ftruncate(fd, 0) == 0) {
        ssize_t written = write(fd, text, (size_t) size);
        (void) written; /* the pid is only for people: the lock is what counts */
    }
    return fd;
}

bool bus_dir_is_locked(const struct bus_dir *self, const char *name, bool otherwise)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    const char *file = STR_FORMAT(BUS_DIR_FILE_MAX, "%s.lock", name);
    LOCAL_FD(fd, openat(self->fd, file, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
    if (fd < 0) {
        return errno == ENOENT || errno == ELOOP ? false : otherwise;
    }
    return fcntl(fd, F_OFD_GETLK, &lock) == 0 ? lock.l_type != F_UNLCK : otherwise;
}

uint32_t bus_dir_pid(const struct bus_dir *self, const char *name)
{
    char text[32];
    uint64_t pid = 0;
    if (!bus_dir_is_locked(self, name, false)) {
        return 0;
    }
    const char *file = STR_FORMAT(BUS_DIR_FILE_MAX, "%s.lock", name);
    LOCAL_FD(fd, openat(self->fd, file, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
    if (fd < 0) {
        return 0;
    }
    ssize_t size = read(fd, text, sizeof(text));
    bool is_valid = size > 1 && text[size - 1] == '\n' &&
                    str_to_u64(span_make(text, (size_t) size - 1), &pid) == 0 && pid <= INT32_MAX;
    return is_valid ? (uint32_t) pid : 0;
}

int bus_dir_listen(const struct bus_dir *self, const char *name)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};

    const char *file = STR_FORMAT(BUS_DIR_FILE_MAX, "%s.sock", name);
    LOCAL_BUF(path);
    socket_path(self, name, &path);
    (void) snprintf(address.sun_path, sizeof(address.sun_path), "%s", buf_text(&path));
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return err_from_errno(errno);
    }
    bus_dir_unlink(self, name);
    /* Nobody can connect before listen, and by then the permissions are right. */
    if (bind(fd, (const struct sockaddr *) &address, sizeof(address)) != 0 ||
        fchmodat(self->fd, file, accounts_socket_mode(), 0) != 0 ||
        listen(fd, BUS_DIR_BACKLOG) != 0) {
        int rc = err_from_errno(errno);
        (void) close(fd);
        return rc;
    }
    return fd;
}

void bus_dir_unlink(const struct bus_dir *self, const char *name)
{
    const char *file = STR_FORMAT(BUS_DIR_FILE_MAX, "%s.sock", name);
    (void) unlinkat(self->fd, file, 0); /* the file may be missing */
}
