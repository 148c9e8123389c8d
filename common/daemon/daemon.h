/* daemon: the main function of all daemons: options, configuration, logging, signals, readiness and
 * watchdog for a service manager (sd_notify protocol), status over the bus, drain and exit codes.
 *
 *   logd --config FILE [--instance N] [--set key=value]
 *   logd --check-config | --print-config | --version | --help
 *
 * Exit codes: 0 stopped as asked, 1 failed, 2 wrong usage or configuration.
 *
 * Keys in each table (DAEMON_KEYS): run_dir, data_dir, instance, log_level, drain_timeout, http. */
#ifndef COMMON_DAEMON_DAEMON_H
#define COMMON_DAEMON_DAEMON_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bus/bus.h"
#include "common/http/http.h"
#include "common/run/conf.h"
#include "common/run/loop.h"
#include "common/run/metrics.h"

struct daemon_conf { /* first member of the struct with a daemon's values */
    char *run_dir;
    char *data_dir;
    uint64_t instance;
    char *log_level;
    uint64_t drain_timeout_ms;
    bool http_enabled;
    char *http_address;
    uint64_t http_port;
};

#define DAEMON_KEYS(type, data_default, port_default)                                              \
    {"run_dir", CONF_STRING, offsetof(type, daemon.run_dir),       "/run/railgun", 1,              \
     4000,      false,       "Directory for the daemons' sockets."},                               \
        {"data_dir", CONF_STRING, offsetof(type, daemon.data_dir), data_default, 1,                \
         4000,       false,       "Directory for durable data."},                                  \
        {"instance",                                                                               \
         CONF_NUMBER,                                                                              \
         offsetof(type, daemon.instance),                                                          \
         "0",                                                                                      \
         0,                                                                                        \
         63,                                                                                       \
         false,                                                                                    \
         "Number of this process among those of the same daemon on this host."},                   \
        {"log_level",                                                                              \
         CONF_STRING,                                                                              \
         offsetof(type, daemon.log_level),                                                         \
         "info",                                                                                   \
         1,                                                                                        \
         16,                                                                                       \
         true,                                                                                     \
         "Lowest level that is logged: debug, info, warn or error."},                              \
        {"drain_timeout",                                                                          \
         CONF_DURATION,                                                                            \
         offsetof(type, daemon.drain_timeout_ms),                                                  \
         "30s",                                                                                    \
         0,                                                                                        \
         600000,                                                                                   \
         true,                                                                                     \
         "How long open work may take to finish after SIGTERM."},                                  \
        {"http.enabled",                                                                           \
         CONF_BOOL,                                                                                \
         offsetof(type, daemon.http_enabled),                                                      \
         "true",                                                                                   \
         0,                                                                                        \
         0,                                                                                        \
         false,                                                                                    \
         "Answer HTTP requests for metrics and health."},                                          \
        {"http.address",                                                                           \
         CONF_STRING,                                                                              \
         offsetof(type, daemon.http_address),                                                      \
         "127.0.0.1",                                                                              \
         1,                                                                                        \
         64,                                                                                       \
         false,                                                                                    \
         "IPv4 or IPv6 address for HTTP."},                                                        \
    {                                                                                              \
        "http.port", CONF_NUMBER, offsetof(type, daemon.http_port), port_default, 0, 65535, false, \
            "Port for HTTP; 0: any free port. Instance N uses the port 10 * N higher. If it is "   \
            "taken, any free "                                                                     \
            "port is used. RUN_DIR/DAEMON-INSTANCE.http has the address in use."                   \
    }

struct daemon_context; /* passed to the daemon's own code */

