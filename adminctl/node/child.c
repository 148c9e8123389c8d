/* child: see the header. Owns the notification socket. Between fork and exec it must take no lock
 * that the supervisor's spools may hold. */
#include "adminctl/node/child.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "adminctl/base/ctl.h"
#include "common/base/err.h"

#include "adminctl/base/node_folder.h"
#include "adminctl/base/node_conf.h"
#include "common/base/str.h"
#include "common/bus/presence.h"
#include "common/store/fs.h"

enum { LOG_TAIL_BYTES = 4096 };

void child_init(struct child *self, const char *daemon, unsigned instance)
{
    *self = (struct child){.daemon = daemon, .instance = instance, .notify_fd = -1};
    (void) snprintf(self->name, sizeof(self->name), "%s-%u", daemon, instance);
}

void child_release(struct child *self)
{
    fs_close(self->notify_fd);
    self->notify_fd = -1;
}

/* --- readiness --- */

/* Bind the socket without a name: the system then chooses a free abstract name (unix(7)), which
 * leaves no file behind. A name made from our pid might not be unique, because containers may share
 * a network and have the same pids. */
static int notify_open(struct child *self)
{
    const struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0 || bind(fd, (const struct sockaddr *) &address, sizeof(address.sun_family)) < 0) {
        int error = err_from_errno(errno);
        fs_close(fd);
        return error;
    }
    self->notify_fd = fd;
    return 0;
}

/* The name in the form of NOTIFY_SOCKET, with '@' for the leading NUL. */
static void notify_name(const struct child *self, char *out, size_t capacity)
{
    struct sockaddr_un address = {0};
    socklen_t size = sizeof(address);
    /* cannot fail: the socket is bound */
    (void) getsockname(self->notify_fd, (struct sockaddr *) &address, &size);
    (void) snprintf(out, capacity, "@%.*s",
                    (int) (size - offsetof(struct sockaddr_un, sun_path) - 1),
                    address.sun_path + 1);
}

bool child_hear(struct child *self)
{
    char text[512];
    ssize_t size = 0;
    bool was_ready = self->ready;
    while ((size = recv(self->notify_fd, text, sizeof(text) - 1, 0)) > 0) {
        text[size] = 0;
        self->silent_rounds = 0;
        self->is_draining = self->is_draining || strstr(text, "STOPPING=1") != NULL;
        /* A daemon that still waits for another daemon sends "READY=1" together with "STATUS=not
         * ready", so that a service manager does not give up. It is not ready, so ignore this. */
        if (strstr(text, "READY=1") != NULL && strstr(text, "STATUS=not ready") == NULL &&
            self->pid != 0) {
            self->ready = true;
            self->was_ready = true;
        }
    }
    return self->ready && !was_ready;
}

/* --- the process --- */

const char *child_log_name(const struct child *self, char out[CHILD_NAME_SIZE + 8])
{
    const char *name = self->instance == 0 ? self->daemon : self->name;
    (void) snprintf(out, CHILD_NAME_SIZE + 8, "%s.log",
                    strcmp(name, PRESENCE_GATEWAY_NAME) == 0 ? "gateway" : name);
    return out;
}

static int log_path(const struct child *self, const struct child_place *place,
                    char ret_path[NODE_PATH_MAX])
{
    char name[CHILD_NAME_SIZE + 8];
    const char *part = STR_FORMAT(CHILD_NAME_SIZE + 16, "log/%s", child_log_name(self, name));
    return node_path(place->dir, part, ret_path);
}

