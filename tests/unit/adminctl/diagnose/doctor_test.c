/* Tests of adminctl/doctor, with real limits, folders and ports of this process. */
#include "adminctl/diagnose/doctor.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/run/address.h"
#include "tests/lib/test.h"

enum { TMPFS = 0x01021994 };

static bool has_found(struct doctor *doctor, const char *check, const char *text)
{
    for (unsigned i = 0; i < doctor->count; i++) {
        if (strcmp(doctor->findings[i].check, check) == 0 &&
            strstr(buf_text(&doctor->findings[i].problem), text) != NULL) {
            return true;
        }
    }
    return false;
}

TEST(low_limits_are_found)
{
    struct doctor doctor CLOSED_BY(doctor_release) = {0};
    struct rlimit files = {100, 100};
    struct rlimit size = {1 << 20, RLIM_INFINITY};
    doctor_check_limits(&doctor, 0);
    ck_assert(!has_found(&doctor, "limit", "files may have at most 1048576 bytes"));
    ck_assert(!has_found(&doctor, "limit", "only 100 open files"));
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &files), 0);
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &size), 0);
    doctor_check_limits(&doctor, 0);
    ck_assert(has_found(&doctor, "limit", "files may have at most 1048576 bytes"));
    ck_assert(has_found(&doctor, "limit", "only 100 open files"));
}

TEST(a_port_is_free_or_taken)
{
    struct doctor doctor CLOSED_BY(doctor_release) = {0};
    union address address;
    socklen_t size = 0;
    ck_assert_int_eq(address_parse("127.0.0.1", 0, &address, &size), 0);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(fd, &address.any, size), 0);
    ck_assert_int_eq(listen(fd, 1), 0);
    ck_assert_int_eq(getsockname(fd, &address.any, &size), 0);
    doctor_check_port(&doctor, "127.0.0.1", address_port(&address));
    ck_assert_uint_eq(doctor.count, 1);
    ck_assert(has_found(&doctor, "port", "cannot listen on 127.0.0.1:"));
    ck_assert_int_eq(close(fd), 0);
    doctor_check_port(&doctor, "127.0.0.1", address_port(&address));
    ck_assert_uint_eq(doctor.count, 1);
    doctor_check_port(&doctor, "here", 1);
    ck_assert(has_found(&doctor, "port", "'here' is not an address"));
}

TEST(data_in_memory_is_found_also_for_a_folder_that_does_not_exist_yet)
{
    struct doctor doctor CLOSED_BY(doctor_release) = {0};
    struct statfs info;
    if (statfs("/dev/shm", &info) < 0 || info.f_type != TMPFS) {
        (void) printf("/dev/shm is no tmpfs: not tested\n");
        return;
    }
    doctor_check_disk(&doctor, "/dev/shm/no/such/folder");
    ck_assert(has_found(&doctor, "disk", "/dev/shm is in memory"));
}

TEST(a_folder_of_this_user_may_be_used_and_a_foreign_file_in_it_is_found)
{
    struct doctor doctor CLOSED_BY(doctor_release) = {0};
    char path[4096];
    const char *folder = test_folder();
    (void) snprintf(path, sizeof(path), "%s/new/folder", folder);
    doctor_check_permission(&doctor, path);
    (void) snprintf(path, sizeof(path), "%s/file", folder);
    int fd = open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(close(fd), 0);
    doctor_check_permission(&doctor, folder);
    ck_assert_uint_eq(doctor.count, 0);
    if (chown(path, getuid() + 1, (gid_t) -1) == 0) { /* only root may change the owner */
        doctor_check_permission(&doctor, folder);
        ck_assert(has_found(&doctor, "permission", path));
        return;
    }
    /* the root of a user namespace could write anyway */
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {0};
    ck_assert_int_eq(syscall(SYS_capset, &header, none), 0);
    ck_assert_int_eq(chmod(folder, 0500), 0);
    doctor_check_permission(&doctor, folder);
    ck_assert_int_eq(chmod(folder, 0700), 0);
    ck_assert(has_found(&doctor, "permission", "cannot write in"));
}
