/* presence: real processes that hold the lock of their name, are killed or suspended, and start
 * again. */
#include "common/bus/presence.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/bus/dir.h"

#include "tests/lib/test.h"
#include "tests/unit/common/bus/bus_lib.h"

/* The error that the replaced functions of the C library return, as on a system without a free
 * inotify instance or watch. */
static int instance_error;
static int watch_error;

int inotify_init1(int flags)
{
    if (instance_error != 0) {
        errno = instance_error;
        return -1;
    }
    return (int) syscall(SYS_inotify_init1, flags);
}

int inotify_add_watch(int fd, const char *path, uint32_t mask)
{
    if (watch_error != 0) {
        errno = watch_error;
        return -1;
    }
    return (int) syscall(SYS_inotify_add_watch, fd, path, mask);
}

struct view {
    struct loop *loop;
    struct presence *presence;
    unsigned born;
    unsigned died;
    unsigned last;
    uint64_t wanted; /* the value for which until_mask waits */
};

static void on_change(void *ud, unsigned instance, bool is_live)
{
    struct view *view = ud;
    view->last = instance;
    if (is_live) {
        view->born++;
    } else {
        view->died++;
    }
    ck_assert_int_eq(presence_is_live(view->presence, instance), is_live);
    presence_look(view->presence); /* has no effect inside the callback */
}

static void view_open(struct view *view, const char *dir)
{
    *view = (struct view){.loop = loop_new()};
    view->presence = presence_new(view->loop, dir, "frontd", on_change, view);
    ck_assert_ptr_nonnull(view->presence);
    ck_assert_uint_eq(presence_mask(view->presence), 0); /* the first check is still to come */
}

static void view_close(struct view *view)
{
    presence_destroy(&view->presence);
    loop_destroy(&view->loop);
}

static bool is_mask(void *ud)
{
    struct view *view = ud;
    return presence_mask(view->presence) == view->wanted;
}

static void until_mask(struct view *view, uint64_t mask)
{
    view->wanted = mask;
    run_until(view->loop, is_mask, view);
}

/* Start a process that locks this name. Returns when it has the lock. */
static pid_t hold(const char *dir, const char *name)
{
    int ready[2];
    char byte = 0;
    ck_assert_int_eq(pipe(ready), 0);
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        struct bus_dir own;
        (void) prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (bus_dir_open(&own, dir) != 0 || bus_dir_lock(&own, name) < 0 ||
            write(ready[1], "", 1) != 1) {
            _exit(1);
        }
        for (;;) {
            (void) pause();
        }
    }
    (void) close(ready[1]);
    ck_assert_int_eq(read(ready[0], &byte, 1), 1);
    (void) close(ready[0]);
    return pid;
}

static void end(pid_t pid)
{
    int status;
    ck_assert_int_eq(kill(pid, SIGKILL), 0);
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
}

TEST(names_of_instances_are_read_strictly)
{
    ck_assert_int_eq(presence_instance("frontd", "frontd-0"), 0);
    ck_assert_int_eq(presence_instance("frontd", "frontd-63"), 63);
    static const char *const others[] = {"frontd-64", "frontd-", "frontd",    "frontd-01",
                                         "routerd-0", "",        "frontd-1x", "frontd--1",
                                         "frontd-99", "frontdx0"};
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        ck_assert_msg(presence_instance("frontd", others[i]) == -1, "%s", others[i]);
    }
}

TEST(a_daemon_is_live_from_its_lock_to_its_death)
{
    struct view view;
    const char *dir = test_folder();
    pid_t early = hold(dir, "frontd-2");
    view_open(&view, dir);
    until_mask(&view, 1 << 2);
    ck_assert_uint_eq(view.last, 2);

    pid_t late = hold(dir, "frontd-0");
    until_mask(&view, 1 << 2 | 1 << 0);
    end(early);
    until_mask(&view, 1 << 0);
    end(late);
    until_mask(&view, 0);
    ck_assert_uint_eq(view.born, 2);
    ck_assert_uint_eq(view.died, 2);

    late = hold(dir, "frontd-0"); /* the daemon was restarted */
    until_mask(&view, 1 << 0);
    ck_assert_uint_eq(view.born, 3);
    end(late);
    view_close(&view);
}

TEST(a_daemon_that_stands_still_is_live)
{
    struct view view;
    int status;
    const char *dir = test_folder();
    pid_t pid = hold(dir, "frontd-1");
    view_open(&view, dir);
    until_mask(&view, 1 << 1);

    ck_assert_int_eq(kill(pid, SIGSTOP), 0);
    ck_assert_int_eq(waitpid(pid, &status, WUNTRACED), pid);
    run_for(view.loop, 600); /* long enough for two checks by the timer */
    presence_look(view.presence);
    ck_assert_uint_eq(presence_mask(view.presence), 1 << 1);
    ck_assert_uint_eq(view.died, 0);
    end(pid); /* a stopped process can be killed */
    until_mask(&view, 0);
    view_close(&view);
}

