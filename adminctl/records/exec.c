/* exec: runs a child process with pipes for its input and, if wanted, its output and errors.
 * Handles all at the same time, so that neither side can block the other. Owns the pipes. */
#include "adminctl/records/exec.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/store/fs.h"

#include "adminctl/records/guard.h"
#include "adminctl/records/header_variables.h"

enum { EXEC_READ_BYTES = 64 << 10 }; /* all that a pipe holds, so that no line is torn */

static void close_end(int *fd)
{
    fs_close(*fd); /* a pipe: no data can be lost */
    *fd = -1;
}

/* A command would miss its terminal. If its output and errors go to the same place, a detour would
 * change their order. */
static bool may_pipe_errors(const struct exec *self)
{
    struct stat out;
    struct stat errors;
    if (isatty(STDERR_FILENO) != 0 || fstat(STDOUT_FILENO, &out) < 0 ||
        fstat(STDERR_FILENO, &errors) < 0) {
        return false;
    }
    return self->output != NULL || out.st_dev != errors.st_dev || out.st_ino != errors.st_ino ||
           S_ISCHR(errors.st_mode); /* /dev/null */
}

/* Only our end is non-blocking. */
static bool open_pipe(struct exec *self, int number, int theirs[EXEC_PIPES])
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0) {
        return false;
    }
    self->pipes[number] = ends[number == STDIN_FILENO];
    theirs[number] = ends[number != STDIN_FILENO];
    return fcntl(self->pipes[number], F_SETFL, O_NONBLOCK) == 0;
}

static void run_in_child(const char *command, const struct exec_variable *variables,
                         size_t variable_count, const int pipes[EXEC_PIPES])
{
    for (int i = 0; i < EXEC_PIPES; i++) {
        if (pipes[i] >= 0) {
            (void) dup2(pipes[i], i);
        }
    }
    for (size_t i = 0; i < variable_count; i++) {
        (void) setenv(variables[i].name, variables[i].value, 1);
    }
    (void) signal(SIGPIPE, SIG_DFL);
    (void) signal(SIGXFSZ, SIG_DFL);
    (void) execl("/bin/sh", "sh", "-c", command, (char *) NULL);
    _exit(127);
}

int exec_start(struct exec *self, const char *command, const struct exec_variable *variables,
               size_t variable_count)
{
    int theirs[EXEC_PIPES];
    for (int i = 0; i < EXEC_PIPES; i++) {
        self->pipes[i] = theirs[i] = -1;
    }
    bool pipes_errors = self->needs_error || (self->wants_error && may_pipe_errors(self));
    bool has_pipes = open_pipe(self, STDIN_FILENO, theirs) &&
                     (self->output == NULL || open_pipe(self, STDOUT_FILENO, theirs)) &&
                     (!pipes_errors || open_pipe(self, STDERR_FILENO, theirs));
    self->pid = has_pipes ? fork() : -1;
    int error = self->pid < 0 ? errno : 0;
    if (self->pid == 0) {
        if (self->is_guarded) {
            guard_enter();
        }
        header_variables_set(self->message);
        run_in_child(command, variables, variable_count, theirs);
    }
    for (int i = 0; i < EXEC_PIPES; i++) {
        close_end(&theirs[i]);
    }
    return error;
}

/* Write as much input as the command accepts. A command need not read all of its input. */
static void feed(int *fd, struct rg_bytes *input)
{
    ssize_t size = *fd >= 0 && input->size > 0 ? write(*fd, input->data, input->size) : 0;
    if (size > 0) {
        input->data = (const char *) input->data + size;
        input->size -= (size_t) size;
    }
    if (input->size == 0 || (size < 0 && errno != EAGAIN)) {
        close_end(fd);
    }
}

static size_t read_some(int *fd, uint8_t room[EXEC_READ_BYTES])
{
    ssize_t size = *fd >= 0 ? read(*fd, room, EXEC_READ_BYTES) : 0;
    if (size == 0 || (size < 0 && errno != EAGAIN)) {
        close_end(fd);
    }
    return size > 0 ? (size_t) size : 0;
}

static void pass_errors_on(struct exec *self)
{
    uint8_t bytes[EXEC_READ_BYTES];
    size_t size = read_some(&self->pipes[STDERR_FILENO], bytes);
    for (size_t i = 0; i < size; i++) {
        if (bytes[i] == '\n' || bytes[i] == '\r') {
            self->is_in_line = false;
        } else if (!self->is_in_line && isspace(bytes[i]) == 0) {
            self->is_in_line = true;
            self->line_size = 0;
        }
        if (self->is_in_line && self->line_size < EXEC_LINE_MAX) {
            self->line[self->line_size++] = (char) bytes[i];
        }
    }
    (void) fwrite(bytes, 1, size, stderr); /* nobody else can be told */
}

nfds_t exec_waits(const struct exec *self, struct pollfd *ret_waits)
{
    nfds_t count = 0;
    for (int i = 0; i < EXEC_PIPES; i++) {
        if (self->pipes[i] >= 0) {
            ret_waits[count++] = (struct pollfd){.fd = self->pipes[i],
                                                 .events = i == STDIN_FILENO ? POLLOUT : POLLIN};
        }
    }
    return count;
}

bool exec_pump(struct exec *self)
{
    int *in = &self->pipes[STDIN_FILENO];
    int *out = &self->pipes[STDOUT_FILENO];
    feed(in, &self->input);
    if (self->output != NULL) {
        buf_advance(self->output, read_some(out, buf_reserve(self->output, EXEC_READ_BYTES)));
        if (self->output->size > self->output_max) {
            close_end(in);
            close_end(out);
        }
    }
    pass_errors_on(self);
    return *in >= 0 || *out >= 0;
}

void exec_close(struct exec *self)
{
    pass_errors_on(self); /* the rest */
    pass_errors_on(self); /* its end */
    /* What the command has left in the background may print errors even after our own end. */
    if (self->pipes[STDERR_FILENO] >= 0 && fork() == 0) {
        (void) setsid(); /* these cannot fail */
        (void) fcntl(self->pipes[STDERR_FILENO], F_SETFL, 0);
        run_in_child("exec cat", NULL, 0, (int[]){self->pipes[STDERR_FILENO], STDERR_FILENO, -1});
    }
    for (int i = 0; i < EXEC_PIPES; i++) {
        close_end(&self->pipes[i]);
    }
}

bool exec_run(const char *command, struct rg_bytes input, const struct exec_variable *variables,
              size_t variable_count, struct buf *output, size_t output_max)
{
    struct exec exec = {.input = input, .output = output, .output_max = output_max};
    struct pollfd waits[EXEC_PIPES];
    int status = 0;
    bool is_started = exec_start(&exec, command, variables, variable_count) == 0;
    while (is_started && exec_pump(&exec)) {
        /* after Ctrl-C, the command decides itself whether to end */
        (void) poll(waits, exec_waits(&exec, waits), -1);
    }
    exec_close(&exec);
    while (is_started && waitpid(exec.pid, &status, 0) < 0 && errno == EINTR) {
    }
    return is_started && status == 0 && (output == NULL || output->size <= output_max);
}
