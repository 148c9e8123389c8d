/* machine: a node's disk is a tmpfs at its folder `data`, in a mount namespace of the test. Its
 * size is reduced to what is used when the disk must be full. The other faults are in the file that
 * tests/machine/daemon.c reads. */
#include "tests/system/lib/machine.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "tests/lib/test.h"
#include "tests/machine/daemon.h"
#include "tests/system/lib/cluster.h"

enum { PATH_BYTES = 4096 };

static void part_of(const struct cluster *cluster, int node, const char *part, char out[PATH_BYTES])
{
    (void) snprintf(out, PATH_BYTES, "%s/%s", cluster->homes[node].dir, part);
}

static bool disk_open(const struct cluster *cluster, int node)
{
    char path[PATH_BYTES];
    (void) mkdir(cluster->homes[node].dir, 0700);
    part_of(cluster, node, "data", path);
    machine_slow_disk(cluster, node, 0);
    machine_set_clock(cluster, node, 0);
    return mkdir(path, 0700) == 0 && mount("none", path, "tmpfs", 0, "size=4g,mode=0700") == 0;
}

bool machines_open(const struct cluster *cluster)
{
    char library[PATH_BYTES];
    bool is_open =
        unshare(CLONE_NEWNS) == 0 && mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0;
    for (int i = 0; i < cluster->count && is_open; i++) {
        is_open = disk_open(cluster, i);
    }
    if (!is_open) {
        test_skip("no disks of their own for nodes");
    }
    ck_assert_int_eq(setenv("LD_PRELOAD", program_path("tests/machine.so", library), 1), 0);
    /* the address sanitizer wants to be loaded first, but does not need it */
    const char *given = getenv("ASAN_OPTIONS");
    char options[512];
    (void) snprintf(options, sizeof(options), "verify_asan_link_order=0:%s", given ? given : "");
    ck_assert_int_eq(setenv("ASAN_OPTIONS", options, 1), 0);
    return is_open;
}

void machine_fill_disk(const struct cluster *cluster, int node, bool is_full)
{
    char path[PATH_BYTES];
    char options[64] = "size=4g";
    struct statvfs disk;
    part_of(cluster, node, "data", path);
    do { /* it fails if more was written meanwhile */
        ck_assert_int_eq(statvfs(path, &disk), 0);
        if (is_full) {
            (void) snprintf(options, sizeof(options), "size=%lu",
                            (disk.f_blocks - disk.f_bfree) * disk.f_frsize);
        }
    } while (mount("none", path, NULL, MS_REMOUNT, options) != 0 && errno == EINVAL);
}

static void write_fault(const struct cluster *cluster, int node, size_t at, const void *value,
                        size_t size)
{
    char path[PATH_BYTES];
    part_of(cluster, node, "machine", path);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(pwrite(fd, value, size, (off_t) at), (ssize_t) size);
    (void) close(fd);
}

void machine_slow_disk(const struct cluster *cluster, int node, int64_t sync_ms)
{
    write_fault(cluster, node, offsetof(struct machine_faults, sync_ms), &sync_ms, sizeof(sync_ms));
}

void machine_set_clock(const struct cluster *cluster, int node, int64_t seconds)
{
    write_fault(cluster, node, offsetof(struct machine_faults, clock_s), &seconds, sizeof(seconds));
}

void machine_skip(const struct cluster *cluster, int node, int64_t seconds)
{
    write_fault(cluster, node, offsetof(struct machine_faults, skipped_s), &seconds,
                sizeof(seconds));
}
