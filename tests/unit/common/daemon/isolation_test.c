/* isolation: a confined process reaches its own files, and nothing of its neighbours. */
#include "common/daemon/isolation.h"

#include <fcntl.h>
#include <linux/landlock.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/store/fs.h"

#include "tests/lib/files.h"
#include "tests/lib/test.h"

/* Isolation cannot be undone, and would hinder the sanitizers' last checks. */
static void run_in_child(void (*check)(void))
{
    int status = -1;
    pid_t child = fork();
    if (child == 0) {
        check();
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
}

static bool opens(const char *path, int flags)
{
    LOCAL_FD(fd, open(path, flags | O_CLOEXEC, 0600));
    return fd >= 0;
}

static void check_files(void)
{
    static const char files[] = "\0live/certificate";
    isolation_confine(
        &(struct isolation_needs){"run", "data/frontd", NULL, span_make(files, sizeof(files))});
    INVARIANT(fs_save("run", "a", span_of("a")) == 0);
    INVARIANT(fs_save("data/frontd", "a", span_of("a")) == 0);
    INVARIANT(opens("live/certificate", O_RDONLY) && opens("/proc/self/statm", O_RDONLY));
    INVARIANT(!opens("live/certificate", O_WRONLY));
    INVARIANT(!opens("data/raftd", O_RDONLY) && !opens("data/raftd/key", O_RDONLY));
    INVARIANT(link("data/raftd/key", "run/key") != 0 && symlink("../data", "run/data") != 0);
    INVARIANT(!opens(STR_FORMAT(64, "/proc/%d/root/etc", (int) getppid()), O_RDONLY));
    INVARIANT(!opens(STR_FORMAT(64, "/proc/%d/mem", (int) getppid()), O_RDONLY));
}

TEST(a_confined_daemon_opens_only_its_own_files)
{
    if (syscall(SYS_landlock_create_ruleset, NULL, 0L, LANDLOCK_CREATE_RULESET_VERSION) < 0) {
        test_skip("it has no Landlock");
        return;
    }
    LOCAL_FD(before, fs_open_dir("."));
    ck_assert_int_eq(chdir(test_folder()), 0);
    ck_assert_int_eq(fs_make_dirs("data/raftd") | fs_make_dirs("live") | fs_make_dirs("all"), 0);
    test_write_text("data/raftd/key", "a");
    test_write_text("all/1", "a");
    ck_assert_int_eq(symlink("../all/1", "live/certificate"), 0);
    run_in_child(check_files);
    ck_assert_int_eq(fchdir(before), 0);
}

static void check_memory(void)
{
    isolation_hide_memory();
    INVARIANT(prctl(PR_GET_DUMPABLE) == 1);
    INVARIANT(setenv("RAILGUN_ISOLATED", "true", 1) == 0);
    isolation_hide_memory();
    INVARIANT(prctl(PR_GET_DUMPABLE) == 0);
}

TEST(only_an_isolated_daemon_hides_its_memory)
{
    run_in_child(check_memory);
}
