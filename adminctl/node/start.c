/* start: see the header. Creates DIR/{etc,run,data,log} and missing configuration files, then
 * supervises the daemons, in the foreground or in the background. */
#include "adminctl/node/start.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/str.h"
#include "common/bus/presence.h"
#include "common/daemon/disk.h"
#include "common/daemon/invitation.h"
#include "common/daemon/waiting.h"
#include "common/run/address.h"
#include "common/run/advertise.h"
#include "common/run/descriptors.h"
#include "common/run/log.h"
#include "common/store/fs.h"
#include "common/store/lock.h"
#include "common/wire/cluster.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/health.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/node/join.h"
#include "adminctl/node/own_disk.h"
#include "adminctl/node/removed.h"
#include "adminctl/node/stop.h"
#include "adminctl/node/supervisor.h"

enum {
    TELL_MS = 2000, /* how often to check why the start takes longer than usual */
    MEET_TIMEOUT_MS = 10000,
    SCALE_TIMEOUT_MS = 120000,
    LOOK_MS = 20,
    ENDING_MS = 1000,
    INSTANCES_MAX = 64, /* limit of the daemons' key `instance` */
};

int start_refuse_folder(const char *dir, int error, const char *option)
{
    const char *reason = err_reason(error); /* errno may have changed since */
    bool is_denied = strcmp(reason, strerror(EACCES)) == 0 || strcmp(reason, strerror(EPERM)) == 0;
    bool is_read_only = strcmp(reason, strerror(EROFS)) == 0;
    bool is_full = error == ERR_STORAGE_FULL;
    const char *remedy = is_denied      ? "Give this user the folder with chown -R, or choose"
                         : is_full      ? "Free some space, or choose"
                         : is_read_only ? "Mount a writable volume there, or choose"
                                        : "Choose";
    return ctl_refuse(is_denied ? ERR_DENIED
                      : is_full ? ERR_STORAGE_FULL
                                : ERR_IO,
                      "cannot write into '%.1500s' as uid %u: %s. %s another folder with %s", dir,
                      (unsigned) geteuid(), reason, remedy, option);
}

static int refuse_folder(const char *dir, int error)
{
    return start_refuse_folder(dir, error, "--dir");
}

/* Refuse folders of another user now, because a daemon's error would not say what to do. */
static int check_rights(const char *dir)
{
    LOCAL_BUF(raftd);
    LOCAL_BUF(logd);
    node_conf_data_dir(dir, "raftd", &raftd);
    node_conf_data_dir(dir, "logd", &logd);
    const char *paths[] = {STR_FORMAT(NODE_PATH_MAX, "%s/run", dir), buf_text(&raftd),
                           buf_text(&logd)};
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        if (faccessat(AT_FDCWD, paths[i], W_OK | X_OK, AT_EACCESS) != 0 && errno == EACCES) {
            return refuse_folder(paths[i], err_from_errno(errno));
        }
    }
    return 0;
}

static int write_wish(const char *dir, const struct scale *wish)
{
    int error = scale_write(dir, wish);
    return error < 0 ? refuse_folder(STR_FORMAT(NODE_PATH_MAX, "%s/etc", dir), error) : 0;
}

/* Write configuration files that do not exist. Existing ones belong to the user. Each file is
 * written completely or not at all, because the next start uses existing files. */
static int write_configs(const char *etc, bool is_further)
{
    LOCAL_FD(dir_fd, fs_open_dir(etc));
    int result = dir_fd < 0 ? dir_fd : 0;
    for (int i = 0; result == 0 && i < NODE_DAEMONS; i++) {
        LOCAL_BUF(text);
        const char *name = STR_FORMAT(64, "%s.conf", node_daemons[i]);
        if (fs_has_file(dir_fd, name)) {
            continue;
        }
        buf_printf(
            &text,
            "# Written once by adminctl up; edit it as you like. All keys: %s --print-config\n# "
            "$NODE_DIR is the folder that contains etc, so a copied node uses its own "
            "files.\nrun_dir = \"$NODE_DIR/run\";\ndata_dir = \"$NODE_DIR/data/%s\";\n",
            node_daemons[i], node_daemons[i]);
        if (is_further) {
            buf_set(&text, span_of("# This node has the settings of its machine's first node. Add "
                                   "here only what differs.\n"));
        }
        result = fs_write_file(NULL, dir_fd, name, buf_span(&text));
    }
    return result;
}

