/* daemon: what the main functions of all daemons have in common, from the command line to the exit
 * code. Owns the loop, the bus, the metrics and the configuration. The program owns everything
 * else. */
#include "common/daemon/daemon.h"

#include <malloc.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/sm.h"
#include "common/base/str.h"
#include "common/bus/nodes.h"
#include "common/daemon/dropped.h"
#include "common/daemon/args.h"
#include "common/daemon/core.h"
#include "common/daemon/disk.h"
#include "common/daemon/disk_notes.h"
#include "common/daemon/isolation.h"
#include "common/daemon/long_report.h"
#include "common/daemon/long_turns.h"
#include "common/daemon/mesh_metrics.h"
#include "common/daemon/monitor.h"
#include "common/daemon/nodes.h"
#include "common/daemon/report.h"
#include "common/daemon/status.h"
#include "common/daemon/waiting.h"
#include "common/run/address.h"
#include "common/run/descriptors.h"
#include "common/run/log.h"
#include "common/run/signals.h"
#include "common/run/threads.h"
#include "common/daemon/sd.h"
#include "common/run/turns.h"
#include "common/wire/bus.pb-c.h"

/*   STARTING --ready--> READY
 *   READY --not ready--> STARTING
 *   STARTING or READY --SIGTERM--> DRAINING
 *   DRAINING --drained, timeout or second SIGTERM--> STOPPED
 *   any state --failure--> STOPPED */
enum daemon_state { DAEMON_STARTING, DAEMON_READY, DAEMON_DRAINING, DAEMON_STOPPED };

static const struct sm_state daemon_states[] = {
    [DAEMON_STARTING] = {"starting", SM_TO(DAEMON_STARTING) | SM_TO(DAEMON_READY) |
                                         SM_TO(DAEMON_DRAINING) | SM_TO(DAEMON_STOPPED)},
    [DAEMON_READY] = {"ready", SM_TO(DAEMON_READY) | SM_TO(DAEMON_STARTING) |
                                   SM_TO(DAEMON_DRAINING) | SM_TO(DAEMON_STOPPED)},
    [DAEMON_DRAINING] = {"draining", SM_TO(DAEMON_STOPPED)},
    [DAEMON_STOPPED] = {"stopped", SM_TO(DAEMON_STOPPED)},
};

enum { DAEMON_EXIT_OK = 0, DAEMON_EXIT_FAILED = 1, DAEMON_EXIT_USAGE = 2 };
enum {
    DAEMON_NAME_MAX = 48,
    DAEMON_STARTED_MS = 10000,
    DAEMON_LARGE_BYTES = 4 << 20, /* larger than a batch */
};

struct daemon_context {
    const struct daemon_program *program;
    struct daemon_args args;
    void *values;
    const struct daemon_conf *conf; /* the first member of each daemon's configuration */
    char name[DAEMON_NAME_MAX];
    struct loop *loop;
    struct bus *bus;
    struct metrics *metrics;
    struct monitor *monitor; /* NULL: no HTTP */
    struct long_turns long_turns;
    daemon_begin_report_fn *begin_report; /* NULL: reports are written at once */
    void *report_ud;
    struct sd sd;
    struct sm sm;
    int exit_code;
    bool has_dropped;
    void *self; /* what program->start returned */
    struct wheel_timer drain_timer;
    struct wheel_timer watchdog_timer;
    struct wheel_timer started_timer;
    struct log_limit socket_log;
    struct log_limit nodes_log;
    uint64_t started_ms;
    uint64_t started_real_s; /* when the daemon started, by the wall clock */
    char reason[200];        /* why the daemon is not ready, or what limits it */
};

/* --- configuration --- */

/* Check the program's own rules. If `check` finds a problem, its text begins with the key that is
 * wrong. Name the place where this key was set, such as a file or --set, in front of the text. */
