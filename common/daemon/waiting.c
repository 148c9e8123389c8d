/* waiting: see the header. */
#include "common/daemon/waiting.h"

#include <stdio.h>

#include "common/store/fs.h"

enum { REASON_MAX = 8192, NAME_SIZE = 80 };

/* Open the run directory, and name the file in it. Returns a descriptor or an error. */
static int open_place(const char *run_dir, const char *daemon, char ret_name[NAME_SIZE])
{
    (void) snprintf(ret_name, NAME_SIZE, "%s.waiting", daemon);
    return fs_open_dir(run_dir);
}

void waiting_tell(const char *run_dir, const char *daemon, const char *reason)
{
    char name[NAME_SIZE];
    LOCAL_FD(dir_fd, open_place(run_dir, daemon, name));
    /* on a disk that hangs, even removing a missing file waits */
    if (dir_fd >= 0 && (reason[0] != '\0' || fs_has_file(dir_fd, name))) {
        (void) (reason[0] != '\0' ? fs_write_file(NULL, dir_fd, name, span_of(reason))
                                  : fs_unlink(NULL, dir_fd, name));
    }
}

bool waiting_read(const char *run_dir, const char *daemon, struct buf *reason)
{
    char name[NAME_SIZE];
    LOCAL_FD(dir_fd, open_place(run_dir, daemon, name));
    return dir_fd >= 0 && fs_read_file(dir_fd, name, REASON_MAX, reason) == 0;
}