static void remove_port_files(const char *dir, const char *prefix)
{
    char path[NODE_PATH_MAX];
    for (unsigned i = 0; i < 2 * INSTANCES_MAX; i++) {
        const char *part =
            STR_FORMAT(48, "run/frontd-%u.%s%s", i / 2, prefix, i % 2 ? "port" : "address");
        if (node_path(dir, part, path) == 0) {
            (void) unlink(path);
        }
    }
}

/* Create the folders and files. Returns 0 or an exit code. */
static int lay_out(const char *dir, bool is_further)
{
    static const char *const parts[] = {"run",         "log",          "data/logd", "data/raftd",
                                        "data/frontd", "data/routerd", "etc"};
    char path[NODE_PATH_MAX];
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        if (node_path(dir, parts[i], path) < 0) {
            return ctl_usage("up: --dir: the path is too long");
        }
        int error = fs_make_dirs(path);
        if (error < 0) {
            return refuse_folder(path, error);
        }
    }
    int error = write_configs(path, is_further);
    if (error < 0) {
        return refuse_folder(path, error);
    }
    /* Remove the port and state of an earlier run, so that they are not mistaken for those of this
     * run. */
    scale_state_remove(dir);
    remove_port_files(dir, "");
    remove_port_files(dir, "kafka_published.");
    (void) unlink(
        STR_FORMAT(NODE_PATH_MAX, "%s/run/" ADVERTISE_FILE, dir)); /* it is rarely there */
    for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
        remove_port_files(dir, STR_FORMAT(32, "%s.", scale_protocols[i]));
    }
    return 0;
}

/* Print why raftd waits for other nodes, if the reason is new. */
static void tell_wait(const char *dir, struct buf *told)
{
    char run_dir[NODE_PATH_MAX];
    LOCAL_BUF(reason);
    if (node_path(dir, "run", run_dir) == 0 && waiting_read(run_dir, "raftd-0", &reason) &&
        !span_equal(buf_span(&reason), buf_span(told))) {
        ctl_note("%s", buf_text(&reason));
        buf_set(told, buf_span(&reason));
    }
}

/* Wait until the supervisor writes a line. Returns its size, or 0 if there is none in time. */
static ssize_t wait_line(const char *dir, int fd, uint64_t timeout_ms, char *line, size_t size)
{
    LOCAL_BUF(told);
    struct pollfd wait = {.fd = fd, .events = POLLIN};
    uint64_t begun_ms = ctl_now_ms();
    uint64_t passed_ms = 0;
    int ready = 0;
    while (ready == 0 && passed_ms < timeout_ms) {
        uint64_t left_ms = timeout_ms - passed_ms;
        ready = poll(&wait, 1, left_ms < TELL_MS ? (int) left_ms : TELL_MS);
        if (ready == 0) {
            tell_wait(dir, &told);
        }
        passed_ms = ctl_now_ms() - begun_ms;
    }
    return ready > 0 ? read(fd, line, size) : 0;
}

/* Append the address on which the node's frontds listen; nothing if it is the default. */
static void read_listen(const char *dir, struct buf *out)
{
    char settings[NODE_PATH_MAX];
    node_conf_value(STR_FORMAT(NODE_PATH_MAX, "%s/etc", node_settings_dir(dir, settings)), "frontd",
                    "listen.address", out);
}

/* Say where clients on other machines can connect, or that they cannot. */
static void tell_open(const char *dir, const Railgun__AccessOk *answer)
{
    union address address;
    socklen_t size = 0;
    LOCAL_BUF(listen);
    read_listen(dir, &listen);
    bool is_open = listen.size != 0 && address_parse(buf_text(&listen), 0, &address, &size) == 0 &&
                   !address_is_loopback(&address);
    if (is_open) {
        ctl_note("other machines can connect to %s; `adminctl user add` makes their connection "
                 "strings",
                 answer->address != NULL ? answer->address : buf_text(&listen));
    } else if (answer->others_open) {
        ctl_note("this node listens only on loopback, but others of the cluster are open to other "
                 "machines, whose programs cannot go on here. To open it, " ACCESS_OPEN_REMEDY);
    }
}