static int daemon_check_conf(const struct daemon_program *program, const struct daemon_args *args,
                             int (*check)(const void *values, struct buf *problem),
                             const void *values, struct buf *problem)
{
    LOCAL_BUF(found);
    int rc = check(values, &found);
    if (rc < 0) {
        const char *text = buf_text(&found);
        const char *key = STR_FORMAT(64, "%.*s", (int) strcspn(text, ":"), text);
        bool is_set = false;
        for (size_t i = 0; i < args->set_count; i++) {
            size_t size = strcspn(args->sets[i], "=");
            is_set = is_set || (size == strlen(key) && strncmp(args->sets[i], key, size) == 0);
        }
        if (is_set) {
            buf_append_text(problem, "--set: ");
        } else {
            conf_put_source(program->table, args->config_path, key, problem);
        }
        buf_append(problem, buf_span(&found));
    }
    return rc;
}

static int daemon_check_http(const void *values, struct buf *problem)
{
    const struct daemon_conf *conf = values;
    union address address;
    socklen_t size = 0;
    if (address_parse(conf->http_address, 0, &address, &size) != 0) {
        buf_append_text(problem, "http.address: must be an IPv4 or IPv6 address, or localhost");
        return ERR_BAD_CONFIG;
    }
    return 0;
}

/* Read all sources in their order, starting with the defaults. Returns 0, or ERR_BAD_CONFIG,
 * ERR_NOT_FOUND or ERR_IO with the problems. */
static int daemon_read_conf(const struct daemon_program *program, const struct daemon_args *args,
                            void *values, struct buf *problem)
{
    int rc = 0;
    conf_defaults(program->table, values);
    if (args->config_path != NULL) {
        rc = conf_read_file(program->table, args->config_path, values, problem);
    }
    int environment_rc = conf_read_environment(program->table, values, problem);
    if (rc == 0) { /* a file's problems do not hide those of the other sources */
        rc = environment_rc == 0 ? disk_configure(program->table, values, problem) : environment_rc;
    }
    for (size_t i = 0; i < args->set_count; i++) {
        int set_rc = conf_set(program->table, args->sets[i], values, problem);
        rc = rc < 0 ? rc : set_rc;
    }
    if (rc == 0) {
        rc = daemon_check_conf(program, args, daemon_check_http, values, problem);
    }
    if (rc == 0 && program->check != NULL) {
        rc = daemon_check_conf(program, args, program->check, values, problem);
    }
    return rc;
}

static void daemon_apply_log_level(const struct daemon_context *self)
{
    enum log_level level = LOG_LEVEL_INFO;
    /* cannot fail: the level was checked when it was read */
    (void) log_level_parse(self->conf->log_level, &level);
    log_setup(self->name, level);
}

/* Write each line of the text as a log line of its own. */
static void daemon_log_lines(enum log_level level, const char *event, const char *key,
                             struct buf *text)
{
    struct span rest = buf_span(text);
    while (rest.size != 0) {
        log_line(level, event, "%s=\"%s\"", key, STR_ESCAPE(1024, str_take(&rest, '\n')));
    }
}

static void daemon_reload(struct daemon_context *self)
{
    const struct conf_table *table = self->program->table;
    LOCAL_BUF(text);
    void *fresh = mem_new(table->size);

    bool is_ready = self->sm.state == DAEMON_READY;
    if (is_ready) {
        sd_send(&self->sd, "RELOADING=1\nMONOTONIC_USEC=%" PRIu64,
                timesource_monotonic_us(timesource_system()));
    }
    if (daemon_read_conf(self->program, &self->args, fresh, &text) < 0) {
        daemon_log_lines(LOG_LEVEL_ERROR, "the new configuration is invalid, the old one stays",
                         "problem", &text);
    } else {
        unsigned changed = conf_reload(table, self->values, fresh, &text);
        daemon_log_lines(LOG_LEVEL_INFO, "configuration changed", "change", &text);
        daemon_apply_log_level(self);
        log_info("configuration reloaded", "changed=%u", changed);
        if (changed != 0 && self->program->reload != NULL) {
            self->program->reload(self->self);
        }
    }
    if (is_ready) {
        sd_send(&self->sd, "READY=1");
    }
    conf_release(table, fresh);
    mem_free(fresh);
}