TEST(other_kinds_and_files_without_a_holder_are_nobody)
{
    struct view view;
    const char *dir = test_folder();
    char path[512];
    pid_t other = hold(dir, "routerd-4");
    pid_t gone = hold(dir, "frontd-5");
    end(gone); /* the lock file remains */
    (void) snprintf(path, sizeof(path), "%s/frontd-6.lock", dir);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    (void) snprintf(path, sizeof(path), "%s/frontd-7.lock", dir);
    ck_assert_int_eq(symlink("routerd-4.lock", path), 0);
    (void) snprintf(path, sizeof(path), "%s/frontd-8.lock", dir);
    ck_assert_int_eq(mkfifo(path, 0600), 0);
    pid_t pid = hold(dir, "frontd-63");
    view_open(&view, dir);
    until_mask(&view, (uint64_t) 1 << 63);
    run_for(view.loop, 300);
    ck_assert_uint_eq(presence_mask(view.presence), (uint64_t) 1 << 63);
    ck_assert_uint_eq(view.born, 1);
    end(other);
    end(pid);
    view_close(&view);
}

TEST(a_process_sees_itself)
{
    struct view view;
    struct bus_dir own;
    const char *dir = test_folder();
    ck_assert_int_eq(bus_dir_open(&own, dir), 0);
    int fd = bus_dir_lock(&own, "frontd-0");
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(bus_dir_lock(&own, "frontd-0"), ERR_LOCKED);
    view_open(&view, dir);
    until_mask(&view, 1 << 0);
    presence_look(view.presence); /* opening and closing the file must not lose our lock */
    ck_assert_int_eq(bus_dir_lock(&own, "frontd-0"), ERR_LOCKED);
    (void) close(fd);
    until_mask(&view, 0);
    bus_dir_close(&own);
    view_close(&view);
}

TEST(what_cannot_be_told_stays_as_it_was)
{
    struct bus_dir own;
    const char *dir = test_folder();
    ck_assert_int_eq(bus_dir_open(&own, dir), 0);
    /* without a file, no process has the lock */
    ck_assert(!bus_dir_is_locked(&own, "frontd-0", true));
    int fd = bus_dir_lock(&own, "frontd-0");
    ck_assert(bus_dir_is_locked(&own, "frontd-0", false));
    struct rlimit usual;
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &usual), 0);
    struct rlimit none = {.rlim_cur = 0, .rlim_max = usual.rlim_max};
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &none), 0); /* for this test's process */
    ck_assert(bus_dir_is_locked(&own, "frontd-0", true));
    ck_assert(!bus_dir_is_locked(&own, "frontd-0", false));
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &usual), 0);
    (void) close(fd);
    bus_dir_close(&own);
}

/* Is nothing due in this loop for a second? */
static bool is_idle(void *ud)
{
    const struct view *view = ud;
    return wheel_next_due_ms(loop_wheel(view->loop)) >= loop_now_ms(view->loop) + 1000;
}

TEST(a_directory_that_does_not_change_is_rarely_checked)
{
    struct view view;
    const char *dir = test_folder();
    view_open(&view, dir);
    run_until(view.loop, is_idle, &view);
    pid_t pid = hold(dir, "frontd-2"); /* changes are noticed nevertheless */
    until_mask(&view, 1 << 2);
    ck_assert(!is_idle(&view)); /* the lock may be released a little later: check again soon */
    run_until(view.loop, is_idle, &view);
    end(pid);
    until_mask(&view, 0);
    view_close(&view);
}

static void see_one_come_and_go(void)
{
    const char *dir = test_folder();
    struct view view;
    view_open(&view, dir);
    pid_t pid = hold(dir, "frontd-2");
    until_mask(&view, 1 << 2);
    end(pid);
    until_mask(&view, 0);
    ck_assert_uint_eq(view.born, 1);
    ck_assert_uint_eq(view.died, 1);
    view_close(&view);
}

TEST(daemons_are_noticed_without_a_free_inotify_instance)
{
    instance_error = EMFILE;
    see_one_come_and_go();
}

TEST(daemons_are_noticed_without_a_free_inotify_watch)
{
    watch_error = ENOSPC;
    see_one_come_and_go();
}

TEST(asking_never_stands_in_the_way_of_a_daemon_that_starts)
{
    struct bus_dir own;
    const char *dir = test_folder();
    ck_assert_int_eq(bus_dir_open(&own, dir), 0);
    int fd = bus_dir_lock(&own, "frontd-0");
    ck_assert_int_ge(fd, 0);
    (void) close(fd);
    pid_t asker = fork();
    if (asker == 0) {
        (void) prctl(PR_SET_PDEATHSIG, SIGKILL);
        for (;;) {
            (void) bus_dir_is_locked(&own, "frontd-0", false);
        }
    }
    ck_assert_int_gt(asker, 0);
    for (int i = 0; i < 20000; i++) {
        fd = bus_dir_lock(&own, "frontd-0");
        ck_assert(fd >= 0);
        (void) close(fd);
    }
    end(asker);
    bus_dir_close(&own);
}

TEST(opening_does_not_create_a_directory_whose_disk_has_gone)
{
    struct bus_dir dir;
    const char *path = STR_FORMAT(512, "%s/run", test_folder());
    ck_assert_int_eq(bus_dir_open(&dir, path), ERR_NOT_FOUND);
    ck_assert_int_ne(access(path, F_OK), 0);
    ck_assert_int_eq(bus_dir_make(&dir, path), 0);
    bus_dir_close(&dir);
}
