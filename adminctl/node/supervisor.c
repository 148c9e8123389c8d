/* supervisor: the parent of a node's daemons. Owns their processes and the folder's lock (taken by
 * the caller). Restarts daemons that end, after a delay that grows if they end soon, and a gateway
 * that hangs. Never touches data. Its only other threads write the log and the state file, so
 * that it works while the disk hangs.
 *
 * The node needs the first instance of each daemon: if one of those never becomes ready, the
 * supervisor stops the node. If an additional frontd or routerd never becomes ready, it reports
 * that and tries again, and the node continues to run. */
#include "adminctl/node/supervisor.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/backoff.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/bus/dir.h"
#include "common/bus/presence.h"
#include "common/run/log.h"
#include "common/run/side_files.h"
#include "common/run/signals.h"
#include "common/store/fs.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/node/child.h"
#include "adminctl/node/disk_guard.h"

enum {
    RESTART_DELAY_MIN_MS = 50,
    RESTART_DELAY_MAX_MS = 5000,
    STEADY_MS = 10000, /* if a daemon has run this long, its next restart has the shortest delay */
    STOP_MS = 35000,   /* a little longer than a daemon's own drain_timeout */
    REACT_MS = 5000,   /* a daemon that does not even begin to stop in this time hangs */
    /* a daemon counts as failing after this many failed starts */
    FAILED_STARTS_MAX = 3,
    SILENT_ROUNDS_MAX = 10, /* of the gateway, like WatchdogSec in its unit */
    CHILDREN = 4 + 2 * SCALE_MAX,
};

struct supervisor {
    const struct supervisor_options *options;
    char programs[NODE_PATH_MAX];
    struct child_place place;
    bool lacks_tierd; /* the program is missing */
    bool lacks_pushd;
    bool has_old_tierd; /* that of an earlier supervisor still hangs in the store */
    struct scale scale;
    struct child children[CHILDREN]; /* in the order of node_daemons */
    /* port of all frontds, set when the first one listens; "" before */
    char port[8];
    int signal_fd;
    uint64_t round_at_ms; /* of the watchdog */
    struct disk_guard guard;
    bool has_lost_disk;
    bool stopping;
    bool reported;
    int exit;
    char why[SCALE_TEXT_MAX + 8]; /* the reason to report when all daemons are stopped */
    struct buf told;              /* content of the state file */
};

static void report(struct supervisor *self, const char *line)
{
    if (!self->reported && self->options->report_fd >= 0) {
        /* fails if nobody reads the report any more */
        (void) !write(self->options->report_fd, line, strlen(line));
        (void) close(self->options->report_fd);
    }
    self->reported = true;
}

/* --- reporting --- */

static const char *state_name(const struct child *child)
{
    if (child->pid == 0) {
        return child->is_failing ? "failing" : "waiting";
    }
    if (child->is_stopping) {
        return "stopping";
    }
    return child->ready ? "ready" : "starting";
}

static void failing_text(const struct supervisor *self, const struct child *child, char *out,
                         size_t capacity)
{
    char why[CHILD_ERROR_SIZE];
    char log_name[CHILD_NAME_SIZE + 8];
    child_last_error(child, &self->place, why);
    if (self->options->is_temporary) {
        (void) snprintf(out, capacity, "%s does not start: %s", child->daemon, why);
        return;
    }
    (void) snprintf(out, capacity, "%s does not start: %s%s(see %s/log/%s)",
                    child->instance == 0 ? child->daemon : child->name, why, why[0] != 0 ? " " : "",
                    self->options->to_files ? self->options->dir : "standard error, or",
                    child_log_name(child, log_name));
}

/* Write the state file if it has changed. Report "ready" when all daemons are ready for the first
 * time. */
