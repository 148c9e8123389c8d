/* small_disk: see the header. Never looks at the free space, so each start has the same sizes. */
#include "common/store/small_disk.h"

#include <libgen.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/store/fs_list.h"

enum {
    MIB = 1 << 20,
    ROOMY_BYTES = 512 * MIB, /* a size gets the share that its default has of such a disk */
};

uint64_t small_disk_measure(const char *dir)
{
    char *path = STR_FORMAT(PATH_MAX, "%s", dir);
    uint64_t bytes = fs_total_bytes(path);
    while (bytes == UINT64_MAX && strcmp(path, "/") != 0 && strcmp(path, ".") != 0 &&
           strcmp(path, "//") != 0) {
        path = dirname(path);
        bytes = fs_total_bytes(path);
    }
    return bytes != 0 ? bytes : UINT64_MAX; /* a file system without a limit reports 0 */
}

uint64_t small_disk_fit(uint64_t disk_bytes, uint64_t bytes, uint64_t usual, uint64_t least)
{
    if (bytes != usual || disk_bytes >= SMALL_DISK_BYTES) {
        return bytes;
    }
    return max_u64(usual * disk_bytes / ROOMY_BYTES / MIB * MIB, max_u64(least, MIB));
}

bool small_disk_has_file(const char *data_dir, uint64_t bytes)
{
    struct stat info;
    bool has = false;
    struct fs_list files = fs_list_open(AT_FDCWD, STR_FORMAT(PATH_MAX, "%s/journal", data_dir));
    while (!has && fs_list_next(&files)) {
        has = fstatat(files.fd, files.name, &info, 0) == 0 && (uint64_t) info.st_size == bytes;
    }
    (void) fs_list_close(&files); /* a new node has no journal */
    return has;
}