struct daemon_program {
    const char *name;    /* "logd" */
    const char *purpose; /* what the daemon does, in one sentence for --help */
    const struct conf_table *table;
    /* Checks that the table cannot express, such as keys that contradict each other. Returns 0, or
     * ERR_BAD_CONFIG: `problem` is "KEY: what is wrong". May be NULL. */
    int (*check)(const void *values, struct buf *problem);
    /* Create everything. Configuration, logging, loop and an unbound bus are ready. Returns 0, or
     * an error after logging the reason. *ret_self is passed to the functions below. Calls
     * daemon_ready as soon as the daemon can serve. */
    int (*start)(struct daemon_context *context, void **ret_self);
    /* After SIGTERM: accept no new work, finish the open work, then call daemon_drained. After
     * drain_timeout the daemon stops anyway. NULL: there is never open work. */
    void (*drain)(void *self);
    /* Free everything. The loop has ended and the bus is closed: on_down was called for each link,
     * each open request has its outcome, and daemon_bus is NULL. `self` may be NULL if start
     * failed. The function pointer may be NULL. */
    void (*stop)(void *self);
    /* Called after SIGHUP, when reloadable keys have new values. May be NULL. */
    void (*reload)(void *self);
    /* The bus calls these with `self` as `ud`. This module answers BUS_STATUS itself. */
    struct bus_handlers handlers;
    /* After this time the service manager is told that the daemon has started, even if it is not
     * ready. 0: 10 s. */
    uint64_t started_ms;
    uint64_t message_bytes_max; /* as in bus_options */
    /* Append the daemon's own fields of a DaemonReport (report.h). `ask` is a ReportAsk. May be
     * NULL. */
    void (*report)(void *self, struct span ask, struct buf *out);
    /* Append metrics that have labels, as text for Prometheus. May be NULL. */
    void (*put_metrics)(void *self, struct buf *out);
    /* Append the paths of the files that the settings name, each with a NUL. A daemon with this
     * function is confined if it is isolated (isolation.h). May be NULL. */
    void (*list_files)(const void *values, struct buf *out);
};

int daemon_main(int argc, char **argv, const struct daemon_program *program);

/* --- for the daemon's own code --- */
struct loop *daemon_loop(struct daemon_context *context);
struct bus *daemon_bus(struct daemon_context *context);
const void *daemon_values(struct daemon_context *context);
const char *daemon_name(struct daemon_context *context); /* "logd-0" */
struct metrics *daemon_metrics(struct daemon_context *context);
/* The HTTP server, for further paths. NULL: HTTP is off. Exists until `stop` has returned. */
struct http *daemon_http(struct daemon_context *context);

/* daemon_ready: the daemon can serve everything. Sends READY=1, and the status says "ready".
 * daemon_not_ready: the daemon cannot serve everything at the moment; `reason` is for people. A
 * daemon that still waits for another one sends READY=1 after started_ms anyway, and serves what it
 * can. */
void daemon_ready(struct daemon_context *context);
void daemon_not_ready(struct daemon_context *context, const char *reason);
/* The daemon is ready, but `problem` limits what it can do: the status shows it. "": no longer. */
void daemon_warn(struct daemon_context *context, const char *problem);
/* Like daemon_not_ready, for a daemon that waits for others and has not bound its bus yet: the
 * other programs of this node find the reason in a file (waiting.h). */
void daemon_waits(struct daemon_context *context, const char *reason);
/* Append the daemon's DaemonReport. This module answers BUS_HEALTH_DAEMON with it. */
void daemon_report(struct daemon_context *context, struct span ask, struct buf *out);
/* Take a Readiness for /readyz. This module handles BUS_HEALTH_READINESS with it. */
void daemon_set_readiness(struct daemon_context *context, struct span readiness);
/* All open work is finished: stop the loop. */
void daemon_drained(struct daemon_context *context);
/* The stop has cost messages that the daemon had taken. Its exit code will be 1, and
 * `adminctl down` fails. */
void daemon_has_dropped(struct daemon_context *context);
/* Call this when the process must not continue, for example after a failed sync. Logs the reason
 * and ends the loop with exit code 1, without draining. */
void daemon_fail(struct daemon_context *context, const char *event, const char *detail);

#endif