static int refuse_removed(const char *dir, const char *why)
{
    struct disk_mark mark;
    return ctl_refuse(
        ERR_DENIED, "%s. Stop it: %s; %s", why,
        HINT("adminctl down %-s '%s'", disk_mark_read(dir, &mark) == 0 ? "--disk" : "--dir", dir),
        removed_remedy(dir));
}

/* Report whom the node serves. Returns 0, or an exit code if it cannot serve its clients. */
static int tell_clients(const struct ctl *ctl, const char *dir)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    struct ctl own = {.dir = dir, .timeout_ms = ctl->timeout_ms, .is_quiet = true};
    int result = 0;
    if (access_whoami(&own, &answer) == 0) {
        if (answer->refusal != NULL) {
            result = refuse_removed(dir, answer->refusal);
        } else {
            tell_open(dir, answer);
        }
    }
    LOCAL_BUF(problem);
    certificate_check(dir, &problem);
    if (result == 0 && problem.size != 0) {
        result = ctl_refuse(ERR_IO,
                            "the node runs, but the certificate cannot be used: %s. Correct the "
                            "files: the node reads them again by itself",
                            buf_text(&problem));
    }
    rg_close(&own.client);
    return result;
}

/* Show where NATS, Kafka and AMQP clients connect. */
static void tell_gateway(const char *dir, struct output *out)
{
    for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
        char run_dir[NODE_PATH_MAX];
        LOCAL_BUF(text);
        const char *name =
            STR_FORMAT(48, "frontd-%d.%s.address", PRESENCE_GATEWAY, scale_protocols[i]);
        if (node_path(dir, "run", run_dir) == 0 &&
            fs_load(run_dir, name, ADDRESS_TEXT_SIZE + 1, &text) == 0 && text.size != 0) {
            output_text(out, scale_protocols[i], span_make(text.data, text.size - 1));
        }
    }
}

void start_put(const char *dir, const struct scale *scale, struct output *out)
{
    char address[64] = "";
    (void) node_address(dir, address, sizeof(address));
    output_text(out, "address", span_of(address));
    tell_gateway(dir, out);
    output_number(out, "frontd", scale->frontd);
    output_number(out, "routerd", scale->routerd);
    output_text(out, "dir", span_of(dir));
    output_number(out, "pid", (uint64_t) node_owner(dir));
}

/* Does the node wait for other nodes to raise the level of old data? Then print the remedy. Its
 * start must succeed nevertheless, so that a script goes on to start the other nodes. */
static bool awaits_level(struct ctl *ctl, const char *dir)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, status);
    ctl->is_quiet = true;
    bool waits = health_ask_once(ctl, NULL, &status) == 0 && status->n_nodes > 1 &&
                 health_is_old_level(status);
    ctl->is_quiet = false;
    if (waits) {
        health_tell_old_level(dir, status);
    }
    return waits;
}

