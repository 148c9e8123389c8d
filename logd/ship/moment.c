/* moment: see the header. Owns nothing. */
#include "logd/ship/moment.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/store/fs.h"

enum { TIME_BYTES = 8, FILE_BYTES = 12 };

static uint32_t checksum_of(const uint8_t *bytes)
{
    return crc32c_extend(0, span_make(bytes, TIME_BYTES));
}

uint64_t moment_read(int dir_fd, const char *name)
{
    LOCAL_BUF(content);
    int error = fs_read_file(dir_fd, name, FILE_BYTES, &content);
    bool is_intact = content.size == FILE_BYTES
                         ? bytes_get_u32(content.data + TIME_BYTES) == checksum_of(content.data)
                         : content.size == TIME_BYTES; /* format 5 has no checksum */
    return error == 0 && is_intact ? bytes_get_u64(content.data) : 0;
}

bool moment_write(int dir_fd, const char *name, uint64_t time_us)
{
    uint8_t bytes[FILE_BYTES];
    struct iovec part = {bytes, sizeof(bytes)};
    bytes_put_u64(bytes, time_us);
    bytes_put_u32(bytes + TIME_BYTES, checksum_of(bytes));
    int fd = fs_open_file(NULL, dir_fd, name, O_WRONLY | O_CREAT);
    if (fd < 0) {
        return false;
    }
    int error = fs_pwritev_all(NULL, fd, &part, 1, 0);
    (void) close(fd); /* it is not synced anyway */
    return error == 0;
}
