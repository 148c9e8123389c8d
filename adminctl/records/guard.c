/* guard: see the header. Owns the second process, and the pipe that tells it which commands run.
 * Must never signal a process that does not descend from such a command. */
#include "adminctl/records/guard.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/ranges.h"
#include "common/base/str.h"
#include "common/store/fs.h"

enum { SEARCHES_MAX = 100 }; /* another user's process cannot be stopped, and may fork for ever */

static pid_t guard;
static int to_guard = -1; /* takes the id of a command that begins, and its negative at the end */

static void signal_all(const struct ranges *processes, int number)
{
    RANGE_EACH (ids, processes) {
        for (uint64_t id = ids.first; id <= ids.last; id++) {
            (void) kill((pid_t) id, number); /* it may have ended */
        }
    }
}

/* Stop the children of a process, and add them. Returns whether any was new. */
static bool add_children(struct ranges *family, uint64_t parent)
{
    const char *pattern = STR_FORMAT(64, "/proc/%d/task/*/children", (int) parent);
    glob_t lists = {0};
    bool has_grown = false;
    (void) glob(pattern, GLOB_NOSORT, NULL, &lists); /* none if it has ended */
    for (size_t i = 0; i < lists.gl_pathc; i++) {
        FILE *list = fopen(lists.gl_pathv[i], "re");
        if (list == NULL) {
            continue;
        }
        for (char word[16]; fscanf(list, "%15s", word) == 1;) {
            uint64_t id = 0;
            struct range known;
            if (str_to_u64(span_of(word), &id) == 0 && id != 0 &&
                !ranges_find(family, id, &known)) {
                (void) kill((pid_t) id, SIGSTOP); /* it may have ended */
                ranges_set(family, id, id, 0);
                has_grown = true;
            }
        }
        (void) fclose(list); /* it was only read */
    }
    globfree(&lists);
    return has_grown;
}

/* The /proc of another namespace has other processes under the same ids. */
static bool proc_is_ours(void)
{
    char id[16] = "";
    return readlink("/proc/self", id, sizeof(id) - 1) > 0 &&
           span_is(span_of(id), STR_FORMAT(16, "%d", (int) getpid()));
}

/* All are stopped first. Otherwise one could take the end of another for the end of its input. */
static void kill_with_descendants(struct ranges *family)
{
    signal_all(family, SIGSTOP);
    bool has_grown = proc_is_ours();
    for (unsigned i = 0; has_grown && i < SEARCHES_MAX; i++) {
        struct range next;
        has_grown = false;
        for (uint64_t id = 1; ranges_find_from(family, id, &next); id++) {
            id = next.first > id ? next.first : id;
            has_grown |= add_children(family, id);
        }
    }
    signal_all(family, SIGKILL);
}

void guard_kill(pid_t command)
{
    struct ranges *family = ranges_new();
    ranges_set(family, (uint64_t) command, (uint64_t) command, 0);
    kill_with_descendants(family);
    ranges_destroy(&family);
    guard_forget(command);
}

static void tell(pid_t news)
{
    /* without a guard, commands still work */
    while (write(to_guard, &news, sizeof(news)) < 0 && errno == EINTR) {
    }
}

void guard_enter(void)
{
    (void) prctl(PR_SET_CHILD_SUBREAPER, 1); /* orphans remain its descendants */
    tell(getpid());
}

void guard_forget(pid_t command)
{
    tell(-command);
}

int guard_main(void)
{
    struct ranges *commands = ranges_new();
    (void) prctl(PR_SET_NAME, GUARD_NAME); /* only for `ps` */
    for (pid_t news; read(STDIN_FILENO, &news, sizeof(news)) == sizeof(news);) {
        if (news > 0) {
            ranges_set(commands, (uint64_t) news, (uint64_t) news, 0);
        } else {
            ranges_clear_range(commands, (uint64_t) -news, (uint64_t) -news);
        }
    }
    kill_with_descendants(commands);
    ranges_destroy(&commands);
    return 0;
}

bool guard_start(void)
{
    static char name[] = GUARD_NAME;
    posix_spawn_file_actions_t files;
    posix_spawnattr_t options;
    sigset_t all;
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0) {
        return false;
    }
    (void) sigfillset(&all); /* these cannot fail */
    (void) posix_spawnattr_init(&options);
    (void) posix_spawnattr_setsigmask(&options, &all);
    (void) posix_spawnattr_setflags(&options, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK);
    (void) posix_spawn_file_actions_init(&files);
    bool is_started = posix_spawn_file_actions_adddup2(&files, ends[0], STDIN_FILENO) == 0 &&
                      posix_spawn(&guard, "/proc/self/exe", &files, &options,
                                  (char *[]){name, NULL}, environ) == 0;
    (void) posix_spawn_file_actions_destroy(&files);
    (void) posix_spawnattr_destroy(&options);
    fs_close(ends[0]);
    to_guard = ends[1];
    return is_started;
}

void guard_stop(void)
{
    fs_close(to_guard);
    to_guard = -1;
    if (guard > 0) {
        (void) waitpid(guard, NULL, 0); /* if not, it ends by itself */
    }
    guard = 0;
}