/* --- states --- */

static void daemon_end(struct daemon_context *self, int exit_code)
{
    sm_move(&self->sm, DAEMON_STOPPED);
    waiting_tell(self->conf->run_dir, self->name, "");
    self->exit_code = exit_code;
    loop_stop(self->loop);
}

void daemon_ready(struct daemon_context *context)
{
    if (context->sm.state != DAEMON_STARTING) {
        return; /* the daemon is ready already, or is stopping */
    }
    sm_move(&context->sm, DAEMON_READY);
    context->reason[0] = '\0';
    waiting_tell(context->conf->run_dir, context->name, "");
    log_info("ready", "after_ms=%" PRIu64,
             timesource_monotonic_ms(timesource_system()) - context->started_ms);
    sd_send(&context->sd, "READY=1\nSTATUS=ready\nMAINPID=%ld", (long) getpid());
}

/* Report the start after a while, even if the daemon still waits for another daemon, which may be
 * unavailable for long. Otherwise a service manager that waits for READY would end this process,
 * and with it everything that already works. */
static void daemon_on_started(struct wheel_timer *timer, void *ud)
{
    struct daemon_context *self = ud;
    (void) timer;
    if (self->sm.state == DAEMON_STARTING) {
        log_warn("started, but not ready", "reason=\"%s\" action=\"serving what is possible\"",
                 self->reason);
        sd_send(&self->sd, "READY=1\nSTATUS=not ready: %s\nMAINPID=%ld", self->reason,
                (long) getpid());
    }
}

void daemon_not_ready(struct daemon_context *context, const char *reason)
{
    if (context->sm.state != DAEMON_STARTING && context->sm.state != DAEMON_READY) {
        return;
    }
    (void) str_escape(span_of(reason), context->reason, sizeof(context->reason));
    if (context->sm.state == DAEMON_READY) {
        log_warn("not ready", "reason=\"%s\" action=\"waiting\"", context->reason);
    }
    sm_move(&context->sm, DAEMON_STARTING);
    sd_send(&context->sd, "STATUS=not ready: %s", context->reason);
}

void daemon_warn(struct daemon_context *context, const char *problem)
{
    char escaped[sizeof(context->reason)];
    (void) str_escape(span_of(problem), escaped, sizeof(escaped));
    /* Each status wakes the service manager, and frontd calls this for each catalogue change. */
    if (context->sm.state == DAEMON_READY && strcmp(escaped, context->reason) != 0) {
        memcpy(context->reason, escaped, strlen(escaped) + 1);
        sd_send(&context->sd, "STATUS=ready%s%s", problem[0] != '\0' ? ", but: " : "",
                context->reason);
    }
}

void daemon_waits(struct daemon_context *context, const char *reason)
{
    waiting_tell(context->conf->run_dir, context->name, reason);
    daemon_not_ready(context, reason);
}

void daemon_drained(struct daemon_context *context)
{
    if (context->sm.state == DAEMON_DRAINING) {
        daemon_end(context, DAEMON_EXIT_OK);
    }
}

void daemon_has_dropped(struct daemon_context *context)
{
    context->has_dropped = true;
    dropped_tell(context->conf->run_dir);
}

void daemon_fail(struct daemon_context *context, const char *event, const char *detail)
{
    log_error(event, "detail=\"%s\" action=\"the process ends\"", detail);
    sd_send(&context->sd, "STATUS=failed: %s", event);
    daemon_end(context, DAEMON_EXIT_FAILED);
}

static void daemon_on_drain_timeout(struct wheel_timer *timer, void *ud)
{
    struct daemon_context *self = ud;
    (void) timer;
    log_warn("drain took too long", "timeout_ms=%" PRIu64 " action=\"stopping with work open\"",
             self->conf->drain_timeout_ms);
    daemon_end(self, DAEMON_EXIT_OK);
}