/* In the parent of a detached supervisor: wait for the line that it writes. */
static int wait_ready(struct ctl *ctl, const struct supervisor_options *options, int fd,
                      uint64_t timeout_ms, bool joins, bool is_new)
{
    const char *dir = options->dir;
    char line[2048] = "";
    ssize_t size = wait_line(dir, fd, timeout_ms, line, sizeof(line) - 1);
    (void) close(fd);
    if (size <= 0) {
        return ctl_fail(ctl, ERR_CLOSED, "it is still starting in the background: see its logs",
                        "the node is not ready after %g s (logs: %s/log)",
                        (double) timeout_ms / 1000, dir);
    }
    line[strcspn(line, "\n")] = 0;
    if (strcmp(line, "ready") != 0) {
        return ctl_refuse(ERR_IO, "%s", line);
    }
    /* All daemons are ready. Now wait until they are connected to one another. */
    ctl->dir = dir;
    uint64_t until = ctl_now_ms() + MEET_TIMEOUT_MS;
    bool is_up = ctl_node_is_up(ctl);
    bool waits = !is_up && awaits_level(ctl, dir);
    while (!is_up && !waits && ctl_now_ms() < until) {
        (void) poll(NULL, 0, LOOK_MS);
        is_up = ctl_node_is_up(ctl);
    }
    if (!is_up && !waits) {
        (void) ctl_connect(ctl); /* prints an error if it fails */
        return ctl_fail(ctl, ERR_NO_QUORUM,
                        "a daemon runs but is not ready, or is refused by another one: see the "
                        "warnings in its log",
                        "the daemons of %s are not connected after %d s (still trying in the "
                        "background; logs: %s/log)",
                        dir, MEET_TIMEOUT_MS / 1000, dir);
    }
    uint32_t refusing = removed_wait(ctl, joins);
    if (refusing != 0 && !is_new) { /* a slow node may not have heard of a new one yet */
        return refuse_removed(
            dir, STR_FORMAT(80, "node %u refuses this node, which was removed from the cluster",
                            (unsigned) refusing));
    }
    int result = tell_clients(ctl, dir);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "node", span_of(waits ? "waiting" : "ready"));
    start_put(dir, &options->scale, out);
    return report_end(&out);
}

/* Let go of the caller's standard input, output and error. */
static void log_to_file(const char *dir)
{
    char path[NODE_PATH_MAX];
    LOCAL_FD(log_fd, node_path(dir, "log/up.log", path) < 0
                         ? -1
                         : open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
    LOCAL_FD(null_fd, open("/dev/null", O_RDWR | O_CLOEXEC));
    (void) dup2(null_fd, STDIN_FILENO);
    (void) dup2(log_fd >= 0 ? log_fd : null_fd, STDOUT_FILENO);
    (void) dup2(log_fd >= 0 ? log_fd : null_fd, STDERR_FILENO);
}

static int run_temporary(struct supervisor_options *options, int report_fd)
{
    log_to_file(options->dir);
    options->to_files = true;
    options->is_temporary = true;
    options->report_fd = report_fd;
    return supervisor_run(options);
}

static int run_detached(struct ctl *ctl, struct supervisor_options *options, int lock_fd,
                        uint64_t timeout_ms, bool joins, bool is_new)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0) {
        return ctl_fail(ctl, err_from_errno(errno), strerror(errno), "cannot make a pipe");
    }
    (void) fflush(stdout);
    pid_t pid = fork();
    if (pid < 0) {
        return ctl_fail(ctl, err_from_errno(errno), strerror(errno), "cannot fork");
    }
    if (pid > 0) {
        (void) close(ends[1]);
        (void) close(lock_fd);
        return wait_ready(ctl, options, ends[0], timeout_ms, joins, is_new);
    }
    char text[32];
    (void) close(ends[0]);
    (void) setsid();
    log_to_file(options->dir);
    /* The lock was inherited with the descriptor, but the file must contain our pid. */
    int length = snprintf(text, sizeof(text), "%d\n", (int) getpid());
    struct iovec part = {text, (size_t) length};
    if (ftruncate(lock_fd, 0) < 0 || fs_pwritev_all(NULL, lock_fd, &part, 1, 0) < 0) {
        log_warn("cannot write the pid",
                 "file=%s/lock action=\"adminctl down will not find the node\"", options->dir);
    }
    options->report_fd = ends[1];
    _exit(supervisor_run(options));
}

/* --- on a running node --- */

/* Read the supervisor's state, waiting if it is just starting. */
static int wait_state(const char *dir, struct scale_state *ret_state)
{
    uint64_t until = ctl_now_ms() + MEET_TIMEOUT_MS;
    int result = scale_state_read(dir, ret_state);
    while ((result < 0 || ret_state->pid != node_owner(dir)) && ctl_now_ms() < until) {
        (void) poll(NULL, 0, LOOK_MS);
        result = scale_state_read(dir, ret_state);
    }
    return result < 0 ? result : ret_state->pid == node_owner(dir) ? 0 : ERR_NOT_FOUND;
}