static void tell(struct supervisor *self)
{
    LOCAL_BUF(daemons);
    struct scale_state state = {.pid = getpid(), .wish = self->scale, .is_settled = true};
    buf_append_text(&daemons, "daemons = {\n");
    for (size_t i = 0; i < CHILDREN; i++) {
        const struct child *child = &self->children[i];
        if (child->is_wanted || child->pid != 0) {
            buf_printf(&daemons, "    %s = \"%s\";\n", child->name, state_name(child));
        }
        state.is_settled = state.is_settled && child->is_wanted == (child->pid != 0) &&
                           child->is_wanted == child->ready && !child->is_stopping;
        if (child->is_failing && state.failing[0] == 0) {
            failing_text(self, child, state.failing, sizeof(state.failing));
        }
    }
    buf_append_text(&daemons, "};\n");
    if (state.is_settled) {
        report(self, "ready\n");
    }
    if (!span_equal(buf_span(&daemons), buf_span(&self->told))) {
        int result = scale_state_write(self->options->dir, &state, buf_text(&daemons));
        if (result < 0 && result != ERR_TIMEOUT) {
            log_warn(
                "cannot write the state",
                "file=%s/state error=%s action=\"adminctl up --frontd will not find the node\"",
                self->options->dir, err_name(result));
        }
        buf_set(&self->told, buf_span(&daemons));
    }
}

/* --- daemons that end --- */

/* The first instance of a daemon never becomes ready: report why and stop the node. */
static void give_up(struct supervisor *self, const struct child *child, int code)
{
    char why[SCALE_TEXT_MAX];
    failing_text(self, child, why, sizeof(why));
    (void) snprintf(self->why, sizeof(self->why), "%s\n", why);
    log_error("daemon does not start", "daemon=%s exit=%d action=\"the node is stopped\"",
              child->name, code);
    self->stopping = true;
    self->exit = CTL_FAILED;
}

static bool is_frontd(const struct child *child)
{
    return strcmp(child->daemon, "frontd") == 0;
}

static bool is_gateway(const struct supervisor *self, const struct child *child)
{
    return is_frontd(child) && child->instance == PRESENCE_GATEWAY &&
           scale_has_gateway(&self->options->scale);
}

/* An additional instance never becomes ready: report why, and continue. */
static void mark_failing(struct supervisor *self, struct child *child, int code)
{
    char why[SCALE_TEXT_MAX];
    if (child->is_failing) {
        return;
    }
    child->is_failing = true;
    log_error("daemon does not start",
              "daemon=%s exit=%d action=\"the node runs without it and tries again\"", child->name,
              code);
    failing_text(self, child, why, sizeof(why));
    report(
        self,
        STR_FORMAT(SCALE_TEXT_MAX + 96, "%s; the node runs without it%s\n", why,
                   is_gateway(self, child) ? ", so it serves no NATS, Kafka or AMQP clients" : ""));
}

static void child_ended(struct supervisor *self, struct child *child, int status)
{
    uint64_t ran_ms = ctl_now_ms() - child->started_ms;
    bool by_signal = WIFSIGNALED(status);
    int code = by_signal ? WTERMSIG(status) : WEXITSTATUS(status);
    bool was_asked = child->is_stopping;

    child->pid = 0;
    child->ready = false;
    child->is_stopping = false;
    if (self->stopping) {
        /* such a frontd has dropped messages */
        if (!by_signal && code != 0 && span_begins_with(span_of(child->name), span_of("frontd"))) {
            self->exit = CTL_FAILED;
        }
        return;
    }
    if (!child->is_wanted || was_asked) {
        /* do not set restart_at_ms: if the daemon is wanted again, it starts at once */
        log_info("daemon stopped", "daemon=%s %s=%d", child->name, by_signal ? "signal" : "exit",
                 code);
        return;
    }
    child->failed_starts += !by_signal && code != 0;
    if (!by_signal && !child->was_ready &&
        (code == CHILD_EXIT_USAGE || child->failed_starts >= FAILED_STARTS_MAX)) {
        if (child->instance == 0 || (self->options->is_temporary && !self->reported)) {
            give_up(self, child, code);
            return;
        }
        if (child->failed_starts >= FAILED_STARTS_MAX) {
            mark_failing(self, child, code);
        }
    }
    child->delay_ms = backoff_next(ran_ms >= STEADY_MS ? 0 : child->delay_ms, RESTART_DELAY_MIN_MS,
                                   RESTART_DELAY_MAX_MS);
    child->restart_at_ms = ctl_now_ms() + child->delay_ms;
    child->restarts++;
    log_warn("daemon ended",
             "daemon=%s %s=%d ran_ms=%llu restarts=%u action=\"started again in %llu ms\"",
             child->name, by_signal ? "signal" : "exit", code, (unsigned long long) ran_ms,
             child->restarts, (unsigned long long) child->delay_ms);
}