static void daemon_on_stop_signal(struct daemon_context *self)
{
    if (self->sm.state == DAEMON_DRAINING) {
        log_warn("second signal to stop", "action=\"stopping with work open\"");
        daemon_end(self, DAEMON_EXIT_OK);
        return;
    }
    if (self->sm.state == DAEMON_STOPPED) {
        return;
    }
    sm_move(&self->sm, DAEMON_DRAINING);
    log_info("draining", "timeout_ms=%" PRIu64, self->conf->drain_timeout_ms);
    sd_send(&self->sd, "STOPPING=1\nSTATUS=draining");
    loop_timer_start(self->loop, &self->drain_timer, self->conf->drain_timeout_ms);
    if (self->program->drain != NULL) {
        self->program->drain(self->self);
    } else {
        daemon_drained(self);
    }
}

static void daemon_on_signal(void *ud, int signal_number)
{
    struct daemon_context *self = ud;
    if (signal_number == SIGXCPU && self->sm.state == DAEMON_DRAINING) {
        return; /* the system sends the signal again every second */
    }
    if (signal_number == SIGXCPU) {
        log_warn("the limit of processor time is reached",
                 "action=\"stopping in order\" remedy=\"raise it: ulimit -t, LimitCPU=\"");
    }
    if (signal_number == SIGHUP) {
        daemon_reload(self);
    } else {
        daemon_on_stop_signal(self);
    }
}

/* Report to the watchdog. A timer of the loop does this, so that a hanging loop reports nothing. */
static void daemon_on_watchdog(struct wheel_timer *timer, void *ud)
{
    struct daemon_context *self = ud;
    sd_send(&self->sd, "WATCHDOG=1");
    loop_timer_start(self->loop, timer, self->sd.watchdog_ms);
}

/* --- the bus: the program's handlers, and status --- */

static void daemon_on_up(void *ud, struct bus_link *link)
{
    TURN_JOB("meeting another daemon");
    const struct daemon_context *self = ud;
    if (self->program->handlers.on_up != NULL) {
        self->program->handlers.on_up(self->self, link);
    }
}

static void daemon_on_down(void *ud, struct bus_link *link)
{
    TURN_JOB("parting from another daemon");
    const struct daemon_context *self = ud;
    if (self->program->handlers.on_down != NULL) {
        self->program->handlers.on_down(self->self, link);
    }
}

static void daemon_on_credit(void *ud, struct bus_link *link)
{
    TURN_JOB("sending what had to wait");
    const struct daemon_context *self = ud;
    if (self->program->handlers.on_credit != NULL) {
        self->program->handlers.on_credit(self->self, link);
    }
}

/* What to do if another node refuses us. */
static const char *daemon_refusal_remedy(int error)
{
    switch (error) {
    case ERR_AUTH_FAILED:
        return "that node does not know this one, or not yet; a removed node must join again with "
               "a new folder";
    case ERR_NOT_FOUND:
        return "the host name has no address: check the name server";
    case ERR_LOCKED:
        return "another process has this node's key: if its folder was copied, stop one of the two";
    case ERR_VERSION:
        return "one of the two nodes runs a release below the cluster's level: upgrade it";
    default:
        return "see adminctl explain";
    }
}

