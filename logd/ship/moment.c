/* moment: see the header. Owns nothing. */
#include "logd/ship/moment.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/store/fs.h"

uint64_t moment_read(int dir_fd, const char *name)
{
    LOCAL_BUF(content);
    int error = fs_read_file(dir_fd, name, sizeof(uint64_t), &content);
    return error == 0 && content.size == sizeof(uint64_t) ? bytes_get_u64(content.data) : 0;
}

bool moment_write(int dir_fd, const char *name, uint64_t time_us)
{
    uint8_t bytes[sizeof(uint64_t)];
    struct iovec part = {bytes, sizeof(bytes)};
    bytes_put_u64(bytes, time_us);
    int fd = fs_open_file(NULL, dir_fd, name, O_WRONLY | O_CREAT);
    if (fd < 0) {
        return false;
    }
    int error = fs_pwritev_all(NULL, fd, &part, 1, 0);
    (void) close(fd); /* it is not synced anyway */
    return error == 0;
}
