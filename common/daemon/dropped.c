/* dropped: see the header. Ignores failures: the daemon's log has the details anyway. */
#include "common/daemon/dropped.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/store/fs.h"

#define NOTE_NAME "dropped"

void dropped_tell(const char *run_dir)
{
    LOCAL_FD(dir_fd, fs_open_dir(run_dir));
    if (dir_fd >= 0) {
        fs_close(fs_open_file(NULL, dir_fd, NOTE_NAME, O_WRONLY | O_CREAT));
    }
}

bool dropped_take(const char *run_dir)
{
    LOCAL_FD(dir_fd, fs_open_dir(run_dir));
    return dir_fd >= 0 && unlinkat(dir_fd, NOTE_NAME, 0) == 0;
}