static void daemon_on_refused(void *ud, struct bus_peer *peer, int error)
{
    struct daemon_context *self = ud;
    uint64_t suppressed = 0;
    if (error != ERR_IO && bus_peer_node(peer) != 0) {
        /* The error may last for days, and the bus tries again every second, so a few lines a
         * minute are enough. */
        if (log_limit_pass(&self->nodes_log, loop_now_ms(self->loop) / 60, 4, &suppressed)) {
            log_error("no session with another node",
                      "node=%" PRIu32 " peer=%s error=%s suppressed=%" PRIu64
                      " action=\"trying again\" remedy=\"%s\"",
                      bus_peer_node(peer), bus_peer_name(peer), err_name(error), suppressed,
                      daemon_refusal_remedy(error));
        }
    } else if (error != ERR_IO) {
        log_error("refused by a daemon", "peer=%s error=%s action=\"trying again\"",
                  bus_peer_name(peer), err_name(error));
    } else if (log_limit_pass(&self->socket_log, loop_now_ms(self->loop), 1, &suppressed)) {
        log_error("no socket for a daemon",
                  "peer=%s suppressed=%" PRIu64 " action=\"trying again\" remedy=\"raise the limit "
                  "of open files: ulimit -n, LimitNOFILE=\"",
                  bus_peer_name(peer), suppressed);
    }
    if (self->program->handlers.on_refused != NULL) {
        self->program->handlers.on_refused(self->self, peer, error);
    }
}

static void daemon_read_status(void *ud, struct daemon_status *ret_status)
{
    const struct daemon_context *self = ud;
    *ret_status = (struct daemon_status){
        .daemon = self->name,
        .state = sm_name(&self->sm),
        .detail = self->reason,
        .uptime_ms = loop_now_ms(self->loop) - self->started_ms,
        .epoch = bus_epoch(self->bus),
        .http = self->monitor != NULL ? http_address(monitor_http(self->monitor)) : "",
        .metrics = self->metrics,
    };
}

static void daemon_answer_status(struct daemon_context *self, const struct bus_message *message)
{
    LOCAL_BUF(meta);
    struct daemon_status status;
    daemon_read_status(self, &status);
    daemon_status_write(&status, &meta);
    bus_answer(self->bus, message->ticket, message->type, buf_span(&meta));
}

void daemon_report(struct daemon_context *context, struct span ask, struct buf *out)
{
    struct daemon_status status;
    daemon_read_status(context, &status);
    daemon_report_write(&status, context->bus, out);
    if (context->program->report != NULL) {
        context->program->report(context->self, ask, out);
    }
}

void daemon_use_long_reports(struct daemon_context *context, daemon_begin_report_fn *begin,
                             void *ud)
{
    context->begin_report = begin;
    context->report_ud = ud;
}

void daemon_end_report(struct daemon_context *context, uint64_t ticket, struct span fields)
{
    LOCAL_BUF(meta);
    daemon_report(context, span_of(""), &meta);
    buf_append(&meta, fields);
    bus_answer(context->bus, ticket, RAILGUN__BUS_TYPE__BUS_HEALTH_DAEMON, buf_span(&meta));
}

static void daemon_answer_report(struct daemon_context *self, const struct bus_message *message)
{
    if (self->begin_report != NULL) {
        self->begin_report(self->report_ud, message->ticket, message->meta);
        return;
    }
    LOCAL_BUF(meta);
    daemon_report(self, message->meta, &meta);
    bus_answer(self->bus, message->ticket, message->type, buf_span(&meta));
}

void daemon_set_readiness(struct daemon_context *context, struct span readiness)
{
    monitor_set_readiness(context->monitor, readiness);
}

static void daemon_put_metrics(void *ud, struct buf *out)
{
    const struct daemon_context *self = ud;
    mesh_metrics_put(self->bus, out);
    if (self->program->put_metrics != NULL) {
        self->program->put_metrics(self->self, out);
    }
}