static void reap(struct supervisor *self)
{
    int status = 0;
    pid_t pid = 0;
    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        disk_guard_on_exit(&self->guard, pid, status);
        for (size_t i = 0; i < CHILDREN; i++) {
            struct child *child = &self->children[i];
            if (child->pid == pid) {
                child_ended(self, child, status);
            }
        }
    }
}

/* --- daemons to run --- */

static void want(struct supervisor *self, const struct scale *scale)
{
    self->scale = *scale;
    for (size_t i = 0; i < CHILDREN; i++) {
        struct child *child = &self->children[i];
        bool was_wanted = child->is_wanted;
        unsigned count = is_frontd(child)                        ? scale->frontd
                         : strcmp(child->daemon, "routerd") == 0 ? scale->routerd
                         : strcmp(child->daemon, "tierd") == 0
                             ? !self->lacks_tierd && !self->has_old_tierd
                         : strcmp(child->daemon, "pushd") == 0 ? !self->lacks_pushd
                                                               : 1;
        child->is_wanted = child->instance < count || is_gateway(self, child);
        if (child->is_wanted != was_wanted) { /* forget earlier failures */
            child->is_failing = false;
            child->was_ready = false;
            child->failed_starts = 0;
            child->delay_ms = 0;
            child->restart_at_ms = 0;
        }
    }
}

static void look_for_old_tierd(struct supervisor *self)
{
    struct bus_dir dir;
    const char *run = STR_FORMAT(NODE_PATH_MAX, "%s/run", self->options->dir);
    self->has_old_tierd = false;
    if (bus_dir_open(&dir, run) == 0) {
        self->has_old_tierd = bus_dir_is_locked(&dir, "tierd-0", false);
        bus_dir_close(&dir);
    }
}

static void rescale(struct supervisor *self)
{
    struct scale scale;
    LOCAL_BUF(problem);
    int result = scale_read(self->options->dir, &scale, &problem);
    if (result < 0) {
        log_warn("cannot read scale.conf",
                 "file=%s/etc/scale.conf error=%s detail=\"%s\" action=\"the numbers of daemons "
                 "are unchanged\"",
                 self->options->dir, err_name(result), buf_text(&problem));
    } else if (scale.frontd != self->scale.frontd || scale.routerd != self->scale.routerd) {
        log_info("scaling", "frontd=%u routerd=%u", scale.frontd, scale.routerd);
        want(self, &scale);
    }
}

/* All frontds share one port: before the others start, the first one must have chosen it. */
static bool may_start(const struct supervisor *self, const struct child *child)
{
    return child->is_wanted && child->pid == 0 &&
           (child->instance == 0 || !is_frontd(child) || self->port[0] != 0);
}

/* Returns the ports that were given on the command line, or NULL: use the configuration. */
static const char *setting_of(const struct supervisor *self, const struct child *child,
                              char out[CHILD_SETTING_SIZE])
{
    const char *port = self->port[0] != 0 ? self->port : self->options->port;
    const char *cluster_port = self->options->scale.cluster_port;
    if (is_gateway(self, child)) {
        LOCAL_BUF(text);
        for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
            const char *wish = self->options->scale.gateway[i];
            bool is_off = strcmp(wish, "off") == 0;
            if (wish[0] != '\0') {
                buf_printf(&text, "%s.enabled=%s ", scale_protocols[i], is_off ? "false" : "true");
            }
            if (wish[0] != '\0' && !is_off && strcmp(wish, "on") != 0) {
                buf_printf(&text, "%s.port=%s ", scale_protocols[i], wish);
            }
        }
        if (self->options->scale.nats_domain[0] != '\0') {
            buf_printf(&text, "nats.domain=%s", self->options->scale.nats_domain);
        }
        (void) snprintf(out, CHILD_SETTING_SIZE, "%s", buf_text(&text));
        return out;
    }
    if (is_frontd(child) && port != NULL) {
        (void) snprintf(out, CHILD_SETTING_SIZE, "listen.port=%s", port);
        return out;
    }
    if (strcmp(child->daemon, "raftd") == 0 && cluster_port[0] != 0) {
        (void) snprintf(out, CHILD_SETTING_SIZE, "cluster.port=%s", cluster_port);
        return out;
    }
    return NULL;
}