static bool scale_equal(const struct scale *a, const struct scale *b)
{
    return a->frontd == b->frontd && a->routerd == b->routerd;
}

/* Wait until the supervisor runs the wanted number of daemons. */
static int wait_scaled(struct ctl *ctl, const char *dir, const struct scale *wish)
{
    uint64_t until = ctl_now_ms() + SCALE_TIMEOUT_MS;
    struct scale_state state = {0};
    struct scale now = {0};
    while (scale_state_read(dir, &state) < 0 || !state.is_settled ||
           !scale_equal(&state.wish, wish)) {
        if (state.failing[0] != 0 && scale_equal(&state.wish, wish)) {
            return ctl_refuse(ERR_IO, "%s; the node runs without it and tries again",
                              state.failing);
        }
        if (node_owner(dir) == 0) {
            return ctl_fail(ctl, ERR_CLOSED, NULL, "the node in %s has ended", dir);
        }
        LOCAL_BUF(problem);
        if (scale_read(dir, &now, &problem) == 0 && !scale_equal(&now, wish)) {
            return ctl_refuse(ERR_DIFFERS,
                              "another command has changed the numbers to %u frontd and %u routerd",
                              now.frontd, now.routerd);
        }
        if (ctl_now_ms() > until) {
            return ctl_fail(ctl, ERR_TIMEOUT, "still trying in the background: see DIR/state",
                            "the node in %s does not run the wanted number of daemons", dir);
        }
        (void) poll(NULL, 0, LOOK_MS);
    }
    return CTL_OK;
}

/* Read the wanted numbers from the file, and change them as the given options say. */
static int read_wish(struct ctl *ctl, const char *dir, const struct up_options *up,
                     struct scale *ret_wish)
{
    LOCAL_BUF(problem);
    int result = scale_read(dir, ret_wish, &problem);
    if (result < 0 && problem.size == 0 && errno == EACCES) {
        result = refuse_folder(dir, err_from_errno(errno));
    } else if (result < 0) {
        result =
            problem.size != 0
                ? ctl_fail(ctl, result, buf_text(&problem), "cannot read %s/etc/scale.conf", dir)
                : ctl_fail(ctl, ERR_IO, err_reason(result), "cannot read %s/etc/scale.conf", dir);
    }
    if (up->frontd != 0) {
        ret_wish->frontd = up->frontd;
    }
    if (up->routerd != 0) {
        ret_wish->routerd = up->routerd;
    }
    return result;
}

static int check_gateway(const struct scale *wish)
{
    return scale_has_gateway(wish) && wish->frontd > PRESENCE_GATEWAY
               ? ctl_usage("up: with NATS, Kafka or AMQP, --frontd is at most %d", PRESENCE_GATEWAY)
               : 0;
}

int start_scale_running(struct ctl *ctl, const char *dir, const struct up_options *up)
{
    struct scale_state state = {0};
    struct scale wish = {.frontd = 1, .routerd = 1};
    if (wait_state(dir, &state) < 0) {
        return ctl_fail(ctl, ERR_UNSUPPORTED, "stop the node, and start it again with this version",
                        "the supervisor of the node in %s does not report its state", dir);
    }
    int result = read_wish(ctl, dir, up, &wish);
    result = result == 0 ? check_gateway(&wish) : result;
    result = result == 0 ? write_wish(dir, &wish) : result;
    if (result != 0) {
        return result;
    }
    result = node_signal(dir, state.pid, SIGHUP);
    if (result < 0) {
        return stop_fail_signal(dir, state.pid, result);
    }
    result = wait_scaled(ctl, dir, &wish);
    if (result != CTL_OK) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "node", span_of("scaled"));
    output_number(out, "frontd", wish.frontd);
    output_number(out, "routerd", wish.routerd);
    output_text(out, "dir", span_of(dir));
    output_number(out, "pid", (uint64_t) state.pid);
    return report_end(&out);
}

/* --- the options --- */

static bool names_gateway(const struct up_options *up)
{
    bool is_named = up->nats_domain != NULL;
    for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
        is_named = is_named || up->gateway[i] || up->gateway_port[i] != NULL;
    }
    return is_named;
}