static void daemon_on_message(void *ud, struct bus_link *link, struct bus_message *message)
{
    TURN_JOB("handling a message", .bus_type = message->type);
    struct daemon_context *self = ud;
    if (message->type == DAEMON_STATUS_TYPE && message->is_request) {
        daemon_answer_status(self, message);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_HEALTH_DAEMON && message->is_request) {
        daemon_answer_report(self, message);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_HEALTH_READINESS && !message->is_request) {
        daemon_set_readiness(self, message->meta);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_ADDRESSES && !message->is_request) {
        nodes_suggest(self->bus, message->meta, true);
    } else if (self->program->handlers.on_message != NULL) {
        self->program->handlers.on_message(self->self, link, message);
    } else if (message->is_request) {
        /* fails if the sender has disconnected */
        (void) bus_reply_error(self->bus, message->ticket, ERR_UNSUPPORTED, NULL);
    }
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct daemon_context *self = ud;
    struct bus_stats bus;
    bus_stats_read(self->bus, &bus);
    metrics_put(out, "railgun_rss_bytes", daemon_rss_bytes(), "Resident memory of the process.");
    metrics_put(out, "railgun_start_time_seconds", self->started_real_s,
                "When the daemon started: seconds since 1970.");
    metrics_put(out, "railgun_ready",
                self->sm.state == DAEMON_READY && monitor_obstacle(self->monitor) == NULL,
                "1 if the daemon is ready, as /readyz says; otherwise 0.");
    metrics_put(out, "railgun_bus_sent_total", bus.sent, "Messages sent to other daemons.");
    metrics_put(out, "railgun_bus_received_total", bus.received,
                "Messages received from other daemons.");
    metrics_put(out, "railgun_bus_sent_bytes_total", bus.sent_bytes,
                "Bytes sent to other daemons.");
    metrics_put(out, "railgun_bus_received_bytes_total", bus.received_bytes,
                "Bytes received from other daemons.");
    metrics_put(out, "railgun_bus_requests_total", bus.requests, "Requests sent to other daemons.");
    metrics_put(out, "railgun_bus_unknown_total", bus.unknown,
                "Requests to other daemons with an unknown outcome.");
    metrics_put(
        out, "railgun_bus_again_total", bus.again,
        "Messages to other daemons that had to wait, because the other side accepted no more.");
    metrics_put(out, "railgun_bus_sessions_total", bus.sessions,
                "Sessions opened with other daemons. One more each time a daemon restarts.");
    metrics_put(out, "railgun_bus_silent_total", bus.silent,
                "Sessions that were ended, because the other daemon did not answer.");
    metrics_put(out, "railgun_bus_expired_total", bus.expired,
                "Changes that were refused, because they arrived after their deadline.");
    metrics_put(out, "railgun_bus_malformed_total", bus.malformed,
                "Messages from other daemons that were dropped, because they were not valid.");
    metrics_put(out, "railgun_bus_stale_total", bus.stale,
                "Messages that were dropped, because their session had ended.");
}

/* --- from start to end --- */

static void daemon_prepare_process(void)
{
    descriptors_fill_standard();
    (void) umask(0077);
    signals_ignore_stray();
    loop_block_signals();
    core_without_secrets();
    isolation_hide_memory(); /* afterwards, only root can change the filter for core files */
    disk_protect();
    /* The loop's thread allocates and ZeroMQ's thread frees, so an arena for each thread would only
     * waste memory. */
    (void) mallopt(M_ARENA_MAX, 2);
    /* Return large blocks to the system when they are freed. Otherwise malloc would raise this
     * threshold by itself and keep freed memory, and message IDs would take twice the configured
     * memory. */
    (void) mallopt(M_MMAP_THRESHOLD, DAEMON_LARGE_BYTES);
    (void) mallopt(M_TRIM_THRESHOLD, 2 * DAEMON_LARGE_BYTES);
}