static void start(struct supervisor *self, struct child *child)
{
    char setting[CHILD_SETTING_SIZE];
    child->has_watchdog = is_gateway(self, child);
    int result = child_start(child, &self->place, setting_of(self, child, setting));
    if (result < 0) {
        child->restart_at_ms = ctl_now_ms() + RESTART_DELAY_MAX_MS;
        log_error("cannot start a process", "daemon=%s error=%s action=\"trying again in 5 s\"",
                  child->name, err_name(result));
    }
}

static void stop(struct child *child)
{
    child->is_stopping = true;
    child->stop_ms = ctl_now_ms();
    (void) kill(child->pid, SIGTERM);
}

/* logd and raftd always get the whole time, because they may wait for a slow disk. */
static uint64_t kill_time(const struct child *child)
{
    bool has_data = strcmp(child->daemon, "logd") == 0 || strcmp(child->daemon, "raftd") == 0;
    return child->pid == 0 || !child->is_stopping || child->stop_ms == 0
               ? UINT64_MAX
               : child->stop_ms + (child->is_draining || has_data ? STOP_MS : REACT_MS);
}

static void kill_overdue(struct child *child)
{
    log_warn("daemon does not stop", "daemon=%s action=\"killed\"", child->name);
    (void) kill(child->pid, SIGKILL);
    child->stop_ms = 0;
}

/* Kafka's clients have no heartbeat: they wait for a gateway that hangs until their connections
 * end. Rounds are counted instead of time, because this process may have stood still, too. Returns
 * the time of the next round. */
static uint64_t watch_gateway(struct supervisor *self, uint64_t now)
{
    if (now < self->round_at_ms) {
        return self->round_at_ms;
    }
    for (size_t i = 0; i < CHILDREN; i++) {
        struct child *child = &self->children[i];
        if (child->has_watchdog && child->ready && !child->is_stopping &&
            ++child->silent_rounds == SILENT_ROUNDS_MAX) {
            log_warn("daemon hangs", "daemon=%s action=\"killed\"", child->name);
            (void) kill(child->pid, SIGKILL);
        }
    }
    self->round_at_ms = now + CHILD_ROUND_MS;
    return self->round_at_ms;
}

/* Start and stop daemons that are due. Returns how long the next poll may wait. Frontds that are no
 * longer wanted all stop at the same time, so that their clients reconnect to those that stay. */
static int tend(struct supervisor *self)
{
    uint64_t now = ctl_now_ms();
    uint64_t next =
        scale_has_gateway(&self->options->scale) ? watch_gateway(self, now) : UINT64_MAX;
    for (size_t i = CHILDREN; i-- > 0;) {
        struct child *child = &self->children[i];
        if (child->pid != 0 && !child->is_wanted && !child->is_stopping) {
            stop(child);
        }
    }
    for (size_t i = 0; i < CHILDREN; i++) {
        struct child *child = &self->children[i];
        if (may_start(self, child) && child->restart_at_ms <= now) {
            start(self, child);
        }
        if (may_start(self, child) && child->restart_at_ms < next) {
            next = child->restart_at_ms;
        }
        if (kill_time(child) <= now) {
            kill_overdue(child);
        }
        if (kill_time(child) < next) {
            next = kill_time(child);
        }
    }
    if (now + DISK_GUARD_LOOK_MS < next) {
        next = now + DISK_GUARD_LOOK_MS;
    }
    return next <= now ? 0 : (int) (next - now);
}

/* --- the main loop --- */

