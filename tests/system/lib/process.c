/* process: runs programs with a timeout, and keeps their output in memory files. */
#include "tests/system/lib/process.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/base/str.h"
#include "tests/lib/test.h"

enum { TURN_MS = 2, TURN_MAX_MS = 250, LONG_WAIT_MS = 3000, PATH_BYTES = 4096 };

uint64_t now_ns(void)
{
    struct timespec time;
    (void) clock_gettime(CLOCK_MONOTONIC, &time);
    return (uint64_t) time.tv_sec * 1000000000 + (uint64_t) time.tv_nsec;
}

uint64_t now_ms(void)
{
    return now_ns() / 1000000;
}

uint64_t deadline_in(double seconds)
{
    return now_ms() + (uint64_t) (seconds * 1000 * test_slowness());
}

bool deadline_turn(uint64_t deadline_ms)
{
    static _Thread_local uint64_t last_deadline_ms, last_turn_ms, first_turn_ms;
    uint64_t now = now_ms();
    if (!test_in_time(now < deadline_ms)) {
        return false;
    }
    /* A look that starts a program is expensive. Pause twice as long as it took, so that waiting
     * leaves most of the processor to the tests that work. In a long wait, look less often. */
    if (deadline_ms != last_deadline_ms) {
        first_turn_ms = last_turn_ms = now;
    }
    uint64_t pause_ms = 2 * (now - last_turn_ms);
    pause_ms = pause_ms < TURN_MAX_MS ? pause_ms : TURN_MAX_MS;
    pause_ms *= now - first_turn_ms > LONG_WAIT_MS ? 4 : 1;
    (void) poll(NULL, 0, pause_ms > TURN_MS ? (int) pause_ms : TURN_MS);
    last_deadline_ms = deadline_ms;
    last_turn_ms = now_ms();
    return true;
}

bool child_wait(pid_t pid, uint64_t deadline_ms, int *ret_status)
{
    int fd = pidfd_open(pid, 0);
    ck_assert_msg(fd >= 0, "no child %d to wait for", (int) pid);
    struct pollfd wait = {.fd = fd, .events = POLLIN};
    int ready = 0;
    do {
        uint64_t now = now_ms();
        ready = poll(&wait, 1, now < deadline_ms ? (int) (deadline_ms - now) : 0);
    } while (ready < 0 && errno == EINTR);
    (void) close(fd);
    if (!test_in_time(ready > 0)) {
        return false;
    }
    ck_assert_int_eq(waitpid(pid, ret_status, 0), pid);
    return true;
}

const char *child_status_text(int status, char out[32])
{
    bool by_signal = WIFSIGNALED(status);
    (void) snprintf(out, 32, "%s %d", by_signal ? "signal" : "exit",
                    by_signal ? WTERMSIG(status) : WEXITSTATUS(status));
    return out;
}

/* The path of this program. It is read before any test runs, because a test that calls chroot in a
 * mount namespace would get another path. */
static char own_program[PATH_BYTES];

__attribute__((constructor)) static void find_own_program(void)
{
    ssize_t size = readlink("/proc/self/exe", own_program, sizeof(own_program) - 64);
    own_program[size > 0 ? size : 0] = 0;
}

/* The test program is build/debug/tests/system/system; the daemons are in build/debug/bin. */
const char *program_path(const char *name, char *out)
{
    memcpy(out, own_program, sizeof(own_program));
    for (int up = 0; up < 3; up++) {
        char *slash = strrchr(out, '/');
        ck_assert_ptr_nonnull(slash);
        *slash = 0;
    }
    size_t length = strlen(out);
    (void) snprintf(out + length, PATH_BYTES - length, "/%s", name);
    return out;
}

