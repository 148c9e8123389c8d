/* scratch: see the header. Owns the cleaner. Never follows a link or enters a mount. */
#include "adminctl/node/scratch.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/store/fs_list.h"

enum { DEPTH_MAX = 64, FOLDER_FLAGS = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC };

/* What the cleaner reports. */
struct made {
    int error;
    char path[NODE_PATH_MAX];
};

static bool remove_tree(int parent_fd, const char *name, unsigned depth)
{
    if (unlinkat(parent_fd, name, 0) == 0 || unlinkat(parent_fd, name, AT_REMOVEDIR) == 0 ||
        errno == ENOENT) {
        return true;
    }
    /* A mount point gives EBUSY, also if it shows a folder of the same file system. */
    if ((errno != ENOTEMPTY && errno != EEXIST) || depth == DEPTH_MAX) {
        return false;
    }
    LOCAL_FD(fd, openat(parent_fd, name, FOLDER_FLAGS));
    if (fd < 0) {
        return false;
    }
    (void) fchmod(fd, S_IRWXU); /* a test may have made it read-only */
    struct fs_list list = fs_list_open(fd, ".");
    while (fs_list_next(&list)) {
        (void) remove_tree(fd, list.name, depth + 1); /* the last step fails, too */
    }
    (void) fs_list_close(&list);
    return unlinkat(parent_fd, name, AT_REMOVEDIR) == 0;
}

static bool remove_own(const char *path, int dir_fd)
{
    struct stat own;
    struct stat named;
    if (lstat(path, &named) != 0) {
        return errno == ENOENT;
    }
    return fstat(dir_fd, &own) == 0 && own.st_dev == named.st_dev && own.st_ino == named.st_ino &&
           remove_tree(AT_FDCWD, path, 0);
}

static void run_cleaner(struct made *made, int users_fd)
{
    sigset_t all;
    char byte = 0;
    (void) sigfillset(&all);
    (void) sigprocmask(SIG_SETMASK, &all, NULL);
    (void) setsid();
    (void) prctl(PR_SET_NAME, "railgun-cleaner"); /* so that it survives `killall adminctl` */
    int dir_fd = mkdtemp(made->path) != NULL ? open(made->path, FOLDER_FLAGS) : -1;
    made->error = dir_fd < 0 ? errno : 0;
    (void) send(users_fd, made, sizeof(*made), MSG_NOSIGNAL); /* the parent may have ended */
    if (dir_fd >= 0) {
        (void) !read(users_fd, &byte, 1);      /* nobody writes */
        (void) remove_own(made->path, dir_fd); /* nobody is left to tell */
    }
    _exit(0);
}

static void end_cleaner(const struct scratch *self)
{
    (void) shutdown(self->users_fd, SHUT_WR);
    fs_close(self->users_fd);
    if (self->cleaner > 0) {
        (void) waitpid(self->cleaner, NULL, 0);
    }
}

int scratch_open(struct scratch *self, const char *parent)
{
    struct made made = {0};
    int ends[2];
    if (node_path(parent, "railgun-XXXXXX", made.path) != 0) {
        return ENAMETOOLONG;
    }
    if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0) {
        return errno;
    }
    *self = (struct scratch){.users_fd = ends[0], .cleaner = fork()};
    if (self->cleaner == 0) {
        fs_close(ends[0]);
        run_cleaner(&made, ends[1]);
    }
    int error = self->cleaner < 0 ? errno : 0;
    fs_close(ends[1]);
    if (error == 0) {
        bool has_report = recv(ends[0], &made, sizeof(made), MSG_WAITALL) == sizeof(made);
        error = has_report ? made.error : ECHILD;
    }
    if (error != 0) {
        end_cleaner(self);
        return error;
    }
    (void) str_copy(self->path, sizeof(self->path), span_of(made.path)); /* it fits */
    self->dir_fd = open(self->path, FOLDER_FLAGS);
    return 0;
}

bool scratch_close(struct scratch *self)
{
    end_cleaner(self);
    bool is_gone = remove_own(self->path, self->dir_fd); /* the cleaner may have been killed */
    fs_close(self->dir_fd);
    return is_gone;
}
