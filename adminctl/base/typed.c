/* typed: see the header. An interactive shell gives each command line a process group of its own,
 * within the shell's session. The commands of a script stay in the script's group. Owns nothing. */
#include "adminctl/base/typed.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/base/str.h"

#include "adminctl/base/ctl.h"

/* Returns the parent of a process that is sudo, or 0 if it is invisible. Otherwise -1. */
static pid_t parent_of_sudo(pid_t pid)
{
    char line[64]; /* begins with "PID (NAME) STATE PARENT " */
    int fd = open(STR_FORMAT(32, "/proc/%d/stat", (int) pid), O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return -1;
    }
    ssize_t size = read(fd, line, sizeof(line));
    (void) close(fd); /* only read */
    struct span rest = span_make(line, size > 0 ? (size_t) size : 0);
    struct span words[4];
    for (size_t i = 0; i < 4; i++) {
        words[i] = str_take(&rest, ' ');
    }
    uint64_t parent = 0;
    return span_is(words[1], "(sudo)") && str_to_u64(words[3], &parent) == 0 ? (pid_t) parent : -1;
}

static bool is_job(void)
{
    pid_t command = getpid();
    pid_t parent = getppid();
    /* sudo may make a group and a terminal for any command, so it counts how sudo was started. */
    for (pid_t next = parent_of_sudo(parent); next >= 0; next = parent_of_sudo(parent)) {
        command = parent;
        parent = next;
    }
    return parent != 0 && getsid(parent) == getsid(command) && getpgid(parent) != getpgid(command);
}

bool typed_by_person(const struct ctl *ctl)
{
    return (isatty(STDIN_FILENO) != 0 || isatty(STDOUT_FILENO) != 0 ||
            isatty(STDERR_FILENO) != 0) &&
           ctl->format != OUTPUT_JSON && is_job();
}

int typed_screen(const struct ctl *ctl)
{
    /* A job in the background would be stopped when it reads the answer. */
    pid_t foreground = tcgetpgrp(STDIN_FILENO);
    if (isatty(STDIN_FILENO) == 0 || (foreground > 0 && foreground != getpgrp()) ||
        !typed_by_person(ctl)) {
        return -1;
    }
    int fd = isatty(STDERR_FILENO) != 0 ? STDERR_FILENO : STDOUT_FILENO;
    return isatty(fd) != 0 ? fd : -1;
}
