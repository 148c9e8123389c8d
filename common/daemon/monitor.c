/* monitor: see the header. /livez only reports that the loop is running: a daemon that waits for
 * another one must not be killed. */
#include "common/daemon/monitor.h"

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/http/prometheus.h"
#include "common/run/log.h"
#include "common/wire/report.view.h"

enum {
    STATUS_OK = 200,
    STATUS_UNAVAILABLE = 503,
    /* distance between the ports of two instances, so that no two daemons of a node share a port */
    PORT_STEP = 10,
};

static const char type_text[] = "text/plain; charset=utf-8";
static const char type_json[] = "application/json";

struct monitor {
    struct http *http;
    void (*read_status)(void *ud, struct daemon_status *ret_status);
    void (*put_metrics)(void *ud, struct buf *out);
    void *ud;
    struct buf readiness; /* the last one from raftd */
    bool has_caught_up;
};

static void monitor_metrics(void *ud, struct http_request *request)
{
    const struct monitor *self = ud;
    struct daemon_status status;
    LOCAL_BUF(text);
    self->read_status(self->ud, &status);
    prometheus_write(status.metrics, &text);
    self->put_metrics(self->ud, &text);
    http_answer(request, STATUS_OK, PROMETHEUS_TYPE, buf_span(&text));
}

static void monitor_live(void *ud, struct http_request *request)
{
    (void) ud;
    http_answer(request, STATUS_OK, type_text, span_of("ok\n"));
}

/* Answer /readyz and /healthz. With `verbose`, the answer is JSON. */
static void monitor_ready(void *ud, struct http_request *request)
{
    const struct monitor *self = ud;
    struct daemon_status status;
    LOCAL_BUF(text);
    self->read_status(self->ud, &status);
    LOCAL_BUF(why);
    const char *obstacle = monitor_obstacle(self);
    if (strcmp(status.state, "ready") == 0 && obstacle != NULL) {
        buf_append(&why, readiness_view(buf_span(&self->readiness)).detail);
        status.state = obstacle;
        status.detail = buf_text(&why);
    }
    bool is_ready = strcmp(status.state, "ready") == 0;
    if (is_ready && status.detail[0] != '\0' && !http_is_admitted(request)) {
        status.detail = ""; /* a warning may name a stream, a push or the object store */
    }
    bool is_verbose = http_argument(request, "verbose") != NULL;
    if (is_verbose) {
        buf_printf(&text, "{\"daemon\": \"%s\", \"state\": \"%s\", \"detail\": ", status.daemon,
                   status.state);
        json_quoted(&text, span_of(status.detail));
        buf_printf(&text, ", \"version\": \"%s\", \"uptime_ms\": %" PRIu64 "}\n", RAILGUN_VERSION,
                   status.uptime_ms);
    } else {
        buf_printf(&text, "%s%s%s\n", is_ready ? "ok" : status.state,
                   status.detail[0] != '\0' ? ": " : "", status.detail);
    }
    http_answer(request, is_ready ? STATUS_OK : STATUS_UNAVAILABLE,
                is_verbose ? type_json : type_text, buf_span(&text));
}

void monitor_set_readiness(struct monitor *self, struct span readiness)
{
    if (self != NULL) { /* a restart of raftd alone does not take the node out of service */
        self->has_caught_up |= !readiness_view(readiness).catching_up;
        buf_set(&self->readiness, readiness);
    }
}

const char *monitor_obstacle(const struct monitor *self)
{
    if (self == NULL) {
        return NULL;
    }
    struct readiness_view readiness = readiness_view(buf_span(&self->readiness));
    return readiness.removed                               ? "removed"
           : readiness.stray                               ? "waiting"
           : readiness.catching_up && !self->has_caught_up ? "starting"
                                                           : NULL;
}

static struct http *monitor_listen(const struct monitor_options *options)
{
    const struct daemon_conf *conf = options->conf;
    LOCAL_BUF(file);
    struct http *http = NULL;
    uint64_t port = conf->http_port != 0 ? conf->http_port + PORT_STEP * conf->instance : 0;
    buf_printf(&file, "%s/%s.http", conf->run_dir, options->name);
    int error = http_open(options->loop,
                          &(struct http_options){
                              .address = conf->http_address, .port = port, .file = buf_text(&file)},
                          &http);
    if (error != 0) {
        log_warn("no HTTP",
                 "http.address=%s port=%" PRIu64 " error=%s reason=\"%s\" "
                 "action=\"no metrics and health over HTTP; everything else works\"",
                 conf->http_address, port, err_name(error), err_reason(error));
    } else if (port != 0 && http_port(http) != port) {
        log_warn("the port for HTTP is taken",
                 "port=%" PRIu64 " action=\"listening on %s instead\" remedy=\"set http.port\"",
                 port, http_address(http));
    } else {
        log_info("listening for HTTP", "address=%s", http_address(http));
    }
    return http;
}

struct monitor *monitor_open(const struct monitor_options *options)
{
    struct http *http = options->conf->http_enabled ? monitor_listen(options) : NULL;
    if (http == NULL) {
        return NULL;
    }
    struct monitor *self = MEM_NEW(struct monitor);
    self->http = http;
    self->read_status = options->read_status;
    self->put_metrics = options->put_metrics;
    self->ud = options->ud;
    http_handle_public(http, "/metrics", monitor_metrics, self);
    http_handle_public(http, "/livez", monitor_live, self);
    http_handle_public(http, "/readyz", monitor_ready, self);
    http_handle_public(http, "/healthz", monitor_ready, self);
    return self;
}

void monitor_close(struct monitor **self)
{
    if (*self != NULL) {
        http_close(&(*self)->http);
        buf_release(&(*self)->readiness);
        MEM_FREE(*self);
    }
}

struct http *monitor_http(const struct monitor *self)
{
    return self != NULL ? self->http : NULL;
}