static int memory_file(const char *content)
{
    int fd = memfd_create("test", MFD_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    if (content != NULL) {
        size_t size = strlen(content);
        ck_assert_int_eq(write(fd, content, size), (ssize_t) size);
        ck_assert_int_eq(lseek(fd, 0, SEEK_SET), 0);
    }
    return fd;
}

void process_start(struct process *self, const char *const *words, const char *input)
{
    int in_fd = memory_file(input);
    process_release(self);
    *self = (struct process){.out_fd = memory_file(NULL), .err_fd = memory_file(NULL)};
    /* Between fork and exec a process with several threads may neither allocate nor assert. */
    self->pid = fork();
    if (self->pid == 0) {
        (void) prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void) dup2(in_fd, STDIN_FILENO);
        (void) dup2(self->out_fd, STDOUT_FILENO);
        (void) dup2(self->err_fd, STDERR_FILENO);
        char *arguments[64];
        size_t count = 0;
        for (; words[count] != NULL && count < 63; count++) {
            /* exec takes pointers without const */
            memcpy(&arguments[count], &words[count], sizeof(char *));
        }
        arguments[count] = NULL;
        (void) execvp(words[0], arguments);
        _exit(127);
    }
    ck_assert_int_ge(self->pid, 0);
    (void) close(in_fd);
}

static void read_all(int fd, struct buf *out)
{
    buf_reset(out);
    for (;;) {
        uint8_t *at = buf_reserve(out, 4096);
        ssize_t size = pread(fd, at, 4096, (off_t) out->size);
        if (size <= 0) {
            break;
        }
        buf_advance(out, (size_t) size);
    }
    (void) buf_text(out);
}

void process_look(struct process *self)
{
    read_all(self->out_fd, &self->out);
    read_all(self->err_fd, &self->err);
}

bool process_wait(struct process *self, double seconds)
{
    int status = 0;
    if (self->pid != 0) {
        if (!child_wait(self->pid, deadline_in(seconds), &status)) {
            return false;
        }
        self->pid = 0;
        self->exit = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
    }
    process_look(self);
    return true;
}

int process_run(struct process *self, double seconds, const char *const *words, const char *input)
{
    process_start(self, words, input);
    if (!process_wait(self, seconds)) {
        process_look(self);
        ck_assert_msg(test_in_time(false), "%s %s has not ended after %.0f s; it printed:\n%s%s",
                      words[0], words[1] != NULL ? words[1] : "", seconds, buf_text(&self->out),
                      buf_text(&self->err));
    }
    return self->exit;
}

void process_release(struct process *self)
{
    if (self->pid > 0) {
        (void) kill(self->pid, SIGKILL);
        (void) waitpid(self->pid, NULL, 0);
    }
    if (self->out_fd > 0) {
        (void) close(self->out_fd);
        (void) close(self->err_fd);
    }
    buf_release(&self->out);
    buf_release(&self->err);
    *self = (struct process){0};
}

bool process_said(struct process *self, const char *text)
{
    return strstr(buf_text(&self->out), text) != NULL;
}

bool process_complained(struct process *self, const char *text)
{
    return strstr(buf_text(&self->err), text) != NULL;
}

bool process_exited_with(struct process *self, int code)
{
    bool is_late = test_slowness() > 1 && process_complained(self, "TIMEOUT (408)");
    (void) test_in_time(self->exit == code || !is_late);
    return self->exit == code;
}

/* Returns the start of the first value with this name in a JSON text, or NULL. */
static const char *json_value(const char *text, const char *name)
{
    char key[128];
    (void) snprintf(key, sizeof(key), "\"%s\":", name);
    const char *found = strstr(text, key);
    if (found == NULL) {
        return NULL;
    }
    found += strlen(key);
    return found + strspn(found, " \n");
}

uint64_t json_number(const char *text, const char *after, const char *name)
{
    if (after != NULL) {
        text = strstr(text, after);
    }
    const char *value = text != NULL ? json_value(text, name) : NULL;
    uint64_t number = 0;
    if (value == NULL || str_to_u64(span_make(value, strspn(value, "0123456789")), &number) != 0) {
        return UINT64_MAX;
    }
    return number;
}

bool json_has_text(const char *text, const char *name, const char *value)
{
    size_t size = strlen(value);
    for (const char *at = json_value(text, name); at != NULL; at = json_value(at, name)) {
        if (at[0] == '"' && strncmp(at + 1, value, size) == 0 && at[size + 1] == '"') {
            return true;
        }
    }
    return false;
}