/* Open the bus and lock the daemon's name. Fails if another process has this name. */
static int daemon_open_bus(struct daemon_context *self)
{
    struct bus_options options = {.run_dir = self->conf->run_dir,
                                  .name = self->name,
                                  .message_bytes_max = self->program->message_bytes_max};
    struct bus_handlers handlers = {
        .on_up = daemon_on_up,
        .on_down = daemon_on_down,
        .on_message = daemon_on_message,
        .on_credit = daemon_on_credit,
        .on_refused = daemon_on_refused,
        .ud = self,
    };
    const char *shown = STR_ESCAPE(512, span_of(self->conf->run_dir));
    int rc = bus_open(&options, self->loop, &handlers, &self->bus);
    if (rc < 0) {
        log_error("run directory cannot be used", "run_dir=\"%s\" error=%s reason=\"%s\"", shown,
                  err_name(rc), err_reason(rc));
        return rc;
    }
    rc = bus_lock(self->bus);
    if (rc == ERR_LOCKED) {
        log_error("already running",
                  "name=%s run_dir=\"%s\" action=\"stop it, or give another --instance\"",
                  self->name, shown);
    } else if (rc < 0) {
        log_error("run directory cannot be written", "run_dir=\"%s\" error=%s reason=\"%s\"", shown,
                  err_name(rc), err_reason(rc));
    }
    return rc;
}

/* Report a low file size limit. Without this message, a journal that cannot grow looks like a full
 * disk. */
static void daemon_tell_file_limit(void)
{
    struct rlimit limit = {.rlim_cur = RLIM_INFINITY};
    (void) getrlimit(RLIMIT_FSIZE, &limit); /* fails only for an invalid argument */
    if (limit.rlim_cur != RLIM_INFINITY) {
        log_warn("the size of files is limited",
                 "bytes=%" PRIu64 " action=\"beyond it writes fail as on a full disk\" "
                 "remedy=\"ulimit -f unlimited, LimitFSIZE=infinity\"",
                 (uint64_t) limit.rlim_cur);
    }
}

static int daemon_run(struct daemon_context *self)
{
    self->loop = loop_new();
    self->metrics = metrics_new();
    self->started_ms = loop_now_ms(self->loop);
    self->started_real_s = timesource_real_us(timesource_system()) / 1000000;
    self->exit_code = DAEMON_EXIT_FAILED;
    sm_init(&self->sm, "daemon", daemon_states, DAEMON_STARTING);
    wheel_timer_init(&self->drain_timer, daemon_on_drain_timeout, self);
    wheel_timer_init(&self->watchdog_timer, daemon_on_watchdog, self);
    wheel_timer_init(&self->started_timer, daemon_on_started, self);
    sd_open(&self->sd);
    int rc = daemon_open_bus(self);
    if (rc == 0) {
        metrics_source(self->metrics, put_metrics, self);
        long_turns_start(&self->long_turns, self->metrics);
        mesh_metrics_add(self->metrics, self->bus, self->name);
        rc = loop_on_signals(self->loop, daemon_on_signal, self);
    }
    if (rc == 0) {
        log_info("starting", "version=%s pid=%ld", RAILGUN_VERSION, (long) getpid());
        daemon_tell_file_limit();
        self->monitor = monitor_open(&(struct monitor_options){.conf = self->conf,
                                                               .name = self->name,
                                                               .loop = self->loop,
                                                               .read_status = daemon_read_status,
                                                               .put_metrics = daemon_put_metrics,
                                                               .ud = self});
        rc = self->program->start(self, &self->self);
    }
    if (rc == 0) {
        uint64_t started_ms = self->program->started_ms;
        loop_timer_start(self->loop, &self->started_timer,
                         started_ms != 0 ? started_ms : DAEMON_STARTED_MS);
        if (self->sd.watchdog_ms != 0) {
            loop_timer_start(self->loop, &self->watchdog_timer, self->sd.watchdog_ms);
        }
        /* the daemon may have called daemon_fail in `start` */
        if (self->sm.state != DAEMON_STOPPED) {
            (void) loop_run(self->loop);
        }
    }
    turns_stop();
    /* Close the bus first, because its last callbacks need the program. */
    bus_close(&self->bus);
    if (self->program->stop != NULL) {
        self->program->stop(self->self);
    }
    monitor_close(&self->monitor);
    wheel_cancel(loop_wheel(self->loop), &self->drain_timer);
    wheel_cancel(loop_wheel(self->loop), &self->watchdog_timer);
    wheel_cancel(loop_wheel(self->loop), &self->started_timer);
    self->exit_code = self->has_dropped ? DAEMON_EXIT_FAILED : self->exit_code;
    log_info("stopped", "exit=%d", self->exit_code);
    sd_close(&self->sd);
    metrics_destroy(&self->metrics);
    loop_destroy(&self->loop);
    return self->exit_code;
}

