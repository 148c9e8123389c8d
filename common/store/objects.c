/* objects: see the header. Owns the descriptor of the folder. Must never give an object its name
 * before its content is on stable storage. */
#include "common/store/objects.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/store/fs_list.h"

#define SCHEME     "dir:"
#define UNFINISHED ".tmp" /* as fs_write_file names them */

enum { NAME_MAX_BYTES = 200 };

int objects_open(struct objects *self, const char *address, const struct fs_ops *ops)
{
    const char *path = address + sizeof(SCHEME) - 1;
    if (strncmp(address, SCHEME, sizeof(SCHEME) - 1) != 0) {
        return ERR_UNSUPPORTED;
    }
    int error = fs_make_dirs(path);
    int dir_fd = error == 0 ? fs_open_dir(path) : error;
    if (dir_fd < 0) {
        return dir_fd;
    }
    *self = (struct objects){dir_fd, ops};
    return 0;
}

void objects_close(struct objects *self)
{
    (void) close(self->dir_fd); /* a folder: nothing was written */
    self->dir_fd = -1;
}

static bool is_valid(const char *name)
{
    return name[0] != '\0' && name[0] != '.' && strlen(name) <= NAME_MAX_BYTES &&
           strchr(name, '/') == NULL && !str_ends_with(name, UNFINISHED);
}

int objects_put(const struct objects *self, const char *name, struct span content)
{
    return objects_put_parts(self, name, &content, 1);
}

int objects_put_parts(const struct objects *self, const char *name, const struct span *parts,
                      size_t count)
{
    return is_valid(name) ? fs_write_parts(self->ops, self->dir_fd, name, parts, count)
                          : ERR_BAD_REQUEST;
}

int objects_get(const struct objects *self, const char *name, uint64_t position, size_t size,
                struct buf *out)
{
    if (!is_valid(name)) {
        return ERR_BAD_REQUEST;
    }
    LOCAL_FD(fd, fs_open_file(self->ops, self->dir_fd, name, O_RDONLY));
    if (fd < 0) {
        return fd;
    }
    return fs_pread_append(self->ops, fd, size, position, out);
}

int objects_cut(const struct objects *self, const char *name, uint64_t size)
{
    LOCAL_FD(fd, is_valid(name) ? fs_open_file(self->ops, self->dir_fd, name, O_WRONLY)
                                : ERR_BAD_REQUEST);
    if (fd < 0) {
        return fd;
    }
    return ftruncate(fd, (off_t) size) != 0 ? err_from_errno(errno) : 0;
}

int objects_list(const struct objects *self, objects_visit_fn *visit, void *ud)
{
    struct fs_list list = fs_list_open(self->dir_fd, ".");
    while (fs_list_next(&list)) {
        if (is_valid(list.name)) {
            visit(ud, list.name);
        }
    }
    return fs_list_close(&list);
}

int objects_delete(const struct objects *self, const char *name)
{
    return is_valid(name) ? fs_unlink(self->ops, self->dir_fd, name) : ERR_BAD_REQUEST;
}

int objects_clean(const struct objects *self)
{
    int error = 0;
    struct fs_list list = fs_list_open(self->dir_fd, ".");
    while (error == 0 && fs_list_next(&list)) {
        if (str_ends_with(list.name, UNFINISHED)) {
            error = fs_unlink(self->ops, self->dir_fd, list.name);
        }
    }
    error = fs_list_close(&list) != 0 ? list.error : error;
    return error != 0 ? error : fs_sync_dir(self->ops, self->dir_fd);
}
