/* state_folder: each host has its own. */
#include "adminctl/node/state_folder.h"

#include <sched.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/store/fs.h"

#include "tests/lib/test.h"

TEST(hosts_with_one_home_have_their_own_folders_and_keep_them_under_another_name)
{
    char path[NODE_PATH_MAX];
    const char *home = test_folder();
    const char *first = STR_FORMAT(NODE_PATH_MAX, "%s/railgun", home);
    if (unshare(CLONE_NEWNS | CLONE_NEWUTS) != 0 ||
        mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("none", "/etc", "tmpfs", 0, NULL) != 0) {
        test_skip("it cannot mount a file system");
        return;
    }
    ck_assert_int_eq(setenv("XDG_STATE_HOME", home, 1), 0);
    ck_assert_int_ne(access(state_folder_find(path), F_OK), 0);
    ck_assert_str_eq(state_folder_make(path), first);
    ck_assert_int_eq(sethostname("other", 5), 0);
    ck_assert_str_eq(state_folder_make(path), first);

    ck_assert_int_eq(fs_save("/etc", "machine-id", span_of("2\n")), 0);
    ck_assert_str_ne(state_folder_find(path), first);
    ck_assert_str_ne(state_folder_make(path), first);
    ck_assert_int_eq(access(path, F_OK), 0);
}