/* Returns 0, or an exit code after printing which limit is too low. */
static int daemon_check_limits(const struct daemon_context *self)
{
    LOCAL_BUF(problem);
    int exit_code = 0;
    if (!descriptors_take(DESCRIPTORS_DAEMON, &problem)) {
        exit_code = DAEMON_EXIT_USAGE;
    } else if (!threads_are_allowed(THREADS_DAEMON, &problem)) {
        /* a restart may help, because the limit counts threads of other processes, too */
        exit_code = DAEMON_EXIT_FAILED;
    }
    if (exit_code != 0) {
        (void) fprintf(stderr, "%s: %s\n", self->name, buf_text(&problem));
    }
    return exit_code;
}

/* Returns 0, or an exit code. Call it before there are threads, which would not be confined. */
static int daemon_take_folders(const struct daemon_context *self)
{
    if (disk_notes_guard(self->conf->data_dir) != 0) {
        return DAEMON_EXIT_FAILED;
    }
    if (isolation_is_on() && self->program->list_files != NULL) {
        LOCAL_BUF(files);
        self->program->list_files(self->values, &files);
        isolation_confine(&(struct isolation_needs){.run_dir = self->conf->run_dir,
                                                    .data_dir = self->conf->data_dir,
                                                    .config_path = self->args.config_path,
                                                    .files = buf_span(&files)});
    }
    return 0;
}

/* Read and check the configuration. Returns an exit code if nothing else is to be done, otherwise
 * -1. */
static int daemon_configure(struct daemon_context *self)
{
    LOCAL_BUF(problem);
    int rc = daemon_read_conf(self->program, &self->args, self->values, &problem);
    if (rc < 0) {
        (void) fprintf(stderr, "%s\n", buf_text(&problem));
        return DAEMON_EXIT_USAGE;
    }
    if (self->args.action == DAEMON_CHECK_CONFIG) {
        (void) printf("%s: configuration ok\n", self->program->name);
        return DAEMON_EXIT_OK;
    }
    return -1;
}

int daemon_main(int argc, char **argv, const struct daemon_program *program)
{
    struct daemon_context self = {.program = program};

    daemon_prepare_process();
    int exit_code = daemon_args_read(argc, argv, program, &self.args);
    if (exit_code < 0) {
        self.values = mem_new(program->table->size);
        self.conf = self.values;
        exit_code = daemon_configure(&self);
        if (exit_code < 0) {
            (void) snprintf(self.name, sizeof(self.name), "%s-%" PRIu64, program->name,
                            self.conf->instance);
            daemon_apply_log_level(&self);
            exit_code = daemon_take_folders(&self);
            log_start_writer();
            exit_code = exit_code == 0 ? daemon_check_limits(&self) : exit_code;
            exit_code = exit_code == 0 ? daemon_run(&self) : exit_code;
        }
        conf_release(program->table, self.values);
        mem_free(self.values);
    }
    daemon_args_release(&self.args);
    return exit_code;
}

struct loop *daemon_loop(struct daemon_context *context)
{
    return context->loop;
}

struct bus *daemon_bus(struct daemon_context *context)
{
    return context->bus;
}

const void *daemon_values(struct daemon_context *context)
{
    return context->values;
}

const char *daemon_name(struct daemon_context *context)
{
    return context->name;
}

struct metrics *daemon_metrics(struct daemon_context *context)
{
    return context->metrics;
}

struct http *daemon_http(struct daemon_context *context)
{
    return monitor_http(context->monitor);
}
