/* temporary: see the header. Owns the folder and the nodes. Standard output gets one line of JSON
 * at the start, one for each command, and nothing else. */
#include "adminctl/node/temporary.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/base/json.h"
#include "common/store/fs.h"

#include "adminctl/node/scratch.h"
#include "adminctl/node/temporary_node.h"

enum {
    ASK_MS = 20,
    LOOK_MS = 200, /* how often to check that the parent and the nodes still run */
    LINE_SIZE = 64,
    ENDED = -1, /* beside exit codes: the nodes are no longer wanted */
};

struct temporary {
    struct scratch folder;
    struct temporary_node nodes[TEMPORARY_NODES_MAX];
    size_t count;
    pid_t parent; /* watched, because its other children may keep standard input open */
    int signal_fd;
    uint64_t timeout_ms;
    uint64_t begun_ms; /* of the current start */
};

/* --- waiting --- */

static bool is_readable(int fd)
{
    struct pollfd look = {.fd = fd, .events = POLLIN};
    return poll(&look, 1, 0) > 0;
}

/* Wait for `fd`, which may be -1. Returns 0 or ENDED. */
static int wait_for(const struct temporary *self, int fd, int timeout_ms)
{
    struct pollfd fds[] = {{.fd = self->signal_fd, .events = POLLIN}, {.fd = fd, .events = POLLIN}};
    (void) poll(fds, 2, timeout_ms); /* the caller looks again */
    return fds[0].revents != 0 || getppid() != self->parent ? ENDED : 0;
}

static int wait_in_start(const struct temporary *self, int fd)
{
    if (ctl_now_ms() - self->begun_ms >= self->timeout_ms) {
        return ctl_refuse(ERR_TIMEOUT,
                          "the node is not ready after %g s: give it more with --timeout",
                          (double) self->timeout_ms / 1000);
    }
    return wait_for(self, fd, fd >= 0 ? LOOK_MS : ASK_MS);
}

static size_t count_running(const struct temporary *self)
{
    size_t running = 0;
    for (size_t i = 0; i < self->count; i++) {
        running += self->nodes[i].pid != 0;
    }
    return running;
}

static int wait_started(const struct temporary *self, struct temporary_node *node)
{
    int result = 0;
    while (result == 0 && node->report_fd >= 0) {
        result = is_readable(node->report_fd) ? temporary_node_hear(node)
                                              : wait_in_start(self, node->report_fd);
    }
    return result;
}

static int wait_serving(struct temporary *self)
{
    int result = 0;
    for (size_t i = 0; result == 0 && i < self->count; i++) {
        result = wait_started(self, &self->nodes[i]);
    }
    for (size_t i = 0; i < self->count; i++) {
        while (result == 0 && self->nodes[i].pid != 0 &&
               !temporary_node_serves(&self->nodes[i], count_running(self), self->count)) {
            result = wait_in_start(self, -1);
        }
    }
    return result;
}

/* --- the start --- */

/* One after the other, so that the cluster numbers the nodes as we do. */
static int start_all(struct temporary *self, const struct up_options *up, size_t count)
{
    LOCAL_SECRET(token);
    int result = 0;
    self->begun_ms = ctl_now_ms();
    while (result == 0 && self->count < count) {
        struct temporary_node *node = &self->nodes[self->count++];
        const char *own = STR_FORMAT(NODE_PATH_MAX + 32, "%s/%zu", self->folder.path, self->count);
        result = temporary_node_init(node, count == 1 ? self->folder.path : own, up);
        if (result == 0) {
            result = temporary_node_start(node, token.size != 0 ? buf_text(&token) : NULL);
        }
        result = result == 0 ? wait_started(self, node) : result;
        while (result == 0 && count > 1 && token.size == 0 &&
               !temporary_node_invite(node, (uint32_t) count - 1, &token)) {
            result = wait_in_start(self, -1);
        }
    }
    return result == 0 ? wait_serving(self) : result;
}

/* The reader may have taken only the first line. main reports other failures. */
static int print(const char *line)
{
    return output_write(span_of(line)) == ERR_IO ? CTL_FAILED : 0;
}

static int print_addresses(const struct temporary *self)
{
    LOCAL_BUF(line);
    buf_append_text(&line, "{");
    temporary_node_put(self->nodes, self->count, &line);
    for (size_t i = 0; i < self->count; i++) {
        buf_printf(&line, "%s{\"node\": %zu, ", i == 0 ? ", \"nodes\": [" : "}, ", i + 1);
        temporary_node_put(&self->nodes[i], 1, &line);
    }
    buf_append_text(&line, "}]}\n");
    return print(buf_text(&line));
}

/* --- commands --- */

static int print_state(uint64_t number, const char *state)
{
    return print(STR_FORMAT(64, "{\"node\": %u, \"state\": \"%s\"}\n", (unsigned) number, state));
}