static void child_exec(const struct child *self, const struct child_place *place,
                       const char *setting)
{
    char program[NODE_PATH_MAX];
    char config[NODE_PATH_MAX];
    char path[NODE_PATH_MAX];
    char part[64];
    char notify[128];
    sigset_t none;

    (void) sigemptyset(&none);
    (void) sigprocmask(SIG_SETMASK, &none, NULL);
    if (!place->is_temporary) {
        /* so that Ctrl-C reaches only the supervisor, which stops the daemons in order */
        (void) setpgid(0, 0);
    }
    (void) snprintf(part, sizeof(part), "etc/%s.conf", self->daemon);
    if (node_path(place->programs, self->daemon, program) < 0 ||
        node_path(node_settings_dir(place->dir, path), part, config) < 0) {
        _exit(CHILD_EXIT_USAGE);
    }
    if (place->to_files) {
        int fd = log_path(self, place, path) < 0
                     ? -1
                     : open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
        if (fd >= 0) {
            (void) dup2(fd, STDOUT_FILENO);
            (void) dup2(fd, STDERR_FILENO);
        }
    }
    notify_name(self, notify, sizeof(notify));
    (void) setenv("NOTIFY_SOCKET", notify, 1);
    (void) unsetenv("WATCHDOG_PID");
    (void) snprintf(part, sizeof(part), "%d", self->has_watchdog ? CHILD_ROUND_MS * 1000 : 0);
    (void) setenv("WATCHDOG_USEC", part, 1);
    const char *instance = STR_FORMAT(16, "%u", self->instance);
    /* a setting has at least two bytes, and becomes two arguments */
    const char *arguments[CHILD_SETTING_SIZE + 10] = {program, "--config", config, "--instance",
                                                      instance};
    size_t count = 5;
    char *rest = NULL;
    char *set = STR_FORMAT(CHILD_SETTING_SIZE, "%s", or_empty(setting));
    for (char *one = strtok_r(set, " ", &rest); one != NULL; one = strtok_r(NULL, " ", &rest)) {
        arguments[count++] = "--set";
        arguments[count++] = one;
    }
    struct buf run = {0};
    struct buf data = {0};
    struct buf problem = {0};
    struct buf sets[2] = {{0}};
    if (node_conf_own_data(place->dir, self->daemon, &data, &problem) < 0) {
        (void) fprintf(stderr, "adminctl: %s\n", buf_text(&problem));
        _exit(CHILD_EXIT_USAGE);
    }
    if (data.size == 0) {
        node_conf_read(place->dir, self->daemon, "run_dir", &run);
        if (run.size == 0) {
            /* The user wrote this file, and it sets no folders. The daemon would use the system's
             * folders, which do not belong to this node. So set the node's own. */
            node_conf_data_dir(place->dir, self->daemon, &data);
        }
    }
    if (data.size != 0) {
        buf_printf(&sets[0], "run_dir=%s/run", place->dir);
        buf_printf(&sets[1], "data_dir=%s", buf_text(&data));
        for (size_t i = 0; i < 2; i++) {
            arguments[count++] = "--set";
            arguments[count++] = buf_text(&sets[i]);
        }
    }
    (void) execv(program, (char **) (uintptr_t) arguments); /* it does not take const strings */
    (void) fprintf(stderr, "adminctl: cannot start %s: %s: install it in the folder of adminctl\n",
                   program, strerror(errno));
    _exit(CHILD_EXIT_USAGE);
}

void child_end_with(pid_t parent, int number)
{
    (void) prctl(PR_SET_PDEATHSIG, number);
    if (getppid() != parent) {
        _exit(CTL_FAILED);
    }
}

int child_start(struct child *self, const struct child_place *place, const char *setting)
{
    int result = self->notify_fd < 0 ? notify_open(self) : 0;
    if (result < 0) {
        return result;
    }
    self->ready = false;
    self->is_stopping = false;
    self->is_draining = false;
    self->owes_reload = false; /* the new process reads the current configuration anyway */
    self->started_ms = ctl_now_ms();
    self->restart_at_ms = 0;
    pid_t parent = getpid();
    pid_t pid = fork();
    if (pid == 0) {
        child_end_with(parent, place->is_temporary ? SIGKILL : SIGTERM);
        child_exec(self, place, setting);
    }
    if (pid < 0) {
        return err_from_errno(errno);
    }
    self->pid = pid;
    return 0;
}

void child_last_error(const struct child *self, const struct child_place *place,
                      char out[CHILD_ERROR_SIZE])
{
    char text[LOG_TAIL_BYTES + 1];
    char path[NODE_PATH_MAX];
    out[0] = 0;
    LOCAL_FD(fd, !place->to_files || log_path(self, place, path) < 0
                     ? -1
                     : open(path, O_RDONLY | O_CLOEXEC));
    if (fd < 0) {
        return;
    }
    off_t size = lseek(fd, 0, SEEK_END);
    ssize_t got =
        pread(fd, text, LOG_TAIL_BYTES, size > LOG_TAIL_BYTES ? size - LOG_TAIL_BYTES : 0);
    text[got > 0 ? got : 0] = 0;
    char *rest = NULL;
    char *whole = size > LOG_TAIL_BYTES ? strchrnul(text, '\n') : text; /* the first line is cut */
    for (const char *line = strtok_r(whole, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        /* A daemon that rejects its configuration prints the error before it has a log. */
        if (strstr(line, "level=error") != NULL || strstr(line, " level=") == NULL) {
            const char *event = strstr(line, " event=\"");
            size_t length = event != NULL ? strcspn(event + 8, "\"") : 0;
            if (event != NULL && event[8 + length] != '\0') { /* leave out time, level and daemon */
                (void) snprintf(out, CHILD_ERROR_SIZE, "%.*s:%.800s", (int) length, event + 8,
                                event + 8 + length + 1);
            } else {
                (void) snprintf(out, CHILD_ERROR_SIZE, "%.900s", line);
            }
        }
    }
}