static void on_ready(struct supervisor *self, struct child *child)
{
    child->is_failing = false;
    child->failed_starts = 0;
    if (child->owes_reload) {
        child->owes_reload = false;
        (void) kill(child->pid, SIGHUP);
    }
    if (is_frontd(child) && child->instance == 0 && self->port[0] == 0) {
        uint16_t port = 0;
        if (node_port(self->options->dir, &port) == 0) {
            (void) snprintf(self->port, sizeof(self->port), "%u", port);
        } else {
            log_error("frontd-0 has not written its port file",
                      "dir=%s/run action=\"no other frontd is started\"", self->options->dir);
        }
    }
}

/* Send SIGHUP to all daemons that are ready. The others get it as soon as they are ready, because a
 * signal before that could end them. */
static void reload(struct supervisor *self)
{
    for (size_t i = 0; i < CHILDREN; i++) {
        struct child *child = &self->children[i];
        if (child->ready) {
            (void) kill(child->pid, SIGHUP);
        } else {
            child->owes_reload = child->pid != 0;
        }
    }
}

/* Without their disk, the daemons are killed: what they still wrote would go to another one. */
static bool has_disk(struct supervisor *self)
{
    if (!self->has_lost_disk && !disk_guard_look(&self->guard)) {
        for (size_t i = 0; i < CHILDREN; i++) {
            if (self->children[i].pid != 0) {
                (void) kill(self->children[i].pid, SIGKILL);
            }
        }
        log_error("the disk is gone",
                  "dir=%s action=\"the node is stopped\" remedy=\"mount or repair it, then: "
                  "adminctl up\"",
                  self->options->dir);
        self->has_lost_disk = true;
        self->exit = CTL_FAILED;
    }
    return !self->has_lost_disk;
}

/* Wait for signals and notifications. Returns true when asked to stop. */
static bool turn(struct supervisor *self, int timeout_ms)
{
    struct pollfd fds[1 + CHILDREN] = {{.fd = self->signal_fd, .events = POLLIN}};
    bool stop_asked = false;
    nfds_t count = 1;
    /* Pass only open descriptors: poll fails if the array has more entries than the limit of open
     * files. */
    for (size_t i = 0; i < CHILDREN; i++) {
        if (self->children[i].notify_fd >= 0) {
            fds[count++] = (struct pollfd){.fd = self->children[i].notify_fd, .events = POLLIN};
        }
    }
    if (poll(fds, count, timeout_ms) <= 0) {
        return false;
    }
    struct signalfd_siginfo info;
    while (read(self->signal_fd, &info, sizeof(info)) == (ssize_t) sizeof(info)) {
        bool is_stop = info.ssi_signo == SIGTERM || info.ssi_signo == SIGINT;
        stop_asked = stop_asked || is_stop || info.ssi_signo == SIGXCPU;
        if (is_stop && info.ssi_code != SI_QUEUE) {
            disk_guard_pass_on(&self->guard, SIGTERM);
        }
        if (info.ssi_signo == SIGHUP && !self->stopping && has_disk(self)) {
            disk_guard_pass_on(&self->guard, SIGHUP);
            rescale(self);
            reload(self);
        }
    }
    for (size_t i = 0; i < CHILDREN; i++) {
        if (child_hear(&self->children[i])) {
            on_ready(self, &self->children[i]);
        }
    }
    reap(self);
    return stop_asked;
}

/* A killed tierd is not awaited: it may hang in the store, and has none of the node's data. */
static bool awaits_any(const struct supervisor *self, const char *daemon)
{
    for (size_t i = 0; i < CHILDREN; i++) {
        const struct child *child = &self->children[i];
        bool is_left = strcmp(daemon, "tierd") == 0 && child->is_stopping && child->stop_ms == 0;
        if (child->pid != 0 && strcmp(child->daemon, daemon) == 0 && !is_left) {
            return true;
        }
    }
    return false;
}

/* Stop pushd first, then frontd, routerd, logd, tierd, raftd, so that no request reaches a daemon
 * that has stopped. */