static int obey(struct temporary *self, struct span line)
{
    uint64_t number = 0;
    struct span verb = str_take(&line, ' ');
    if (!text_is_among(verb, "kill start") || str_to_u64(str_trim(line), &number) != 0 ||
        number < 1 || number > self->count) {
        return print(STR_FORMAT(
            128, "{\"error\": \"write kill N or start N, with N from 1 to %zu\"}\n", self->count));
    }
    struct temporary_node *node = &self->nodes[number - 1];
    if (span_is(verb, "kill")) {
        (void) temporary_node_kill(node); /* it has no exit code */
        return print_state(number, "killed");
    }
    self->begun_ms = ctl_now_ms();
    int result = node->pid == 0 ? temporary_node_start(node, NULL) : 0;
    if (result == 0 && count_running(self) <= self->count / 2) {
        return print_state(number, "starting"); /* it cannot serve before others are started */
    }
    result = result == 0 ? wait_serving(self) : result;
    return result == 0 ? print_state(number, "ready") : result;
}

/* Nodes may also be stopped from outside. With the last one, this process ends. */
static int notice_ended(struct temporary *self)
{
    for (size_t i = 0; i < self->count; i++) {
        if (temporary_node_has_ended(&self->nodes[i])) {
            int code = temporary_node_kill(&self->nodes[i]);
            if (count_running(self) == 0) {
                return code == 0 ? ENDED : ctl_refuse(ERR_IO, "the node's supervisor has died");
            }
        }
    }
    return 0;
}

static int read_input(struct temporary *self, struct buf *line)
{
    uint8_t byte = 0;
    ssize_t size = read(STDIN_FILENO, &byte, 1);
    if (size < 0 && (errno == EAGAIN || (errno == EIO && tcgetpgrp(STDIN_FILENO) > 0))) {
        return wait_for(self, -1, LOOK_MS); /* in the background, a terminal's input is not ours */
    }
    if (size <= 0) {
        return ENDED;
    }
    if (byte != '\n' && byte != '\r') {
        if (line->size < LINE_SIZE) {
            buf_append_byte(line, byte);
        }
        return 0;
    }
    struct span command = line->size < LINE_SIZE ? str_trim(buf_span(line)) : span_of("too long");
    int result = command.size != 0 ? obey(self, command) : 0;
    buf_reset(line);
    return result;
}

static int serve(struct temporary *self)
{
    LOCAL_BUF(line);
    bool has_input = is_readable(STDIN_FILENO);
    int result = print_addresses(self);
    if (result == 0 && has_input) {
        result = read_input(self, &line);
    }
    if (result == ENDED) {
        ctl_note("standard input has ended already, so the node ends: give it a pipe that stays "
                 "open");
    } else if (isatty(STDIN_FILENO)) {
        ctl_note("Ctrl-C ends the node and deletes its data");
    }
    while (result == 0) {
        result = wait_for(self, STDIN_FILENO, LOOK_MS);
        result = result == 0 ? notice_ended(self) : result;
        result = result == 0 && is_readable(STDIN_FILENO) ? read_input(self, &line) : result;
    }
    return result == ENDED ? 0 : result;
}

static int catch_signals(void)
{
    sigset_t signals;
    (void) signal(SIGCHLD, SIG_DFL); /* if our caller ignores it, there would be no exit codes */
    (void) signal(SIGTTIN, SIG_IGN);
    (void) sigemptyset(&signals);
    (void) sigaddset(&signals, SIGTERM);
    (void) sigaddset(&signals, SIGINT);
    (void) sigaddset(&signals, SIGHUP);
    (void) sigprocmask(SIG_BLOCK, &signals, NULL);
    return signalfd(-1, &signals, SFD_CLOEXEC);
}

static int make_folder(struct scratch *folder, const char *parent)
{
    char whole[PATH_MAX];
    int number = realpath(parent, whole) != NULL ? 0 : errno;
    if (number == 0 && !utf8_is_valid(span_of(whole))) {
        return ctl_refuse(ERR_IO, "TMPDIR is not UTF-8, so JSON cannot name it: choose another");
    }
    number = number == 0 ? scratch_open(folder, whole) : number;
    return number != 0 ? start_refuse_folder(parent, err_from_errno(number), "TMPDIR") : 0;
}

int temporary_up(const struct up_options *up, size_t count, const struct option_texts *settings)
{
    INVARIANT(count >= 1 && count <= TEMPORARY_NODES_MAX);
    const char *given = or_empty(getenv("TMPDIR"));
    const char *place = given[0] != '\0' ? given : "/tmp";
    LOCAL_FD(signal_fd, catch_signals());
    struct temporary self = {
        .parent = getppid(), .signal_fd = signal_fd, .timeout_ms = up->timeout_ms};
    int result = signal_fd < 0 ? ctl_refuse(ERR_IO, "cannot catch signals: %s", strerror(errno))
                               : temporary_node_configure(place, settings);
    result = result == 0 ? make_folder(&self.folder, place) : result;
    if (result != 0) {
        return result;
    }
    result = start_all(&self, up, count);
    result = result == ENDED ? ctl_refuse(ERR_IO, "stopped before it was ready") : result;
    result = result == 0 ? serve(&self) : result;
    for (size_t i = 0; i < self.count; i++) {
        (void) temporary_node_kill(&self.nodes[i]); /* nobody needs its data */
    }
    if (!scratch_close(&self.folder)) {
        return ctl_refuse(ERR_IO, "cannot delete all of '%s': it has mounts or files of others",
                          self.folder.path);
    }
    return result;
}