static bool opens(const struct up_options *up, size_t protocol)
{
    return up->gateway_port[protocol] != NULL && strcmp(up->gateway_port[protocol], "off") != 0;
}

/* Switch a protocol on, because another option needs it. Returns 0 or an exit code. */
static int imply(const struct up_options *up, size_t protocol, struct scale *wish)
{
    if (wish->gateway[protocol][0] != '\0') {
        return 0;
    }
    if (up->gateway_port[protocol] != NULL) {
        return ctl_usage("up: the other --%s options do not work with --%s-port off",
                         scale_options[protocol], scale_options[protocol]);
    }
    (void) snprintf(wish->gateway[protocol], SCALE_PORT_SIZE, "on");
    return 0;
}

/* Returns 0 or an exit code. */
static int choose_gateway(const struct up_options *up, struct scale *wish)
{
    for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
        const char *port = up->gateway_port[i];
        if (port != NULL) {
            (void) snprintf(wish->gateway[i], SCALE_PORT_SIZE, "%s",
                            strcmp(port, "off") != 0 || i > SCALE_AMQP ? port : "");
        } else if (up->gateway[i] && wish->gateway[i][0] == '\0') {
            (void) snprintf(wish->gateway[i], SCALE_PORT_SIZE, "on");
        }
    }
    if (up->nats_domain != NULL) {
        (void) snprintf(wish->nats_domain, sizeof(wish->nats_domain), "%s", up->nats_domain);
    }
    int result = 0;
    if (or_empty(up->nats_domain)[0] != '\0' || opens(up, SCALE_NATS_MONITOR) ||
        opens(up, SCALE_NATS_WEBSOCKET)) {
        result = imply(up, SCALE_NATS, wish);
    }
    if (result == 0 && (opens(up, SCALE_AMQP_TLS) || opens(up, SCALE_AMQP_MONITOR))) {
        result = imply(up, SCALE_AMQP, wish);
    }
    return result != 0 ? result : check_gateway(wish);
}

/* Use and remember the given port. If none is given, use the remembered one, but not if the
 * environment sets a port, or if the port in frontd.conf was changed in the meantime. */
static void choose_port(const char *dir, const char *given, struct scale *wish,
                        const char **ret_port)
{
    LOCAL_BUF(configured);
    node_conf_read(dir, "frontd", "listen.port", &configured);
    if (given != NULL) {
        (void) snprintf(wish->port, sizeof(wish->port), "%s", given);
        (void) snprintf(wish->replaced_port, sizeof(wish->replaced_port), "%s",
                        buf_text(&configured));
    }
    bool holds = strcmp(wish->replaced_port, buf_text(&configured)) == 0 &&
                 getenv("RAILGUN_FRONTD_LISTEN_PORT") == NULL;
    *ret_port = given != NULL || (wish->port[0] != '\0' && holds) ? wish->port : NULL;
}

/* Check the data folders of a node that was copied or moved. Returns 0 or an exit code. */
static int check_data(struct ctl *ctl, const char *dir)
{
    LOCAL_BUF(data);
    LOCAL_BUF(problem);
    int result = 0;
    for (int i = 0; result == 0 && i < NODE_DAEMONS; i++) {
        result = node_conf_own_data(dir, node_daemons[i], &data, &problem);
    }
    if (result < 0) {
        result = ctl_fail(ctl, result, buf_text(&problem), "cannot start the node in '%s'", dir);
    } else if (data.size != 0) {
        ctl_note("the configuration in %s/etc was written for another folder: using run and data "
                 "of this folder instead of its run_dir and data_dir",
                 dir);
    }
    return result;
}

/* Programs that clean up temporary folders also remove old data files. They leave out folders that
 * are locked (tmpfiles.d(5)), so lock this one until the supervisor ends. */
static void keep_cleaners_away(const char *dir)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || flock(fd, LOCK_SH | LOCK_NB) < 0) {
        log_debug("cannot lock the folder", "dir=%s", dir); /* not all file systems have locks */
    }
}