static void stop_all(struct supervisor *self)
{
    self->stopping = true;
    for (int kind = NODE_DAEMONS - 1; kind >= 0; kind--) {
        const char *daemon = node_daemons[kind];
        for (size_t i = 0; i < CHILDREN; i++) {
            struct child *child = &self->children[i];
            if (child->pid != 0 && !child->is_stopping && strcmp(child->daemon, daemon) == 0) {
                stop(child);
            }
        }
        while (awaits_any(self, daemon)) {
            (void) turn(self, 100);
            for (size_t i = 0; i < CHILDREN; i++) {
                struct child *child = &self->children[i];
                if (kill_time(child) <= ctl_now_ms()) {
                    kill_overdue(child);
                }
            }
        }
    }
}

/* A node works without tierd and pushd, and who copies the programs by hand may not know them. */
static bool is_missing(const struct supervisor *self, const char *daemon, const char *effect)
{
    char program[NODE_PATH_MAX];
    if (node_path(self->programs, daemon, program) < 0 || access(program, F_OK) == 0) {
        return false;
    }
    log_warn("daemon is not installed", "daemon=%s file=%s action=\"%s\"", daemon, program, effect);
    return true;
}

static int prepare(struct supervisor *self)
{
    sigset_t signals;
    size_t count = 0;
    (void) sigemptyset(&signals);
    (void) sigaddset(&signals, SIGTERM);
    (void) sigaddset(&signals, SIGINT);
    (void) sigaddset(&signals, SIGXCPU);
    (void) sigaddset(&signals, SIGHUP);
    (void) sigaddset(&signals, SIGCHLD);
    (void) sigprocmask(SIG_BLOCK, &signals, NULL);
    signals_ignore_stray();
    for (int kind = 0; kind < NODE_DAEMONS; kind++) {
        /* one raftd, tierd, logd and pushd; several routerds and frontds */
        unsigned instances = kind < 3 || kind > NODE_FRONTD_AT ? 1 : SCALE_MAX;
        for (unsigned i = 0; i < instances; i++) {
            child_init(&self->children[count++], node_daemons[kind], i);
        }
    }
    self->place = (struct child_place){.dir = self->options->dir,
                                       .programs = self->programs,
                                       .to_files = self->options->to_files,
                                       .is_temporary = self->options->is_temporary};
    int error = fs_program_dir(self->programs);
    self->lacks_tierd = is_missing(self, "tierd", "no object store can be used");
    self->lacks_pushd = is_missing(self, "pushd", "this node serves no push");
    look_for_old_tierd(self);
    if (self->has_old_tierd) {
        log_warn("an earlier tierd has not ended",
                 "action=\"the node runs without tierd until then\" remedy=\"check the store\"");
    }
    want(self, &self->options->scale);
    self->signal_fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    return self->signal_fd < 0 ? err_from_errno(errno) : error;
}

int supervisor_run(const struct supervisor_options *options)
{
    struct supervisor self = {.options = options, .guard.dir = options->dir};
    int error = prepare(&self);
    if (error < 0) {
        log_error("cannot prepare to start daemons", "error=%s reason=\"%s\"", err_name(error),
                  err_reason(error));
        report(&self, "cannot prepare to start daemons\n");
        return CTL_FAILED;
    }
    log_start_writer();
    side_files_start();
    bool stop_asked = false;
    while (!self.stopping && !stop_asked && has_disk(&self)) {
        disk_guard_tend(&self.guard);
        if (self.has_old_tierd) {
            look_for_old_tierd(&self);
            want(&self, &self.scale);
        }
        int timeout_ms = tend(&self);
        tell(&self);
        stop_asked = turn(&self, timeout_ms);
    }
    stop_all(&self);
    if (has_disk(&self)) {
        scale_state_remove(options->dir);
    }
    (void) log_flush(); /* there is no other place to report it */
    report(&self, self.why[0] != 0 ? self.why : "stopped before it was ready\n");
    for (size_t i = 0; i < CHILDREN; i++) {
        child_release(&self.children[i]);
    }
    buf_release(&self.told);
    (void) close(self.signal_fd);
    return self.exit;
}