/* Should a node that joins with this token listen on all addresses? It should if the cluster does,
 * unless it was told where to listen. */
static bool inherits_listen(const char *dir, const char *token, const struct scale *wish)
{
    struct invitation invitation;
    LOCAL_BUF(configured);
    read_listen(dir, &configured);
    return token != NULL && wish->listen[0] == '\0' && configured.size == 0 &&
           invitation_read(span_of(token), &invitation) == 0 && invitation.is_open;
}

static void take_text(char *out, size_t capacity, const char *given)
{
    if (given != NULL) {
        (void) snprintf(out, capacity, "%s", given);
    }
}

/* Change what the node remembers as the options say. *ret_port is that of choose_port. */
static int take_options(const char *dir, const struct up_options *up, struct scale *wish,
                        const char **ret_port)
{
    char settings[NODE_PATH_MAX];
    choose_port(node_settings_dir(dir, settings), up->port, wish, ret_port);
    take_text(wish->cluster_port, sizeof(wish->cluster_port), up->cluster_port);
    take_text(wish->listen, sizeof(wish->listen), up->listen);
    take_text(wish->zone, sizeof(wish->zone), up->zone);
    return choose_gateway(up, wish);
}

bool start_differs(const char *dir, const struct up_options *up)
{
    LOCAL_BUF(problem);
    struct scale known = {0};
    const char *port = NULL;
    if (!start_is_needed(up) || scale_read(dir, &known, &problem) != 0) {
        return start_is_needed(up);
    }
    struct scale wish = known;
    bool differs = take_options(dir, up, &wish, &port) != 0 || strcmp(wish.port, known.port) != 0 ||
                   strcmp(wish.cluster_port, known.cluster_port) != 0 ||
                   strcmp(wish.listen, known.listen) != 0 || strcmp(wish.zone, known.zone) != 0 ||
                   strcmp(wish.nats_domain, known.nats_domain) != 0;
    for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
        differs = differs || strcmp(wish.gateway[i], known.gateway[i]) != 0;
    }
    return differs || (up->join != NULL && !join_is_member(dir, up->join));
}

/* The environment overrides what is remembered, but not what is given now. */
static bool pass_on(const char *variable, const char *value, bool is_given)
{
    return value[0] == '\0' || setenv(variable, value, is_given) == 0;
}

/* The daemons of a further node take their ports from its mark. */
static void drop_ports(struct supervisor_options *options)
{
    options->port = NULL;
    options->scale.cluster_port[0] = '\0';
    for (size_t i = 0; i < SCALE_PROTOCOLS; i++) {
        if (options->scale.gateway[i][0] != '\0' && strcmp(options->scale.gateway[i], "off") != 0) {
            take_text(options->scale.gateway[i], SCALE_PORT_SIZE, "on");
        }
    }
}

/* Create what the node's folder lacks, and check its data and permissions. */
static int prepare_folder(struct ctl *ctl, const char *dir, bool is_further)
{
    int result = lay_out(dir, is_further);
    if (result != 0) {
        return result;
    }
    result = check_data(ctl, dir);
    return result != 0 ? result : check_rights(dir);
}

int start_locked(struct ctl *ctl, const char *dir, const struct up_options *up, int lock_fd)
{
    struct scale wish = {.frontd = 1, .routerd = 1};
    const char *port = NULL;
    (void) stop_wait_for_orphans(dir); /* a new daemon reports one that is still in its way */
    int result = prepare_folder(ctl, dir, up->is_further);
    if (result != 0) {
        return result;
    }
    result = read_wish(ctl, dir, up, &wish);
    if (result != 0) {
        return result;
    }
    result = take_options(dir, up, &wish, &port);
    if (result != 0) {
        return result;
    }
    result = join_check_machine(wish.machine, up->machine);
    if (result != 0) {
        return result;
    }
    unsigned others = wish.frontd + wish.routerd - 2;
    LOCAL_BUF(problem);
    if (!descriptors_take(DESCRIPTORS_DAEMON + others * DESCRIPTORS_PEER, &problem)) {
        return ctl_refuse(ERR_IO, "%s", buf_text(&problem));
    }
    bool is_named = up->machine != NULL && wish.machine[0] == '\0';
    take_text(wish.machine, sizeof(wish.machine), up->machine);
    if (inherits_listen(dir, up->join, &wish)) {
        take_text(wish.listen, sizeof(wish.listen), "0.0.0.0");
    }
    if (!pass_on("RAILGUN_FRONTD_LISTEN_ADDRESS", wish.listen, up->listen != NULL) ||
        !pass_on("RAILGUN_RAFTD_CLUSTER_ZONE", wish.zone, up->zone != NULL) ||
        !pass_on("RAILGUN_RAFTD_CLUSTER_MACHINE", wish.machine, true) ||
        !pass_on("RAILGUN_RAFTD_CLUSTER_PEERS", or_empty(up->peer), true)) {
        return ctl_refuse(ERR_NO_MEMORY, "no memory");
    }
    const struct join_options join = {.dir = dir,
                                      .etc = STR_FORMAT(NODE_PATH_MAX, "%s/etc", dir),
                                      .token = up->join,
                                      .port = wish.cluster_port,
                                      .machine = wish.machine};
    bool is_new = up->has_joined || (up->join != NULL && !join_is_member(dir, up->join));
    result = up->join != NULL ? join_cluster(ctl, &join) : 0;
    if (result != 0) {
        return result;
    }
    result = start_scales(up) || start_is_needed(up) || is_named ? write_wish(dir, &wish) : 0;
    if (result != 0) {
        return result;
    }
    if (!up->is_temporary) {
        own_disk_note(dir);
    }
    log_setup("up", LOG_LEVEL_INFO);
    keep_cleaners_away(dir);
    struct supervisor_options options = {
        .dir = dir, .port = port, .scale = wish, .to_files = up->detach, .report_fd = -1};
    if (up->is_further) {
        drop_ports(&options);
    }
    if (up->is_temporary) {
        return run_temporary(&options, up->report_fd);
    }
    bool joins = up->join != NULL || up->has_joined;
    return up->detach ? run_detached(ctl, &options, lock_fd, up->timeout_ms, joins, is_new)
                      : supervisor_run(&options);
}

bool start_names_port(const char *option)
{
    uint64_t port = 0;
    return str_to_u64(span_or_empty(option), &port) == 0 && port != 0;
}

bool start_is_needed(const struct up_options *up)
{
    return up->port != NULL || up->join != NULL || up->cluster_port != NULL || up->listen != NULL ||
           up->peer != NULL || up->zone != NULL || names_gateway(up);
}

int start_refuse_running(const char *dir, pid_t owner)
{
    return ctl_refuse(ERR_LOCKED,
                      "a node runs in %s already (pid %d): use it with: %s, or stop it with: %s",
                      dir, (int) owner, HINT("adminctl --dir '%s' COMMAND", dir),
                      HINT("adminctl down --dir '%s'", dir));
}

int start_lock(const char *dir, int *ret_lock_fd)
{
    int owner = 0;
    int fd = dirlock_take(dir, &owner);
    for (int i = 0; fd == ERR_LOCKED && i < ENDING_MS / LOOK_MS; i++) {
        (void) poll(NULL, 0, LOOK_MS); /* a node that was killed takes a moment to end */
        fd = dirlock_take(dir, &owner);
    }
    if (fd == ERR_LOCKED) {
        return start_refuse_running(dir, owner);
    }
    if (fd < 0) {
        return refuse_folder(dir, fd);
    }
    *ret_lock_fd = fd;
    return 0;
}

int start_single(struct ctl *ctl, const char *dir, const struct up_options *up)
{
    int owner = 0;
    int made = fs_make_dirs(dir);
    if (made < 0) {
        return refuse_folder(dir, made);
    }
    int lock_fd = dirlock_take(dir, &owner);
    if (lock_fd == ERR_LOCKED && start_scales(up) && !start_is_needed(up) && up->machine == NULL) {
        return start_scale_running(ctl, dir, up);
    }
    int result = lock_fd < 0 ? start_lock(dir, &lock_fd) : 0;
    return result != 0 ? result : start_locked(ctl, dir, up, lock_fd);
}
